//go:build unix

package testkit

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/manual/document"
)

// The manual's examples are excerpts of the files that the other tests run.
func TestManualExamples(t *testing.T) {
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	blocks := document.Read(t, filepath.Join(root, "docs/start/testing.md"))
	for language, file := range map[string]string{
		"go":     "testdata/go/example_test.go",
		"python": "python/test_example.py",
		"js":     "javascript/example.test.js",
		"java":   "java/src/test/java/ConflictTest.java",
	} {
		found := false
		for _, block := range blocks {
			// cmd/roundtabletest checks its own example.
			if block.Language != language || block.Heading == "Go without the binary" {
				continue
			}
			found = true
			for excerpt := range strings.SplitSeq(block.Text, "// ...") {
				if !strings.Contains(words(read(t, file)), words(excerpt)) {
					t.Errorf("%s:%d: %s does not contain\n%s", block.File, block.Line, file, excerpt)
				}
			}
		}
		if !found {
			t.Errorf("the manual has no example in %s", language)
		}
	}
}
