package tidy

import (
	"slices"
	"strings"
	"testing"
)

// folders lists the subjects of each large layer, from the bottom up. docs/ARCHITECTURE.md describes them.
var folders = map[string][]string{
	"cluster": {
		"loop", "transport", "limits", "raft", "catalog", "membership", "vector", "router",
		"table", "balance", "repair", "node", "systable", "job", "feed", "gsi",
	},
	"region": {
		"protocol", "auth", "service", "monitoring", "dynamodb", "multiregion",
		"backup", "transfer", "destination", "iam", "admin", "process",
	},
}

// subject returns the layer and the folder of a package. The folder is "" for the layer's own package.
func subject(dir string) (layer, folder string) {
	layer, rest, _ := strings.Cut(dir, "/")
	folder, _, _ = strings.Cut(rest, "/")
	return layer, folder
}

// A subject can be read without those above it.
func TestFoldersImportDownward(t *testing.T) {
	used := map[string]bool{}
	for _, s := range sources(t) {
		layer, folder := subject(s.dir)
		order := folders[layer]
		if order == nil {
			continue
		}
		used[layer+"/"+folder] = true
		from := slices.Index(order, folder)
		if from < 0 && folder != "" {
			t.Errorf("%s is in no known folder: put it with its subject, one of %v", s.name, order)
			continue
		}
		for _, imported := range imports(s.file) {
			inside, ours := strings.CutPrefix(imported, module)
			if l, f := subject(inside); ours && !s.test && l == layer && slices.Index(order, f) > from {
				t.Errorf("%s imports %s: a folder of %s may import only those before it in %v", s.name, inside, layer, order)
			}
		}
	}
	for layer, order := range folders {
		for _, folder := range order {
			if !used[layer+"/"+folder] {
				t.Errorf("%s/%s is listed, but has no code", layer, folder)
			}
		}
	}
}
