// Package formats pins the structures and constants that the binary stores or sends, so that a
// refactoring cannot change them unnoticed. The golden files name no package and no Go type.
//
// After a deliberate change that older nodes and stored data tolerate, run
//
//	go test ./e2e/tidy/formats -update
package formats

import (
	"flag"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

var update = flag.Bool("update", false, "rewrite the golden files")

var encoded = sync.OnceValue(func() *inventory { return takeInventory(binary()) })

// Each line is a struct: its encoding, an ID by which other lines refer to it, and its fields.
func TestShapesArePinned(t *testing.T) { encoded().shapes.compare(t, "testdata/shapes.txt") }

func TestConstantsArePinned(t *testing.T) {
	encoded().enumerations().compare(t, "testdata/constants.txt")
}

// firstRelease lists the files with untagged fields that date from the first release, 07ee965. Their names do not change.
var firstRelease = []string{"cluster.go", "version.go", "sender/status.go"}

// The layers below region encode only what is stored or sent between nodes. In region and cmd,
// most untagged fields have the names of an AWS API.
func TestStoredFieldsHaveTags(t *testing.T) {
	inv := encoded()
	for v := range inv.untagged {
		file := inv.fset.Position(v.Pos()).Filename
		layer, _, _ := strings.Cut(file, "/")
		if layer != "region" && layer != "cmd" && !slices.ContainsFunc(firstRelease, func(old string) bool { return strings.HasSuffix(file, "/"+old) }) {
			t.Errorf("%s: %s needs a json tag with its name, or renaming the field would change the format", inv.position(v.Pos()), v.Name())
		}
	}
}

// pins maps the lines of a golden file to the declarations that produce them.
type pins map[string][]string

func (p pins) add(line, declaration string) {
	if !slices.Contains(p[line], declaration) {
		p[line] = append(p[line], declaration)
	}
}

func (p pins) compare(t *testing.T, file string) {
	lines := slices.Sorted(maps.Keys(p))
	if *update {
		must.Succeed(t, os.WriteFile(file, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
	}
	pinned := strings.Split(strings.TrimSpace(string(must.Get(os.ReadFile(file)))), "\n")
	gone := slices.DeleteFunc(slices.Clone(pinned), func(line string) bool { return p[line] != nil })
	for _, line := range lines {
		if slices.Contains(pinned, line) {
			continue
		}
		was := "nothing similar"
		if i := mostSimilar(line, gone); i >= 0 {
			was = gone[i]
			gone = slices.Delete(gone, i, i+1)
		}
		t.Errorf("%s\n   now: %s\npinned: %s", strings.Join(p[line], ", "), line, was)
	}
	for _, line := range gone {
		t.Errorf("no longer in the code: %s", line)
	}
	if t.Failed() {
		t.Logf("If stored data and nodes of the previous release tolerate this, rewrite %s: go test ./e2e/tidy/formats -update", file)
	}
}

// mostSimilar returns the index of the candidate that shares the most words with line, or -1 if none shares half.
func mostSimilar(line string, candidates []string) int {
	words := strings.Fields(line)
	best, most := -1, (len(words)-1)/2
	for i, candidate := range candidates {
		shared := slices.DeleteFunc(strings.Fields(candidate), func(w string) bool { return !slices.Contains(words, w) })
		if len(shared) > most {
			best, most = i, len(shared)
		}
	}
	return best
}
