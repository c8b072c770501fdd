package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLoggerRenamesRepeatedKeysAndEscapesValues(t *testing.T) {
	for format, want := range map[string]string{
		"json": `"level":"WARN","msg":"m","node":"a","node_2":"b","level_2":7,"key":"é\u009b\u202e"}`,
		"text": `level=WARN msg=m node=a node_2=b level_2=7 key="é\u009b\u202e"`,
	} {
		file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		stderr := os.Stderr
		os.Stderr = file
		logger, err := newLogger("info", format)
		os.Stderr = stderr
		if err != nil {
			t.Fatal(err)
		}
		logger.With("node", "a").Warn("m", "node", "b", "level", 7, "key", "é\u009b\u202e")
		if got, err := os.ReadFile(file.Name()); err != nil || !strings.Contains(string(got), want) {
			t.Errorf("%s: got %s, %v, want %s", format, got, err, want)
		}
	}
}
