package servers

import (
	"errors"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/harness"
)

// SQLFluffPython returns a Python interpreter that has sqlfluff.
func SQLFluffPython(t testing.TB) string {
	t.Helper()
	path, err := installed("sqlfluff/bin/python")
	if errors.Is(err, ErrNotInstalled) {
		harness.Missing(t, "%v", err)
	} else if err != nil {
		t.Fatal(err)
	}
	return path
}
