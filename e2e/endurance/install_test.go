package endurance

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/internal/source"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// nodeIDs are those that package local gives the nodes of a region.
var nodeIDs = []string{"a", "b", "c"}

// installation is a folder that `roundtable init` has written.
type installation string

// install runs init. Nothing listens on the ports that it is given, because flags replace all addresses.
func install(t *testing.T, binary, dir, objects string) installation {
	args := []string{"init", "--in-place", "--dir", dir, "--object-store", "file://" + objects}
	for i, region := range local.Regions {
		for j, id := range nodeIDs {
			args = append(args, fmt.Sprintf("%s/zone-%d/%s=127.0.0.1:%d", region, j+1, id, 25000+100*i+10*j))
		}
	}
	must.Succeed(t, source.Run(filepath.Dir(dir), binary, args...))
	return installation(dir)
}

func (i installation) file(region, node, name string) string {
	return filepath.Join(string(i), "nodes", region, node, name)
}

func (i installation) config(n *local.Node) string { return i.file(n.Region, n.ID, "node.yaml") }

var profileKeys = regexp.MustCompile(`AWS_ACCESS_KEY_ID=(\w+)\n.*AWS_SECRET_ACCESS_KEY=(\w+)`)

// loadProfile makes commands and requests to the operations ports act as the user admin.
func (i installation) loadProfile(t *testing.T) (trust *tls.Config, accessKey, secretKey string) {
	ca, profile := filepath.Join(string(i), "clients", "ca.pem"), filepath.Join(string(i), "clients", local.Regions[0]+"-admin.env")
	keys := profileKeys.FindStringSubmatch(string(must.Get(os.ReadFile(profile))))
	if keys == nil {
		t.Fatalf("%s has no keys", profile)
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_ACCESS_KEY_ID", keys[1])
	t.Setenv("AWS_SECRET_ACCESS_KEY", keys[2])
	t.Setenv("AWS_CA_BUNDLE", ca)
	return &tls.Config{RootCAs: must.Get(certs.ReadRoots(ca))}, keys[1], keys[2]
}

func (i installation) settings(n *local.Node) (settings map[string]any, _ error) {
	text, err := os.ReadFile(i.config(n))
	if err == nil {
		err = yaml.Unmarshal(text, &settings)
	}
	return settings, err
}

// addSettings gives a node the settings that only a newer init writes.
func (i installation) addSettings(n *local.Node, newer installation) error {
	settings, err := i.settings(n)
	added, failed := newer.settings(n)
	if err := errors.Join(err, failed); err != nil {
		return err
	}
	for name, value := range added {
		if settings[name] == nil {
			settings[name] = value
		}
	}
	text, err := yaml.Marshal(settings)
	if err != nil {
		return err
	}
	return os.WriteFile(i.config(n), text, 0o600)
}
