package migrate

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

func TestConsoleEscapesTextButNotItsOwnSequences(t *testing.T) {
	var out strings.Builder
	c := NewConsole(printable.NewWriter(&out))
	c.terminal = true
	c.printf("skipped %s", "é\x1b[2J\u202e")
	if want := clearLine + `skipped é\u001b[2J\u202e` + "\n"; out.String() != want {
		t.Errorf("got %q, want %q", &out, want)
	}
}
