// Package splitter divides a partition into two while it serves requests. See docs/design/splits.md.
package splitter
