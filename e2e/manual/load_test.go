package manual

import (
	"fmt"
	"strings"
	"testing"
)

// The page starts a server of its own on the port of the other developer pages.
func TestLoad(t *testing.T) {
	t.Parallel()
	needClients(t)
	blocks := readPages(t, []string{"docs/start/load.md"})
	d, ports := installed(t), choosePorts(t, blocks)
	term, output := d.terminal(), ""
	for _, b := range blocks {
		if b.Port == "" {
			output = term.run(ports.in(b.Text))
			continue
		}
		_, end := d.terminal().stay(b.Text, fmt.Sprintf("ROUNDTABLE_PORT=%d", ports.of(b.Port)))
		defer end()
	}
	if !strings.Contains(output, "9.95") {
		t.Errorf("the last command has not printed the seed's item:\n%s", output)
	}
}
