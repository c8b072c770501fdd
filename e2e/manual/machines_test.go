package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/region/auth"
)

// The configuration of docs/machines.md founds two linked regions, with the access key there,
// and the examples of the other operator pages run against them.
func TestDeployReadme(t *testing.T) {
	needClients(t)
	m := &machines{t: t, ports: harness.ClaimPorts(t), taken: map[string]string{}, dir: harness.Dir(t)}
	if err := os.Mkdir(m.here("/mnt/backups"), 0o700); err != nil {
		t.Fatal(err)
	}
	term := installed(t).terminal()
	for _, b := range readPages(t, operatorPages) {
		switch {
		case b.Skip != "":
			t.Logf("%s:%d is not run: %s\n%s", b.File, b.Line, b.Skip, b.Text)
		case b.Language == "yaml" && b.Heading == "Link regions":
			m.config = override(m.config, b.Text)
			m.start(term, "10.2.0")
		case b.Language == "yaml":
			m.config = b.Text
		case b.Language == "ini":
			m.credentials = b.Text
			m.start(term, "10.1.0")
		case b.Language == "json":
			if _, _, err := auth.ParseKeys([]byte(b.Text)); err != nil {
				t.Errorf("%s:%d: %v", b.File, b.Line, err)
			}
		case b.Language == "sh":
			term.run(m.here(b.Text))
		default:
			t.Errorf("%s:%d: nobody has said how to run %s", b.File, b.Line, b.Language)
		}
	}
	for _, ops := range []string{"10.1.0.11:8080", "10.2.0.11:8080"} {
		term.run(m.here("until roundtable region list --endpoint " + ops + " | grep -w up; do sleep 0.2; done"))
	}
	key := regexp.MustCompile(`key_id = (.+)\naws_secret_access_key = (.+)\n`).FindStringSubmatch(m.credentials)
	if key == nil {
		t.Fatalf("there is no key in\n%s", m.credentials)
	}
	node := &harness.Node{Region: "eu-west-1", API: m.here("10.1.0.11:8000")}
	if err := sdk.CreateTable(t.Context(), sdk.NodeClient(node, sdk.Credentials(key[1], key[2])), "invoices"); err != nil {
		t.Error(err)
	}
}

// override returns a YAML configuration with some of its top-level settings replaced or added.
func override(config, changes string) string {
	for line := range strings.Lines(config) {
		if key, _, _ := strings.Cut(line, ":"); !strings.Contains("\n"+changes, "\n"+key+":") {
			changes += line
		}
	}
	return changes
}

// machines stands for those whose addresses the document names.
type machines struct {
	t                   *testing.T
	ports               *harness.Ports
	taken               map[string]string // addresses here, by those of the document
	dir                 string
	config, credentials string
}

var machineAddress = regexp.MustCompile(`10\.\d+\.\d+\.\d+:\d+`)

// here is a text with addresses and directories of this machine in the place of all others.
func (m *machines) here(text string) string {
	text = strings.NewReplacer("/etc/roundtable", m.dir, "/mnt/backups", filepath.Join(m.dir, "backups")).Replace(text)
	return machineAddress.ReplaceAllStringFunc(text, func(address string) string {
		if m.taken[address] == "" {
			m.taken[address] = m.ports.Address(m.t)
		}
		return m.taken[address]
	})
}

// start starts the three nodes of the region in a subnet, as the document says for one of them,
// and waits until they are ready.
func (m *machines) start(term *terminal, subnet string) {
	m.t.Helper()
	write := func(name, text string) string {
		path := filepath.Join(m.dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			m.t.Fatal(err)
		}
		return path
	}
	write("credentials", m.credentials)
	ready := ""
	for i, id := range []string{"a", "b", "c"} {
		machine := fmt.Sprintf("%s.1%d", subnet, i+1)
		config := strings.NewReplacer(
			"node-id: a", "node-id: "+id, "-advertise: "+subnet+".11", "-advertise: "+machine,
			"/var/lib/roundtable", filepath.Join(m.dir, machine),
		).Replace(m.config)
		args := []string{"serve", "--config", write(machine+".yaml", m.here(config))}
		for flag, port := range map[string]string{"--api-listen": ":8000", "--peer-listen": ":7000", "--gossip-listen": ":7001", "--ops-listen": ":8080"} {
			args = append(args, flag, m.here(machine+port))
		}
		harness.Run(m.t, "node "+machine, args...)
		ready += m.here("roundtable health --wait 1m --endpoint " + machine + ":8080\n")
	}
	term.run(ready)
}
