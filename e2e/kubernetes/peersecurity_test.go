package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// namespace stands in for a cluster: it has the objects that lookup finds, by KIND/NAME.
type namespace struct {
	t       *testing.T
	objects map[string]map[string]any
}

func newNamespace(t *testing.T) namespace {
	n := namespace{t, map[string]map[string]any{"Secret/": {"items": []any{}}}}
	n.setSecret("roundtable-keys", map[string]string{"credentials": "keys"})
	return n
}

func (n namespace) setSecret(name string, values map[string]string) {
	data := map[string]any{}
	for key, value := range values {
		data[key] = base64.StdEncoding.EncodeToString([]byte(value))
	}
	n.objects["Secret/"+name] = map[string]any{"data": data}
}

func (n namespace) secret(name, key string) string {
	data, _ := n.objects["Secret/"+name]["data"].(map[string]any)
	encoded, _ := data[key].(string)
	return string(must.Get(base64.StdEncoding.DecodeString(encoded)))
}

func (n namespace) secrets() map[string]map[string]any {
	secrets := maps.Clone(n.objects)
	maps.DeleteFunc(secrets, func(name string, _ map[string]any) bool { return !strings.HasPrefix(name, "Secret/") })
	return secrets
}

func (n namespace) render(values string) (string, error) {
	required := valuesFile(n.t, "{region: eu-west-1, credentials: {secret: roundtable-keys}}")
	return renderer{installed: n.objects}.render(required, valuesFile(n.t, values))
}

// apply installs or upgrades the release, and finishes the rollout. It returns the nodes' container.
func (n namespace) apply(values string) container {
	n.t.Helper()
	text, err := n.render(values)
	if err != nil {
		n.t.Fatalf("%s: %v", values, err)
	}
	for _, o := range decode[map[string]any](n.t, text) {
		name := o["metadata"].(map[string]any)["name"].(string)
		n.objects[fmt.Sprint(o["kind"], "/", name)] = o
		if plain, ok := o["stringData"].(map[string]any); ok {
			key, _ := plain["gossip-key"].(string)
			n.setSecret(name, map[string]string{"gossip-key": key})
		}
	}
	spec := n.objects["StatefulSet/roundtable"]["spec"].(map[string]any)
	for i := range spec["replicas"].(int) {
		name := fmt.Sprint("roundtable-", i)
		n.objects["Pod/"+name] = map[string]any{
			"metadata": map[string]any{"name": name},
			"spec":     spec["template"].(map[string]any)["spec"],
			"status":   map[string]any{"phase": "Running", "conditions": []any{map[string]any{"type": "Ready", "status": "True"}}},
		}
	}
	return release{manifests: decode[manifest](n.t, text)}.node(n.t)
}

func (n namespace) refuses(values, want string) {
	n.t.Helper()
	if _, err := n.render(values); err == nil || !strings.Contains(err.Error(), want) {
		n.t.Errorf("%s: got %v, want a refusal with %q", values, err, want)
	}
}

func (n namespace) uninstall() {
	maps.DeleteFunc(n.objects, func(name string, _ map[string]any) bool { return !strings.HasPrefix(name, "Secret/") })
}

// verify checks that nodes which trust ca accept the generated certificate in both directions, for years.
func (n namespace) verify(ca, host string) {
	n.t.Helper()
	pair := must.Get(tls.X509KeyPair([]byte(n.secret("roundtable-peer-tls", "tls.crt")), []byte(n.secret("roundtable-peer-tls", "tls.key"))))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
		options := x509.VerifyOptions{DNSName: host, Roots: roots, KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: time.Now().AddDate(9, 0, 0)}
		if _, err := pair.Leaf.Verify(options); err != nil {
			n.t.Error(err)
		}
	}
}

// peerSettings summarizes the settings with which a node treats its peers.
func peerSettings(c container) string {
	var settings []string
	for _, arg := range c.Args {
		if name, _, _ := strings.Cut(arg, "="); name == "--tls-cert" || name == "--tls-mixed" {
			settings = append(settings, name[2:])
		}
	}
	for _, e := range c.Env {
		name := strings.ToLower(strings.TrimPrefix(e.Name, "ROUNDTABLE_"))
		if from := e.From.Secret; !from.Optional && (strings.HasPrefix(name, "gossip") || name == "insecure_peers") {
			settings = append(settings, name+"="+e.Value+from.Name)
		}
	}
	return strings.Join(settings, " ")
}

const generatedSettings = "tls-cert gossip_key=roundtable-gossip"

func TestGeneratedSecretsAreKept(t *testing.T) {
	n := newNamespace(t)
	if got := peerSettings(n.apply("{}")); got != generatedSettings {
		t.Errorf("a default installation has %q", got)
	}
	n.verify(n.secret("roundtable-peer-tls", "ca.crt"), certs.Name("eu-west-1", "roundtable"))
	if key, token := n.secret("roundtable-gossip", "gossip-key"), n.secret("roundtable-metrics", "token"); len(key) != 32 || len(token) < 16 {
		t.Errorf("the gossip key is %q, and the token %q", key, token)
	}
	first := n.secrets()
	n.apply("replicas: 4")
	// With --reuse-values, the values that an earlier chart lacked are missing.
	n.apply("{replicas: 4, peerSecurity: null, metricsTokenSecret: null}")
	n.uninstall()
	n.refuses("settings: {cluster: shop}", "delete that Secret")
	n.apply("{}")
	if !reflect.DeepEqual(n.secrets(), first) {
		t.Error("an upgrade or a reinstallation changed the Secrets")
	}

	ca := n.secret("roundtable-peer-tls", "ca.crt")
	delete(n.objects, "Secret/roundtable-peer-tls")
	n.apply("{}")
	n.verify(ca, certs.Name("eu-west-1", "roundtable"))
}

func TestLostSecretsAreNotReplacedWhileNodesRun(t *testing.T) {
	for _, lost := range [][]string{{"gossip"}, {"peer-tls", "peer-ca"}} {
		n := newNamespace(t)
		n.apply("{}")
		for _, name := range lost {
			delete(n.objects, "Secret/roundtable-"+name)
		}
		n.refuses("{}", "would split the running region")
		n.objects["StatefulSet/roundtable"] = map[string]any{"spec": map[string]any{"replicas": 0}}
		n.apply("{}")
	}
}

func TestNothingIsGeneratedWithoutLookup(t *testing.T) {
	helmRefuses(t, "metricsTokenSecret: ''", "set metricsTokenSecret")
	helmRefuses(t, "tls: {nodes: ''}", "set tls.nodes")
	helmRefuses(t, "credentials: {secret: '', profiles: {a: {accessKeyId: A, secretAccessKey: b}}}", "set credentials.gossipKey")
	if got := peerSettings(helmTemplate(t, "roundtable", "eu", "").node(t)); got != "tls-cert gossip_key=roundtable-keys" {
		t.Errorf("with the user's Secrets, nodes have %q", got)
	}
	if got := peerSettings(helmTemplate(t, "roundtable", "eu", "{peerSecurity: open, tls: {nodes: ''}}").node(t)); got != "insecure_peers=true" {
		t.Errorf("on an open network, nodes have %q", got)
	}
}

func TestLinkedReleasesShareACA(t *testing.T) {
	const linked = "{settings: {cluster: shop}, remotes: {us-east-1: ['roundtable-regions.us:7000']}}"
	n := newNamespace(t)
	n.refuses(linked, "must share one CA")
	n.refuses("networkPolicy: {regions: [{ipBlock: {cidr: 10.2.0.0/16}}]}", "must share one CA")
	dir := t.TempDir()
	must.Get(certs.OpenCA(dir, "shop"))
	ca := string(must.Get(os.ReadFile(dir + "/ca.pem")))
	n.setSecret("roundtable-peer-ca", map[string]string{"tls.crt": ca})
	n.refuses(linked, "tls.key")
	n.setSecret("roundtable-peer-ca", map[string]string{"tls.crt": ca, "tls.key": string(must.Get(os.ReadFile(dir + "/ca-key.pem")))})
	n.apply(linked)
	n.verify(ca, certs.Name("eu-west-1", "shop"))
}

// From each step of the migration, a release may go only to that step and its neighbours.
func TestMigrationSteps(t *testing.T) {
	steps := []struct{ mode, settings string }{
		{"open", "insecure_peers=true"},
		{"migrate-1", "tls-cert tls-mixed gossip_secondary_key=roundtable-gossip insecure_peers=true"},
		{"migrate-2", "tls-cert tls-mixed gossip_key=roundtable-gossip gossip_secondary_key=none insecure_peers=true"},
		{"required", generatedSettings},
	}
	n := newNamespace(t)
	for _, at := range []int{0, 1, 2, 3, 2, 1, 0} {
		if got := peerSettings(n.apply("peerSecurity: " + steps[at].mode)); got != steps[at].settings {
			t.Errorf("%s has %q, want %q", steps[at].mode, got, steps[at].settings)
		}
		for to, step := range steps {
			if _, err := n.render("peerSecurity: " + step.mode); (err == nil) != (max(to-at, at-to) <= 1) {
				t.Errorf("from %s to %s: %v", steps[at].mode, step.mode, err)
			}
		}
	}
	n.refuses("{}", "set peerSecurity=open")

	behind := n.objects["Pod/roundtable-0"]
	n.apply("peerSecurity: migrate-1")
	n.objects["Pod/roundtable-0"] = behind
	n.refuses("peerSecurity: migrate-2", "pod roundtable-0 runs without a gossip key")
	// A pod that is not ready does not keep the others from being repaired.
	behind["status"] = map[string]any{"phase": "Running"}
	n.apply("peerSecurity: migrate-2")
}

// A migration adds only what the release lacks, and never weakens what it has.
func TestMigrationKeepsOwnSecrets(t *testing.T) {
	const key = "credentials: {secret: '', gossipKey: '0123456789abcdef', profiles: {a: {accessKeyId: A, secretAccessKey: b}}}"
	for own, kept := range map[string]string{"tls: {nodes: mine}": "tls-mixed", key: "roundtable-gossip"} {
		n := newNamespace(t)
		n.apply(own + "\npeerSecurity: open")
		n.refuses(own, "peerSecurity=migrate-1")
		for _, mode := range []string{"migrate-1", "migrate-2", "required"} {
			if got := peerSettings(n.apply(own + "\npeerSecurity: " + mode)); strings.Contains(got, kept) {
				t.Errorf("%s with %s has %q", mode, own, got)
			}
		}
	}

	n := newNamespace(t)
	n.setSecret("roundtable-keys", map[string]string{"gossip-key": "0123456789abcdef"})
	n.apply("{peerSecurity: open, tls: {nodes: mine}}")
	n.apply("tls: {nodes: mine}")
	if got := slices.Sorted(maps.Keys(n.secrets())); !slices.Equal(got, []string{"Secret/", "Secret/roundtable-keys", "Secret/roundtable-metrics"}) {
		t.Errorf("a release with its own certificate and key has %q", got)
	}
}

func TestChangesThatWouldSplitTheRegion(t *testing.T) {
	n := newNamespace(t)
	n.apply("{}")
	n.refuses("tls: {mixed: true}", "peerSecurity=open")

	n.setSecret("mine", map[string]string{"ca.crt": "another CA"})
	n.refuses("tls: {nodes: mine}", "no CA in common")
	n.setSecret("mine", map[string]string{"ca.crt": n.secret("roundtable-peer-tls", "ca.crt") + "another CA"})
	n.apply("tls: {nodes: mine}")

	n.setSecret("roundtable-keys", map[string]string{"gossip-key": "0123456789abcdef"})
	n.refuses("tls: {nodes: mine}", "would not have the gossip key")
	key := n.secret("roundtable-gossip", "gossip-key")
	n.setSecret("roundtable-keys", map[string]string{"gossip-key": key, "gossip-secondary-key": "none"})
	n.refuses("tls: {nodes: mine}", "plaintext gossip")
	n.setSecret("roundtable-keys", map[string]string{"gossip-secondary-key": key})
	n.refuses("tls: {nodes: mine}", "plaintext gossip")
	n.setSecret("roundtable-keys", map[string]string{"gossip-key": key})
	n.apply("tls: {nodes: mine}")
}
