package manual

import (
	"cmp"
	"io/fs"
	"path"
)

// renamed has the pages of earlier releases whose names have changed, and not only their folders.
var renamed = map[string]string{
	"COMPATIBILITY.md": "compatibility.md", "CONFLICTS.md": "conflicts.md", "LIMITS.md": "limits.md",
	"PERFORMANCE.md": "performance.md", "RELIABILITY.md": "guarantees.md", "reference.md": "settings.md",
	"data-integrity.md": "damaged-files.md", "disaster-recovery.md": "README.md",
}

// movedTo returns the path of a page that an earlier release had under another, or "". Bookmarks use those, and so
// do the problems that older nodes report.
func movedTo(source fs.FS, name string) string {
	dir, file := path.Split(name)
	if path.Ext(file) != ".md" || !fs.ValidPath(name) {
		return ""
	}
	folders := map[string][]string{
		"":              {"recover", "start", "develop", "regions", "operate", "reference"},
		designDir + "/": {designDir + "/testing"},
	}
	for _, folder := range folders[dir] {
		current := path.Join(folder, cmp.Or(renamed[name], file))
		if _, err := fs.Stat(source, current); err == nil {
			return current
		}
	}
	return ""
}
