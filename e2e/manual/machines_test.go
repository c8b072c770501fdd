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

// The configuration of docs/machines.md founds a region, with the access key there,
// and the examples of the other operator pages run against it.
func TestDeployReadme(t *testing.T) {
	m := &machines{t: t, ports: harness.ClaimPorts(t), taken: map[string]string{}, dir: harness.Dir(t)}
	term := installed(t).terminal()
	for _, b := range readPages(t, operatorPages) {
		switch {
		case b.Skip != "":
			t.Logf("%s:%d is not run: %s\n%s", b.File, b.Line, b.Skip, b.Text)
		case b.Language == "yaml":
			m.config = b.Text
		case b.Language == "ini":
			m.credentials = b.Text
			m.start(term)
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
	key := regexp.MustCompile(`key_id = (.+)\naws_secret_access_key = (.+)\n`).FindStringSubmatch(m.credentials)
	if key == nil {
		t.Fatalf("there is no key in\n%s", m.credentials)
	}
	node := &harness.Node{Region: "eu-west-1", API: m.here("10.1.0.11:8000")}
	if err := sdk.CreateTable(t.Context(), sdk.NodeClient(node, sdk.Credentials(key[1], key[2])), "orders"); err != nil {
		t.Error(err)
	}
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

// here is a text with addresses of this machine in the place of all others.
func (m *machines) here(text string) string {
	return machineAddress.ReplaceAllStringFunc(text, func(address string) string {
		if m.taken[address] == "" {
			m.taken[address] = m.ports.Address(m.t)
		}
		return m.taken[address]
	})
}

// start starts the three nodes of the region, as the document says for one of them,
// and waits until they are ready.
func (m *machines) start(term *terminal) {
	m.t.Helper()
	write := func(name, text string) string {
		path := filepath.Join(m.dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			m.t.Fatal(err)
		}
		return path
	}
	credentials := write("credentials", m.credentials)
	ready := ""
	for i, id := range []string{"a", "b", "c"} {
		machine := fmt.Sprintf("10.1.0.1%d", i+1)
		config := strings.NewReplacer(
			"node-id: a", "node-id: "+id, "-advertise: 10.1.0.11", "-advertise: "+machine,
			"/var/lib/roundtable", filepath.Join(m.dir, id), "/etc/roundtable/credentials", credentials,
		).Replace(m.config)
		args := []string{"serve", "--config", write(id+".yaml", m.here(config))}
		for flag, port := range map[string]string{"--api-listen": ":8000", "--peer-listen": ":7000", "--gossip-listen": ":7001", "--ops-listen": ":8080"} {
			args = append(args, flag, m.here(machine+port))
		}
		harness.Run(m.t, "node "+id, args...)
		ready += m.here("roundtable health --wait 1m --endpoint " + machine + ":8080\n")
	}
	term.run(ready)
}
