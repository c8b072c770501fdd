// Package docs embeds the manual, so that the console can show the pages of its own version offline.
package docs

import "embed"

// Pages holds the manual's Markdown files, without those that only say where a page has moved.
//
//go:embed README.md ARCHITECTURE.md troubleshooting.md */*.md design/*/*.md
var Pages embed.FS
