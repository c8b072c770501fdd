package manual

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/region/auth"
)

// docs/operate/machines.md generates two linked, secure regions, and the examples of the other operator pages
// run against them.
func TestDeployReadme(t *testing.T) {
	t.Parallel()
	needClients(t)
	m := newMachines(t)
	term, output := installed(t).terminal(), ""
	for _, b := range readPages(t, operatorPages) {
		switch {
		case b.Skip != "":
			t.Logf("%s:%d is not run: %s\n%s", b.File, b.Line, b.Skip, b.Text)
		case b.Language == "json", b.Language == "ini":
			if _, _, err := auth.ParseKeys([]byte(b.Text)); err != nil {
				t.Errorf("%s:%d: %v", b.File, b.Line, err)
			}
		case b.Language == "text":
			if !strings.Contains(normalize(output), normalize(m.here(b.Text))) {
				t.Errorf("%s:%d shows\n%sbut the commands printed\n%s", b.File, b.Line, b.Text, output)
			}
		case b.Language == "sh" && strings.HasPrefix(b.Text, "roundtable init"):
			term.run(m.here(b.Text))
			m.startNewNodes(term)
		case b.Text == "roundtable status --production\n": // the new link may still be settling
			output = term.run("until " + b.Text + "do sleep 0.2; done")
		case b.Language == "sh":
			output = term.run(m.here(b.Text))
		default:
			t.Errorf("%s:%d: nobody has said how to run %s", b.File, b.Line, b.Language)
		}
	}
	for _, ops := range []string{"10.1.0.11:8080", "10.2.0.11:8080"} {
		term.run(m.here("until roundtable region list --endpoint " + ops + " | grep -w up; do sleep 0.2; done"))
		term.run(m.here("until roundtable status --production --endpoint " + ops + "; do sleep 0.2; done"))
	}
	runOperatorCommands(t, term)
	term.run(readMetrics)
	const briefly = " --workload put --clients 1 --keys 10 --rounds 1 --warm-up 10ms --duration 100ms"
	term.run(m.here(`(roundtable bench 2>&1 || true) | grep 'is an operations port'
roundtable bench --endpoint 10.1.0.11:8000` + briefly + `
roundtable bench --endpoint 10.1.0.12:8000 --sdk` + briefly + `
roundtable chaos --endpoint eu-west-1=10.1.0.11:8000 --duration 1s`))
	// The added region's application is at the global endpoint, which also serves the first region's clients.
	term.run(`. deployment/clients/us-east-1-app.env
aws dynamodb get-item --region eu-west-1 --table-name orders --key '{"id":{"S":"1"}}' | grep Item`)
	term.run(`. deployment/clients/eu-west-1-app.env
aws dynamodb get-item --table-name orders --key '{"id":{"S":"1"}}' | grep Item
(aws dynamodb delete-table --table-name orders 2>&1 || true) | grep AccessDenied`)
}

// runOperatorCommands runs single commands of blocks that cannot run as a whole, because their other
// lines need systemd or a stopped node.
func runOperatorCommands(t *testing.T, term *terminal) {
	t.Helper()
	for _, c := range []struct{ page, script string }{
		{"docs/operate/machines.md", "roundtable node safe-to-stop c"},
		{"docs/recover/damaged-files.md", "roundtable verify"},
		{"docs/operate/upgrades.md", "roundtable upgrade hold"},
		{"docs/operate/upgrades.md", "roundtable upgrade finalize"},
		{"docs/operate/scaling.md", "roundtable table partitions orders"},
	} {
		if page, err := os.ReadFile(filepath.Join("../..", c.page)); err != nil || !strings.Contains(string(page), "\n"+c.script+" ") {
			t.Errorf("%s does not show %q: %v", c.page, c.script, err)
		}
		// A follower that is briefly behind makes a node unsafe to stop.
		term.run("until " + c.script + "; do [ $? != 1 ]; sleep 0.2; done")
	}
}

// readMetrics makes the request of the console's Metrics tab.
const readMetrics = `aws cloudwatch get-metric-data --start-time $(($(date +%s) - 600)) --end-time $(date +%s) --metric-data-queries \
'[{"Id":"a","MetricStat":{"Metric":{"Namespace":"AWS/DynamoDB","MetricName":"ConsumedReadCapacityUnits"},"Period":60,"Stat":"Sum"}}]'`

// machines simulates the machines whose addresses the document names.
type machines struct {
	t     *testing.T
	ports *harness.Ports
	// firstPorts is where the ports of each machine of the document begin here.
	firstPorts map[string]int
	dir        string
	started    map[string]bool
}

func newMachines(t *testing.T) *machines {
	t.Helper()
	m := &machines{t: t, ports: harness.ClaimPorts(t), firstPorts: map[string]int{}, dir: harness.Dir(t), started: map[string]bool{}}
	if err := os.Mkdir(m.here("/mnt/backups"), 0o700); err != nil {
		t.Fatal(err)
	}
	return m
}

var (
	machineAddress = regexp.MustCompile(`(10\.\d+\.\d+\.\d+)(?::(\d+))?`)
	// nodePorts are in the order in which roundtable init assigns ports.
	nodePorts = []string{"8000", "7000", "7001", "8080", "8001"}
)

// here replaces the addresses and directories in a text with local ones.
func (m *machines) here(text string) string {
	text = strings.NewReplacer("/mnt/backups", filepath.Join(m.dir, "backups"), "roundtable init", "roundtable init --in-place").Replace(text)
	return machineAddress.ReplaceAllStringFunc(text, func(address string) string {
		parts := machineAddress.FindStringSubmatch(address)
		if m.firstPorts[parts[1]] == 0 {
			m.firstPorts[parts[1]] = consecutivePorts(m.t, m.ports)
		}
		return fmt.Sprintf("127.0.0.1:%d", m.firstPorts[parts[1]]+max(0, slices.Index(nodePorts, parts[2])))
	})
}

// consecutivePorts returns the first of as many free ports as a node needs.
func consecutivePorts(t *testing.T, ports *harness.Ports) int {
	t.Helper()
	first := ports.Next(t)
	for last := first; last < first+len(nodePorts)-1; {
		next := ports.Next(t)
		if next != last+1 {
			first = next
		}
		last = next
	}
	return first
}

var opsListen = regexp.MustCompile(`ops-listen: (.+)`)

// startNewNodes does what the document does with scp and systemd, and waits until the nodes are ready.
// It returns them by name.
func (m *machines) startNewNodes(term *terminal) map[string]*local.Process {
	m.t.Helper()
	configs, err := filepath.Glob(filepath.Join(term.tree, "deployment/nodes/*/*/node.yaml"))
	if err != nil {
		m.t.Fatal(err)
	}
	ready, nodes := "", map[string]*local.Process{}
	for _, path := range configs {
		if m.started[path] {
			continue
		}
		m.started[path] = true
		config, err := os.ReadFile(path)
		_, port, invalid := net.SplitHostPort(string(opsListen.FindSubmatch(config)[1]))
		if err := errors.Join(err, invalid); err != nil {
			m.t.Fatal(err)
		}
		nodes[filepath.Base(filepath.Dir(path))] = m.serve(path)
		ready += "roundtable health --timeout 2m --ca-file deployment/clients/ca.pem --endpoint 127.0.0.1:" + port + "\n"
	}
	term.run(ready)
	return nodes
}

// serve runs a node in an empty environment, as systemd does. It would warn of the test's variables.
func (m *machines) serve(config string) *local.Process {
	t := m.t
	t.Helper()
	node, err := local.Start(config, "", "env", "-i", "AWS_EC2_METADATA_DISABLED=true", os.Getenv("ROUNDTABLE_BINARY"), "serve", "--config", config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(node.Failure(), node.Kill()); err != nil || t.Failed() {
			t.Errorf("%s: %v\n%s", config, err, node.Tail(20))
		}
	})
	return node
}
