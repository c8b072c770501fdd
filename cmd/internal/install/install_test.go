package install

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
)

const threeNodes = "eu/z1/a=10.1.0.11 eu/z2/b=10.1.0.12 eu/z3/c=c.example.com"

func generate(o Options, nodes string) (Result, error) {
	for _, text := range strings.Fields(nodes) {
		n, err := ParseNode(text)
		if err != nil {
			return Result{}, err
		}
		o.Nodes = append(o.Nodes, n)
	}
	return Generate(o)
}

func newDeployment(t *testing.T) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "it's a deployment")
	_, err := generate(Options{Dir: dir, Hosts: []string{"db.example.com"}, Settings: map[string][]string{"object-store": {"s3://b/p"}}}, threeNodes)
	must.Succeed(t, err)
	return dir
}

// snapshot returns the content of each file by its relative path. Folders have a final slash.
func snapshot(t *testing.T, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	must.Succeed(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			all[path+"/"] = ""
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, path))
		all[path] = string(content)
		return err
	}))
	return all
}

func configOf(t *testing.T, dir, node string) (config map[string]any) {
	t.Helper()
	must.Succeed(t, yaml.Unmarshal([]byte(snapshot(t, dir)["nodes/"+node+"/node.yaml"]), &config))
	return config
}

func expectSettings(t *testing.T, got map[string]any, settings string) {
	t.Helper()
	var want map[string]any
	must.Succeed(t, yaml.Unmarshal([]byte(settings), &want))
	for name, value := range want {
		if !reflect.DeepEqual(got[name], value) {
			t.Errorf("%s is %v, want %v", name, got[name], value)
		}
	}
}

func expectHosts(t *testing.T, dir, region string, hosts ...string) {
	t.Helper()
	pair, err := readPair(dir, certificateFile(region), keyFile(region))
	must.Succeed(t, err)
	chain, err := parsePair(pair)
	must.Succeed(t, err)
	for _, host := range hosts {
		must.Succeed(t, chain[0].VerifyHostname(host))
	}
}

func TestNewDeployment(t *testing.T) {
	dir := newDeployment(t)
	all := snapshot(t, dir)
	for path, content := range all {
		want := privateFile
		if strings.HasSuffix(path, "/") {
			want = privateFolder
		} else if strings.HasPrefix(content, "-----BEGIN CERTIFICATE") {
			want = publicFile
		}
		info, err := os.Stat(filepath.Join(dir, path))
		must.Succeed(t, err)
		if info.Mode().Perm() != want {
			t.Errorf("%s has mode %v, want %v", path, info.Mode(), want)
		}
		if (content == all["ca/ca-key.pem"]) != (path == "ca/ca-key.pem") {
			t.Errorf("%s has the CA's key", path)
		}
	}
	b := configOf(t, dir, "eu/b")
	expectSettings(t, b, `{node-id: b, zone: z2, expect: 3, seeds: ["10.1.0.11:7001", "10.1.0.12:7001", "c.example.com:7001"],
		peer-advertise: "10.1.0.12:7000", api-listen: ":8000", data-dir: /var/lib/roundtable, ops-tls: true, object-store: "s3://b/p", remotes: null, routing-listen: null}`)
	for _, setting := range []string{"credentials", "encryption-key-file", "metrics-token-file", "tls-ca", "tls-cert", "tls-key", "api-tls-cert", "api-tls-key"} {
		name, installed := strings.CutPrefix(b[setting].(string), "/etc/roundtable/")
		if content := all["nodes/eu/b/"+name]; !installed || content == "" || content != all["nodes/eu/a/"+name] {
			t.Errorf("%s: %v is missing, or differs between nodes", setting, b[setting])
		}
	}
	expectHosts(t, filepath.Join(dir, "nodes/eu/b"), "eu", "10.1.0.12", "c.example.com", "db.example.com", "localhost", "node.eu.roundtable")

	verifier, err := auth.New(auth.Options{File: filepath.Join(dir, "nodes/eu/a/credentials")})
	must.Succeed(t, err)
	if r := verifier.Review(func(secret string) bool { return len(secret) < 40 }); !reflect.DeepEqual(r, auth.Review{}) {
		t.Errorf("the credentials: %+v", r)
	}
	other := newDeployment(t)
	for path, content := range snapshot(t, other) {
		if content != "" && content == all[path] && !(strings.HasPrefix(path, "prometheus/") && strings.HasSuffix(path, ".yaml")) {
			t.Errorf("two deployments have the same %s", path)
		}
	}
}

func TestProfile(t *testing.T) {
	dir := newDeployment(t)
	keys, _, err := auth.ParseKeys([]byte(snapshot(t, dir)["nodes/eu/a/credentials"]))
	must.Succeed(t, err)
	check := func(shell, dir string) {
		t.Helper()
		const script = `export AWS_ENDPOINT_URL_DYNAMODB=elsewhere AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true
. "$1" && test -f "$ROUNDTABLE_CA_FILE" && test "$AWS_ENDPOINT_URL_DYNAMODB$AWS_IGNORE_CONFIGURED_ENDPOINT_URLS" = false &&
echo $AWS_ACCESS_KEY_ID $AWS_SECRET_ACCESS_KEY $ROUNDTABLE_ENDPOINT`
		out, err := exec.Command(shell, "-c", script, shell, filepath.Join(dir, "clients/eu-app.env")).Output()
		must.Succeed(t, err)
		if words := strings.Fields(string(out)); keys[words[0]].Profile != appUser || keys[words[0]].Secret != words[1] || words[2] != "https://10.1.0.11:8080" {
			t.Errorf("%s: %s", shell, out)
		}
	}
	check("sh", dir)
	must.Succeed(t, os.Rename(dir, dir+" moved"))
	check("bash", dir+" moved")
}

func TestAddNodeAndRegion(t *testing.T) {
	dir := newDeployment(t)
	model := filepath.Join(dir, "nodes/eu/a/node.yaml")
	must.Succeed(t, os.WriteFile(model, []byte(snapshot(t, dir)["nodes/eu/a/node.yaml"]+"memory-mb: 4096\n"), privateFile))
	before := snapshot(t, dir)
	result, err := generate(Options{Dir: dir}, "eu/z1/d=[fd00::4] us/z1/007=10.2.0.11")
	must.Succeed(t, err)
	after := snapshot(t, dir)
	for path, content := range before {
		if name, ok := strings.CutPrefix(path, "ca/eu"); ok {
			path = "ca/replaced/eu-1/eu" + name
		}
		if filepath.Base(path) == configFile {
			content = strings.NewReplacer("expect: 3", "expect: 4", "'c.example.com:7001']", "'c.example.com:7001', '[fd00::4]:7001']").Replace(content)
			content += "routing-listen: :8001\n"
		}
		if after[path] != content {
			t.Errorf("%s has changed", path)
		}
	}
	for _, path := range []string{"eu/d/credentials", "eu/d/encryption-key", "us/007/credentials", "us/007/encryption-key", "us/007/ca.pem"} {
		if after["nodes/"+path] != before["nodes/eu/a/"+filepath.Base(path)] {
			t.Errorf("%s differs from that of the existing nodes", path)
		}
	}
	a, d, us := configOf(t, dir, "eu/a"), configOf(t, dir, "eu/d"), configOf(t, dir, "us/007")
	expectSettings(t, d, `{node-id: d, expect: 4, memory-mb: 4096, gossip-advertise: "[fd00::4]:7001", remotes: {us: ["10.2.0.11:7000"]}}`)
	expectSettings(t, us, `{node-id: "007", region: us, expect: 1, object-store: "s3://b/p", api-tls-cert: /etc/roundtable/us.pem,
		remotes: {eu: ["10.1.0.11:7000", "10.1.0.12:7000", "c.example.com:7000", "[fd00::4]:7000"]}}`)
	if d["gossip-key"] != a["gossip-key"] || us["gossip-key"] == a["gossip-key"] {
		t.Error("a gossip key must be shared within a region, and only there")
	}
	if n := strings.Count(after["nodes/eu/d/node.yaml"], "# Settings"); n != 1 {
		t.Errorf("the heading appears %d times", n)
	}
	expectHosts(t, result.CA, "eu", "fd00::4", "10.1.0.11", "db.example.com")
	if want := []Link{{"eu", "us", []string{"10.2.0.11:7000"}, "10.1.0.11:8080"}}; !reflect.DeepEqual(result.Links, want) {
		t.Errorf("links: %+v", result.Links)
	}
	if after["clients/us-admin.env"] == "" {
		t.Error("the new region has no profile")
	}
}

func TestGlobalEndpoint(t *testing.T) {
	for name, c := range map[string]struct {
		inPlace bool
		given   []string // to the first call
		calls   []string
		want    map[string]any
		// opened and without count the existing nodes in the last result.
		opened, without int
	}{
		"two regions":    {calls: []string{"eu/1/a=h us/1/a=i:9000", "us/2/b=j"}, want: map[string]any{"eu/a": ":8001", "us/a": ":9004", "us/b": ":8001"}},
		"a later region": {calls: []string{"eu/1/a=h", "eu/2/b=i:9000", "us/1/a=j"}, want: map[string]any{"eu/a": ":8001", "eu/b": ":9004", "us/a": ":8001"}, opened: 2},
		"a chosen port":  {given: []string{":443"}, calls: []string{"eu/1/a=h", "us/1/a=i"}, want: map[string]any{"eu/a": ":443", "us/a": ":443"}},
		"a taken port": {inPlace: true, calls: []string{"eu/1/a=127.0.0.1:9000 eu/2/b=127.0.0.1:9004", "us/1/a=127.0.0.1:9010"},
			want: map[string]any{"eu/a": nil, "eu/b": "127.0.0.1:9008", "us/a": "127.0.0.1:9014"}, opened: 1, without: 1},
	} {
		o := Options{Dir: t.TempDir(), InPlace: c.inPlace}
		if c.given != nil {
			o.Settings = map[string][]string{globalSetting: c.given}
		}
		var last Result
		for _, nodes := range c.calls {
			last, o.Settings = must.Get(generate(o, nodes)), nil
		}
		for node, want := range c.want {
			if got := configOf(t, o.Dir, node)[globalSetting]; got != want {
				t.Errorf("%s: %s listens on %v, want %v", name, node, got, want)
			}
		}
		if len(last.Opened) != c.opened || len(last.WithoutGlobalEndpoint) != c.without {
			t.Errorf("%s: opened %q, but not %q", name, last.Opened, last.WithoutGlobalEndpoint)
		}
	}
}

func TestOnlyApplicationsUseTheGlobalEndpoint(t *testing.T) {
	dir := t.TempDir()
	must.Get(generate(Options{Dir: dir}, "eu/1/a=h"))
	must.Get(generate(Options{Dir: dir}, "us/1/a=i"))
	for profile, want := range map[string]string{"eu-app": "h:8000", "us-app": "i:8001", "us-admin": "i:8000"} {
		if script := snapshot(t, dir)["clients/"+profile+".env"]; !strings.Contains(script, "AWS_ENDPOINT_URL=https://"+want+"\n") {
			t.Errorf("%s does not lead to %s", profile, want)
		}
	}
}

func TestOnlyTheFirstNodesBootstrap(t *testing.T) {
	dir := t.TempDir()
	// The added node a is the model of the new region, because its name comes first.
	for _, nodes := range []string{"eu/1/c=h", "eu/2/a=i", "eu/3/b=j us/1/a=k"} {
		_, err := generate(Options{Dir: dir}, nodes)
		must.Succeed(t, err)
	}
	for node, want := range map[string]string{"eu/c": "null", "eu/a": "true", "eu/b": "true", "us/a": "null"} {
		expectSettings(t, configOf(t, dir, node), "no-bootstrap: "+want)
	}
}

func TestFirstNodeExpectsTheAddedOnes(t *testing.T) {
	dir := t.TempDir()
	_, err := generate(Options{Dir: dir}, "eu/1/a=h us/1/a=k")
	must.Succeed(t, err)
	path := filepath.Join(dir, "nodes/eu/a", configFile)
	must.Succeed(t, os.WriteFile(path, []byte(snapshot(t, dir)["nodes/eu/a/node.yaml"]+"# my comment\nmemory-mb: 4096\n"), privateFile))
	for _, node := range []string{"eu/2/b=i", "eu/3/c=j"} {
		result, err := generate(Options{Dir: dir}, node)
		if must.Succeed(t, err); !reflect.DeepEqual(result.Outdated, []string{path}) {
			t.Errorf("%s updates %q", node, result.Outdated)
		}
	}
	expectSettings(t, configOf(t, dir, "eu/a"), `{node-id: a, expect: 3, seeds: ["h:7001", "i:7001", "j:7001"], no-bootstrap: null, memory-mb: 4096}`)
	expectSettings(t, configOf(t, dir, "us/a"), "expect: 1")
	if config := snapshot(t, dir)["nodes/eu/a/node.yaml"]; !strings.Contains(config, "# my comment") || strings.Count(config, "# Settings") != 1 {
		t.Errorf("the comments have changed:\n%s", config)
	}
}

// A region that began in one zone survives the loss of all its first nodes.
func TestAllFirstNodesExpectTheAddedOnes(t *testing.T) {
	dir := t.TempDir()
	_, err := generate(Options{Dir: dir}, "eu/1/a=h eu/1/b=i eu/1/c=j")
	must.Succeed(t, err)
	const top, bottom = "# top\n\n# below the top\n", "\n# memory-mb: 4096\n"
	path := filepath.Join(dir, "nodes/eu/b", configFile)
	must.Succeed(t, os.WriteFile(path, []byte(top+snapshot(t, dir)["nodes/eu/b/node.yaml"]+bottom), privateFile))
	for _, node := range []string{"eu/2/d=k", "eu/3/e=l"} {
		result, err := generate(Options{Dir: dir}, node)
		if must.Succeed(t, err); len(result.Outdated) != 3 {
			t.Errorf("%s updates %q", node, result.Outdated)
		}
	}
	for _, node := range []string{"eu/a", "eu/b", "eu/c"} {
		expectSettings(t, configOf(t, dir, node), `{expect: 5, seeds: ["h:7001", "i:7001", "j:7001", "k:7001", "l:7001"], no-bootstrap: null}`)
	}
	if config := snapshot(t, dir)["nodes/eu/b/node.yaml"]; !strings.HasPrefix(config, top) || !strings.HasSuffix(config, bottom) {
		t.Errorf("the comments have changed:\n%s", config)
	}
}

func TestNewNodesGetTheOperatorsFiles(t *testing.T) {
	dir := newDeployment(t)
	before := snapshot(t, dir)
	copied := map[string]string{
		"environment": "AWS_ACCESS_KEY_ID=x", "api-key.pem": "a key",
		caFile: before["ca/ca.pem"] + snapshot(t, newDeployment(t))["ca/ca.pem"],
	}
	left := map[string]string{caKeyFile: before["ca/ca-key.pem"], "node.yaml~": "gossip-key: old", "eu-key.pem.bak": "a key"}
	for _, all := range []map[string]string{copied, left} {
		for name, content := range all {
			must.Succeed(t, os.WriteFile(filepath.Join(dir, "nodes/eu/a", name), []byte(content), privateFile))
		}
	}
	_, err := generate(Options{Dir: dir}, "eu/z1/d=10.1.0.14 us/z1/a=10.2.0.11")
	must.Succeed(t, err)
	for _, node := range []string{"eu/d", "us/a"} {
		got := snapshot(t, filepath.Join(dir, "nodes", node))
		for name, content := range copied {
			if got[name] != content {
				t.Errorf("%s of %s differs from that of the existing node", name, node)
			}
		}
		for name := range left {
			if got[name] != "" {
				t.Errorf("%s has %s", node, name)
			}
		}
	}
	if snapshot(t, dir)["nodes/us/a/eu-key.pem"] != "" {
		t.Error("the new region has the key of the existing one")
	}
}

func TestRegionWithoutItsFoldersIsNotCreatedAgain(t *testing.T) {
	dir := newDeployment(t)
	_, err := generate(Options{Dir: dir}, "us/z1/a=10.2.0.11")
	must.Succeed(t, err)
	must.Succeed(t, os.RemoveAll(filepath.Join(dir, "nodes/us")))
	must.Succeed(t, os.RemoveAll(filepath.Join(dir, "clients")))
	if _, err := generate(Options{Dir: dir}, "us/z1/b=10.2.0.12"); err == nil || !strings.Contains(err.Error(), "bring their folders back") {
		t.Errorf("a node of that region: %v", err)
	}
	_, err = generate(Options{Dir: dir}, "eu/z1/d=10.1.0.14")
	must.Succeed(t, err)
}

func TestInPlaceNodeNeedsNoCAKeyForAKnownHost(t *testing.T) {
	dir := t.TempDir()
	_, err := generate(Options{Dir: dir, InPlace: true}, "eu/1/a=127.0.0.1:9000")
	must.Succeed(t, err)
	must.Succeed(t, os.Remove(filepath.Join(dir, "ca/ca-key.pem")))
	_, err = generate(Options{Dir: dir}, "eu/2/b=127.0.0.1:9004")
	must.Succeed(t, err)
	expectSettings(t, configOf(t, dir, "eu/b"), `{ops-listen: "127.0.0.1:9007", data-dir: "`+dir+`/nodes/eu/b/data"}`)
}

func TestInvalidInputCreatesNothing(t *testing.T) {
	for _, c := range []struct {
		nodes, want string
		o           Options
	}{
		{nodes: "", want: "specify the nodes"},
		{nodes: "eu/a=h", want: "is not REGION/ZONE/NAME=HOST"},
		{nodes: "../z/a=h", want: "invalid region"},
		{nodes: "ca/z/a=h", want: "invalid region"},
		{nodes: "eu//a=h", want: "invalid zone"},
		{nodes: "eu/z/..=h", want: "invalid node name"},
		{nodes: "eu/z/a=0.0.0.0", want: "invalid host"},
		{nodes: "eu/z/a=10.1.0.256", want: "invalid host"},
		{nodes: "eu/z/a=h:65533", want: "the port must be"},
		{nodes: "eu/z/a=h eu/z/A=i", want: "already a node"},
		{nodes: "eu/z/a=h eu/z/b=H", want: "are both on h"},
		{nodes: "eu/z/a=fd00::1 eu/z/b=fd00:0::1", want: "are both on fd00::1"},
		{nodes: "eu/z/a=h:1 us/z/a=h:9", want: "need --in-place"},
		{"eu/z/a=h:1 eu/z/b=h:4", "would both use h:4", Options{InPlace: true}},
		{"eu/z/a=h:1 us/z/b=h:5", "would both use h:5", Options{InPlace: true}},
		{"eu/z/a=h", "invalid host", Options{Hosts: []string{"https://lb"}}},
		{"eu/z/a=h", "is generated", Options{Settings: map[string][]string{"ops-tls": {"false"}}}},
	} {
		parent := t.TempDir()
		c.o.Dir = filepath.Join(parent, "new", "deployment")
		if _, err := generate(c.o, c.nodes); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.nodes, err, c.want)
		}
		if left := snapshot(t, parent); len(left) != 1 {
			t.Errorf("%s left %v", c.nodes, left)
		}
	}
}

func TestFailureLeavesADeploymentUnchanged(t *testing.T) {
	touch := func(path string) func(string) error {
		return func(dir string) error { return os.WriteFile(filepath.Join(dir, path), []byte("mine"), privateFile) }
	}
	remove := func(path string) func(string) error {
		return func(dir string) error { return os.RemoveAll(filepath.Join(dir, path)) }
	}
	for want, prepare := range map[string]func(dir string) error{
		"us-app.env: file exists":    touch("clients/us-app.env"), // the last file to be written
		"us/a: file already exists":  func(dir string) error { _ = os.Mkdir(dir+"/nodes/us", privateFolder); return touch("nodes/us/a")(dir) },
		"another roundtable init":    touch(".init"),
		"has no settings":            touch("nodes/eu/b/node.yaml"),
		"bring the CA's key back":    remove("ca/ca-key.pem"),
		"bring the CA's folder back": remove("ca"),
		"new nodes need their keys":  remove("nodes"),
		"copy the secrets":           remove("nodes/eu/a/encryption-key"),
		"existing nodes would refuse": func(dir string) error {
			other := t.TempDir()
			_, err := certs.OpenCA(other, "roundtable")
			must.Succeed(t, err)
			must.Succeed(t, remove("ca")(dir))
			return os.Rename(other, filepath.Join(dir, "ca"))
		},
	} {
		dir := newDeployment(t)
		must.Succeed(t, prepare(dir))
		before := snapshot(t, dir)
		if _, err := generate(Options{Dir: dir}, "eu/z1/d=10.1.0.14 us/z1/a=10.2.0.11"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if !maps.Equal(snapshot(t, dir), before) {
			t.Errorf("%s: the folder has changed", want)
		}
	}
}
