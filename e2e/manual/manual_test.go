// Package manual runs the commands in README.md and the pages in docs/ verbatim, in a shell with a clean
// environment and an empty home directory. It also runs the commands that the program suggests in its output.
//
// A hidden comment may precede a block:
//
//	<!-- test: stays up on 8000 -->   its last command goes on, and takes ports from this one on
//	<!-- test: not run: REASON -->    it cannot be run here
//
// A block of language "text" is output that the preceding commands must print. The ports that documents name are
// replaced by free ones. A command that stays up stops an earlier one on the same port.
package manual

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/manual/document"
)

// needClients skips a test if the clients that the documents use are missing. It fails instead where all tests must
// run.
func needClients(t *testing.T) {
	t.Helper()
	for _, probe := range [][]string{{"aws", "--version"}, {"python3", "-c", "import boto3"}} {
		if err := exec.Command(probe[0], probe[1:]...).Run(); err != nil {
			message := fmt.Sprintf("%v: %v: e2e/clients/setup.sh installs it", probe, err)
			if os.Getenv("CI") == "true" {
				t.Fatal(message)
			}
			t.Skip(message)
		}
	}
}

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestReadme(t *testing.T) {
	t.Parallel()
	needClients(t)
	pages := developerPages
	if testing.Short() {
		pages = smokePages
	}
	blocks := readPages(t, pages)
	d := developersDesk(t)
	second := d.terminal()
	ports := choosePorts(t, blocks)
	ends := map[string]func(){} // by the port that the documents name
	defer func() {
		if t.Failed() {
			second.logDemoStatus(ports.of("8001"))
		}
		for _, end := range ends {
			end()
		}
		if _, err := os.Stat(filepath.Join(d.tree, ".roundtable", "demo")); err == nil {
			t.Error("the demo has left its data")
		}
	}()
	output := ""
	for _, b := range blocks {
		text := ports.in(b.Text)
		switch {
		case b.Language == "":
		case b.Skip != "":
			t.Logf("%s:%d is not run: %s\n%s", b.File, b.Line, b.Skip, b.Text)
		case b.Language == "text":
			if !strings.Contains(normalize(output), normalize(text)) {
				t.Errorf("%s:%d shows\n%sbut the commands printed\n%s", b.File, b.Line, text, output)
			}
		case b.Language == "python":
			second.python(text)
		case b.Language != "sh":
			t.Errorf("%s:%d: nobody has said how to run %s", b.File, b.Line, b.Language)
		case b.Port != "":
			if end, ok := ends[b.Port]; ok {
				delete(ends, b.Port)
				end()
			}
			try, end := d.terminal().stay(text, fmt.Sprintf("ROUNDTABLE_PORT=%d", ports.of(b.Port)))
			ends[b.Port] = end
			d.terminal().run(try)
		default:
			output = second.run(text)
		}
	}
	checkDemoRouting(t, ports.of("8001"))
}

// logDemoStatus shows each region's status, because the demo does not log why a request was unavailable.
func (term *terminal) logDemoStatus(port int) {
	ctx, cancel := context.WithTimeout(term.t.Context(), time.Minute)
	defer cancel()
	for region := range 3 {
		out, err := term.command(ctx, fmt.Sprint(".roundtable/bin/roundtable status --endpoint http://127.0.0.1:", port+region)).CombinedOutput()
		term.t.Logf("%s%v", out, err)
	}
}

// freePorts are free ports in the place of those that a document names.
type freePorts struct {
	named []int // where programs begin, in falling order
	free  map[int]int
}

// choosePorts gives each program of a document that stays up ports of its own.
func choosePorts(t *testing.T, blocks []document.Block) freePorts {
	t.Helper()
	p := freePorts{free: map[int]int{}}
	for _, b := range blocks {
		if b.Port == "" {
			continue
		}
		named, err := strconv.Atoi(b.Port)
		if err != nil {
			t.Fatal(err)
		}
		p.named = append(p.named, named)
		p.free[named] = harness.ClaimPorts(t).Next(t)
	}
	slices.SortFunc(p.named, func(a, b int) int { return cmp.Compare(b, a) })
	return p
}

func (p freePorts) of(port string) int {
	n, _ := strconv.Atoi(port)
	for _, first := range p.named {
		if n >= first {
			return p.free[first] + n - first
		}
	}
	return n
}

var localPort = regexp.MustCompile(`127\.0\.0\.1:(\d+)`)

// in is a text with the free ports.
func (p freePorts) in(text string) string {
	return localPort.ReplaceAllStringFunc(text, func(address string) string {
		return fmt.Sprintf("127.0.0.1:%d", p.of(localPort.FindStringSubmatch(address)[1]))
	})
}
