package manual

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

var archiveTime = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`)

// Each node that the page starts is killed before the next.
func TestDisasterRecovery(t *testing.T) {
	t.Parallel() // it mostly waits
	needClients(t)
	d, ports, addresses := installed(t), harness.ClaimPorts(t), map[string]string{}
	here := func(address string) string {
		if addresses[address] == "" {
			addresses[address] = ports.Address(t)
		}
		return addresses[address]
	}
	simplify := func(text string) string { return normalize(archiveTime.ReplaceAllString(text, "TIME")) }
	term, output, kill := d.terminal(), "", func() {}
	defer func() { kill() }()
	for _, b := range readPages(t, []string{"docs/recover/rehearsal.md"}) {
		switch text := localPort.ReplaceAllStringFunc(b.Text, here); {
		case b.Skip != "":
			t.Logf("%s:%d is not run: %s", b.File, b.Line, b.Skip)
		case b.Language == "text":
			if !strings.Contains(simplify(output), simplify(text)) {
				t.Errorf("%s:%d shows\n%sbut the commands printed\n%s", b.File, b.Line, text, output)
			}
		case b.Language != "sh":
			t.Errorf("%s:%d: cannot run %s", b.File, b.Line, b.Language)
		case b.Port != "":
			kill()
			kill = d.terminal().serve(text)
		default:
			output = term.run(text)
		}
	}
	term.run("roundtable backup keys --config node.yaml") // fails unless the backups are encrypted
}

// serve runs a script that ends by starting a node. The result kills it with SIGKILL.
func (term *terminal) serve(script string) (kill func()) {
	t := term.t
	t.Helper()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(script), "\n")
	last := len(lines) - 1
	term.run(strings.Join(lines[:last], "\n"))
	cmd := term.command(context.Background(), "exec "+lines[last])
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return func() {
		if cmd.ProcessState != nil {
			return
		}
		killed := cmd.Process.Signal(syscall.SIGKILL)
		_ = cmd.Wait() // it reports the signal
		text, read := os.ReadFile(log.Name())
		if err := errors.Join(killed, read, log.Close(), local.CheckLog(script, string(text))); err != nil || t.Failed() {
			t.Errorf("%v\n%s", err, text)
		}
	}
}
