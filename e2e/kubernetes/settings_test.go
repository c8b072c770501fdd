package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

func TestRefusedSettings(t *testing.T) {
	for setting, want := range map[string]string{
		"data-dir: /tmp":                "data-dir",
		"ops-listen: ':9090'":           "ops-listen",
		"any-credentials: true":         "any-credentials",
		"insecure-peers: true":          "insecure-peers",
		"audit-log: ''":                 "audit-log is empty",
		"identity-store: ''":            "identity-store is empty",
		"trial: /data/trial":            "trial",
		"max-skew: 1.2.3s":              "max-skew",
		"ops-tls: true":                 "tls.clients",
		"audit-log: /var/log/audit.log": "only /data is writable",
		"audit-log: /data/log":          "/data/NAME.log",
	} {
		helmRefuses(t, "settings: {"+setting+"}", want)
	}
}

// The node's flags agree with the probes, whatever the default of its image is.
func TestOperationsPortFollowsClients(t *testing.T) {
	for values, want := range map[string]string{
		"settings: {audit-log: none}":                     "HTTP",
		"tls: {clients: c}":                               "HTTPS --ops-tls=true",
		"{tls: {clients: c}, settings: {ops-tls: true}}":  "HTTPS --ops-tls=true",
		"{tls: {clients: c}, settings: {ops-tls: false}}": "HTTP --ops-tls=false",
	} {
		node := helmTemplate(t, "roundtable", "eu", values).node(t)
		flags := slices.DeleteFunc(node.Args, func(arg string) bool { return !strings.HasPrefix(arg, "--ops-tls") })
		if got := strings.Join(append([]string{node.Liveness.Get.Scheme}, flags...), " "); got != want {
			t.Errorf("%s: got %s, want %s", values, got, want)
		}
	}
}

func TestSecretsArePrivateUnlessThePodHasNoGroup(t *testing.T) {
	for values, want := range map[string]bool{"{}": false, "podSecurityContext: {fsGroup: null}": true} {
		env := helmTemplate(t, "roundtable", "eu", values).node(t).Env
		if got := slices.ContainsFunc(env, func(v variable) bool { return v.Name == "ROUNDTABLE_INSECURE_SECRET_FILES" }); got != want {
			t.Errorf("%s: the node accepts files that every user can read: %v", values, got)
		}
	}
}

func TestSettingsAsFlags(t *testing.T) {
	node := helmTemplate(t, "roundtable", "eu", `settings: {partitions: 1000000, compare-every: 0, ops-tls: false, audit-log: "-", cluster: 'a: "b'}`).node(t)
	for _, want := range []string{"--partitions=1000000", "--compare-every=0", "--ops-tls=false", "--audit-log=-", `--cluster=a: "b`} {
		if !slices.Contains(node.Args, want) {
			t.Errorf("%s is missing from %q", want, node.Args)
		}
	}
	if got := node.Liveness.Get.Scheme; got != "HTTP" {
		t.Errorf("without ops-tls the probe uses %s", got)
	}
	// serve has no list flag that the chart does not manage, so the schema allows none.
	text, err := helmWith(t, "settings: {list: [a, b]}", "template", chart, "--skip-schema-validation")
	if err != nil || !regexp.MustCompile(`- "--list=a"\s+- "--list=b"`).MatchString(text) {
		t.Errorf("a list does not repeat its flag: %v\n%s", err, text)
	}
}

func TestStartupProbeOutlastsAVerification(t *testing.T) {
	const storeBytes, passes, bytesPerSecond = 4e12, 2, 125e6
	p := helmTemplate(t, "roundtable", "eu", "").node(t).Startup
	if seconds := p.Period * p.Failures; seconds < passes*storeBytes/bytesPerSecond {
		t.Errorf("a starting node is killed after %d s", seconds)
	}
}

// A node that restarts within its container answers nothing for 15 seconds.
func TestLivenessProbeOutlastsASlowStart(t *testing.T) {
	p := helmTemplate(t, "roundtable", "eu", "").node(t).Liveness
	if seconds := p.Period * (p.Failures - 1); seconds < 2*15 || p.Get.Path != "/healthz" {
		t.Errorf("a node is killed after failing %s for %d s", p.Get.Path, seconds)
	}
}

func TestStrongReadiness(t *testing.T) {
	for value, want := range map[string]string{"null": "startup", "startup": "startup", "require": "require", "ignore": "ignore"} {
		got := helmTemplate(t, "roundtable", "eu", "strongReadiness: "+value).node(t).Readiness.Get.Path
		if got != "/readyz?strong="+want+"&check=kubernetes" {
			t.Errorf("strongReadiness %s probes %s", value, got)
		}
	}
	helmRefuses(t, "strongReadiness: always", "strongReadiness")
}

// localPod runs the containers of a release as processes, with a directory as their file system.
type localPod struct{ root, api, ops string }

func (p localPod) command(t *testing.T, c container, args ...string) *exec.Cmd {
	relocate := strings.NewReplacer("=/", "="+p.root+"/", "roundtable-0.roundtable-nodes:8080", p.ops, "roundtable-nodes:7001", "")
	cmd := exec.CommandContext(t.Context(), os.Getenv("ROUNDTABLE_BINARY"))
	for _, arg := range args {
		cmd.Args = append(cmd.Args, relocate.Replace(arg))
	}
	cmd.Env = []string{"AWS_EC2_METADATA_DISABLED=true"}
	for _, e := range c.Env {
		if e.Value != "" {
			cmd.Env = append(cmd.Env, relocate.Replace(e.Name+"="+e.Value))
		}
	}
	return cmd
}

func (p localPod) run(t *testing.T, c container, args ...string) {
	t.Helper()
	if out, err := p.command(t, c, args...).CombinedOutput(); err != nil {
		t.Fatalf("%q: %v\n%s", args, err, out)
	}
}

func (p localPod) read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(p.root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const metricsToken = "token-for-prometheus"

// startPod starts a one-node region on loopback. Its certificate names only the service.
func startPod(t *testing.T, node container, flags ...string) localPod {
	t.Helper()
	at, err := local.Addresses(4)
	if err != nil {
		t.Fatal(err)
	}
	p := localPod{root: t.TempDir(), api: at[0], ops: at[1]}
	cert := []string{"cert", "--dir=/certs", "--region=eu-west-1", "--host=roundtable.eu"}
	if i := slices.IndexFunc(node.Args, func(arg string) bool { return strings.HasPrefix(arg, "--cluster=") }); i >= 0 {
		cert = append(cert, node.Args[i])
	}
	p.run(t, container{}, cert...)
	for name, text := range map[string]string{
		"clients/tls.crt": p.read(t, "certs/eu-west-1.pem"),
		"clients/tls.key": p.read(t, "certs/eu-west-1-key.pem"),
		"nodes/ca.crt":    p.read(t, "certs/ca.pem"),
		"nodes/tls.crt":   p.read(t, "certs/eu-west-1.pem"),
		"nodes/tls.key":   p.read(t, "certs/eu-west-1-key.pem"),
		"metrics-token":   metricsToken,
		"credentials":     "[default]\naws_access_key_id = " + accessKey + "\naws_secret_access_key = " + secretKey + "\n",
		"encryption-key":  strings.Repeat("0123456789abcdef", 4),
	} {
		writeFile(t, filepath.Join(p.root, "etc/roundtable", name), text)
	}
	if err := os.Mkdir(filepath.Join(p.root, "data"), 0o700); err != nil {
		t.Fatal(err)
	}
	cmd := p.command(t, node, append(node.Args, "--node-id=roundtable-0", "--expect=1", "--gossip-key=0123456789abcdef",
		"--api-listen="+p.api, "--ops-listen="+p.ops, "--peer-listen="+at[2], "--gossip-listen="+at[3])...)
	cmd.Args = append(cmd.Args, flags...)
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // The test's context kills it.
	return p
}

type serviceMonitor struct {
	Endpoints []struct {
		Scheme        string
		Authorization struct{ Credentials struct{ Name, Key string } }
		TLS           struct {
			ServerName string `yaml:"serverName"`
			CA         struct{ Secret struct{ Name, Key string } }
		} `yaml:"tlsConfig"`
	}
}

func expectStatus(t *testing.T, config *tls.Config, method, url, token string, want int) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if method == http.MethodPost {
		req.Header.Set("X-Amz-Target", "DynamoDB_20120810.ListTables")
		req.Header.Set("Content-Type", "application/x-amz-json-1.0")
	}
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != want {
		t.Errorf("%s: %s, want %d", url, resp.Status, want)
	}
}

// A node starts with the rendered flags, and every caller that the chart configures reaches it.
func TestRenderedNode(t *testing.T) {
	const values = `
tls: {clients: clients}
storage: {encryptionSecret: disks}
serviceMonitor: {enabled: true}
settings: {ops-tls: true, audit-log: /data/audit.log, cluster: shop, compare-every: 0, idle-timeout: 1.5h,
  log-format: json, log-level: warn, hold-version: true, max-skew: 250ms, partitions: 2, pprof: true, replace-after: 1h30m}`
	r := helmTemplate(t, "roundtable", "eu", values)
	node := r.node(t)
	p := startPod(t, node)

	hook := spec[podSpec](t, r, "Pod").Containers[0]
	p.run(t, hook, hook.Args...)
	if p.command(t, hook, append(hook.Args, "--wait=0", "--tls-server-name=other.eu")...).Run() == nil {
		t.Error("the test hook accepts a certificate for another name")
	}

	kubelet := &tls.Config{InsecureSkipVerify: true}
	for _, probe := range []probe{node.Startup, node.Liveness, node.Readiness} {
		expectStatus(t, kubelet, http.MethodGet, probe.Get.Scheme+"://"+p.ops+probe.Get.Path, "", http.StatusOK)
	}

	scrape := spec[serviceMonitor](t, r, "ServiceMonitor").Endpoints[0]
	verified := &tls.Config{ServerName: scrape.TLS.ServerName, RootCAs: x509.NewCertPool()}
	verified.RootCAs.AppendCertsFromPEM([]byte(p.read(t, filepath.Join("etc/roundtable", scrape.TLS.CA.Secret.Name, scrape.TLS.CA.Secret.Key))))
	expectStatus(t, verified, http.MethodGet, scrape.Scheme+"://"+p.ops+"/metrics", metricsToken, http.StatusOK)
	expectStatus(t, verified, http.MethodGet, scrape.Scheme+"://"+p.ops+"/metrics", "", http.StatusForbidden)
	if from := scrape.Authorization.Credentials; from.Name != "roundtable-token" || from.Key != "token" {
		t.Errorf("Prometheus takes the token from %+v", from)
	}

	expectStatus(t, verified, http.MethodPost, "https://"+p.api, "", http.StatusBadRequest)
	for deadline := time.Now().Add(time.Minute); !strings.Contains(p.read(t, "data/audit.log"), "ListTables"); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the unsigned request is not in the audit log")
		}
	}

	// The commands for kubectl exec run in the node's environment.
	p.run(t, node, "status", "--endpoint=https://"+p.ops)
	out, err := p.command(t, node, "node", "keep", "roundtable-0", "--endpoint=https://"+p.ops).CombinedOutput()
	if !strings.Contains(string(out), "is not about to leave") {
		t.Errorf("node keep did not reach its handler: %v\n%s", err, out)
	}
}

func TestDestinations(t *testing.T) {
	text, err := helmWith(t, `{destinations: {secret: passwords}, settings: {warehouse: [a=postgres://db/a], warehouse-password-file: [a=/etc/destinations/a]}}`, "template", chart)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	for _, want := range []string{
		"--warehouse=a=postgres://db/a", "--warehouse-password-file=a=/etc/destinations/a", "mountPath: /etc/destinations", `secretName: "passwords"`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the chart does not render %s", want)
		}
	}
}
