package kubernetes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
)

// The hook depends on what lookup finds, which helm template cannot be given.
func TestDrainCheckHook(t *testing.T) {
	for _, c := range []struct {
		running, configured int
		values              string
		hook, annotated     bool
	}{
		{running: 3, configured: 3, values: "replicas: 3"},
		{running: 3, configured: 3, values: "replicas: 4"},
		{running: 4, configured: 4, values: "replicas: 3", hook: true, annotated: true},
		{running: 4, configured: 3, values: "replicas: 3", hook: true, annotated: true},
		{running: 0, configured: 4, values: "replicas: 3", hook: true, annotated: true},
		{running: 0, configured: 3, values: "replicas: 3"},
		{running: 4, configured: 4, values: "clusterResources: false", hook: true, annotated: true},
		{running: 4, configured: 4, values: "drainedTo: 3", hook: true, annotated: true},
	} {
		text, err := renderer{installed: installed(c.running, c.configured)}.render(chart+"/ci/plain-values.yaml", valuesFile(t, c.values))
		if err != nil {
			t.Fatal(err)
		}
		var hook, annotated bool
		for _, o := range decode[object](t, text) {
			hook = hook || o.Kind == "Pod" && strings.Contains(o.Metadata.Annotations["helm.sh/hook"], "pre-upgrade")
			annotated = annotated || o.Metadata.Annotations["roundtable/drained-to"] == "3"
		}
		if hook != c.hook || annotated != c.annotated {
			t.Errorf("%+v: hook: %t, annotated: %t", c, hook, annotated)
		}
	}
	// A forgotten drainedTo would let the next scale-down pass.
	helmRefuses(t, "{replicas: 5, drainedTo: 3}", "set drainedTo=0")
}

type drainCheckPod struct {
	Metadata struct {
		Name                string
		Labels, Annotations map[string]string
	}
	Spec podSpec
}

// drainCheck returns the hook's pod, or the zero value if there is none.
func (r renderer) drainCheck(t *testing.T, values string) drainCheckPod {
	t.Helper()
	text, err := r.render(chart+"/ci/plain-values.yaml", valuesFile(t, values))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range decode[drainCheckPod](t, text) {
		if p.Metadata.Labels["roundtable/drain-check"] != "" {
			return p
		}
	}
	return drainCheckPod{}
}

func TestDrainedToHooks(t *testing.T) {
	const both = "pre-upgrade,pre-rollback"
	for name, c := range map[string]struct {
		installed    map[string]map[string]any
		values, want string
	}{
		"scale-down":           {installed(4, 4), "drainedTo: 3", both},
		"scaled up by kubectl": {installed(4, 3), "drainedTo: 3", both},
		"same size":            {installed(3, 3), "drainedTo: 3", "pre-rollback"},
		"stopped":              {installed(0, 4), "drainedTo: 3", "pre-rollback"},
		"template":             {nil, "drainedTo: 3", both},
		"template, unset":      {nil, "drainedTo: 0", ""},
		"reused values":        {installed(4, 4), "{drainedTo: 3, verifyDrainedTo: null}", both},
		"off":                  {installed(4, 4), "{drainedTo: 3, verifyDrainedTo: false}", ""},
		"off, unset":           {installed(4, 4), "verifyDrainedTo: false", both},
	} {
		p := renderer{installed: c.installed}.drainCheck(t, c.values)
		if got := p.Metadata.Annotations["helm.sh/hook"]; got != c.want {
			t.Errorf("%s: the hooks are %q, want %q", name, got, c.want)
		}
	}
}

func TestDrainedToPod(t *testing.T) {
	p := renderer{}.drainCheck(t, "{drainedTo: 3, podLabels: {team: a}, podAnnotations: {owner: b}}")
	if p.Metadata.Labels["team"] != "a" || p.Metadata.Annotations["owner"] != "b" {
		t.Errorf("podLabels or podAnnotations are missing: %+v", p.Metadata)
	}
	if args := strings.Join(p.Spec.Containers[0].Args, " "); args != "node check-scale-down" {
		t.Errorf("earlier images would refuse the arguments %s", args)
	}
	p = renderer{installed: installed(4, 4)}.drainCheck(t, "drainedTo: 0")
	if args := strings.Join(p.Spec.Containers[0].Args, " "); !strings.Contains(args, " --") {
		t.Errorf("without drainedTo, an image that lacks the check would pass with the arguments %s", args)
	}
}

// The rendered hook asks a real node over TLS.
func TestRenderedDrainCheck(t *testing.T) {
	const values = "tls: {clients: clients}\nsettings: {ops-tls: true}\n"
	node := helmTemplate(t, "roundtable", "eu", values).node(t)
	p := startPod(t, node, "--node-id=roundtable-3")
	p.run(t, node, "health", "--wait=1m", "--endpoint=https://"+p.ops)
	// The hook's pod does not have the node's volume.
	if err := os.Remove(filepath.Join(p.root, "data", opsguard.KeyFileName)); err != nil {
		t.Fatal(err)
	}
	const down = "--timeout=0 --endpoint=https://127.0.0.1:0"
	for _, c := range []struct {
		values, flags, want string
		passes              bool
	}{
		{values: "replicas: 3", want: "node drain roundtable-3"},
		{values: "drainedTo: 3", want: "node drain roundtable-3"},
		{values: "replicas: 4\ndrainedTo: 4", want: "all data is on", passes: true},
		{values: "replicas: 4\ndrainedTo: 4", flags: "--timeout=0 --credentials=" + p.root + "/missing", want: "accepts no key"},
		{values: "replicas: 3", flags: down, want: "cannot tell"},
		{values: "drainedTo: 3", flags: down, want: "without verification", passes: true},
		{values: "drainedTo: 3", flags: "--timeout=0 --ca-file=" + p.root + "/missing", want: "without verification", passes: true},
	} {
		hook := renderer{installed: installed(5, 5)}.drainCheck(t, values+c.values).Spec.Containers[0]
		cmd := p.command(t, hook, hook.Args...)
		cmd.Args = append(cmd.Args, "--endpoint=https://"+p.ops, "--tls-server-name=roundtable.eu")
		cmd.Args = append(cmd.Args, strings.Fields(c.flags)...)
		if out, err := cmd.CombinedOutput(); (err == nil) != c.passes || !strings.Contains(string(out), c.want) {
			t.Errorf("%+v: %v\n%s", c, err, out)
		}
	}
}

// Argo CD runs the hook before the region and its Secrets exist. kubectl applies it over earlier ones.
func TestDrainedToBeforeInstall(t *testing.T) {
	needCluster(t)
	y := newTypist(t)
	y.run(`kubectl create namespace first
kubectl -n first wait --for=create serviceaccount/default
for values in replicas=4,drainedTo=4 replicas=3,drainedTo=3,tls.clients=later,settings.ops-tls=true; do
  helm template roundtable deploy/kubernetes/roundtable -n first --show-only templates/scaledown.yaml --set $values \
    --set region=eu-west-1,image.repository=registry.example.com/roundtable,image.tag=v1,credentials.secret=later \
    --set tls.nodes=later,metricsTokenSecret=later |
    kubectl -n first apply -l roundtable/drain-check -f -
done
kubectl -n first wait pods --all --for=jsonpath={.status.phase}=Succeeded --timeout=3m`)
	if logs := y.run("kubectl -n first logs -l roundtable/drain-check"); strings.Count(logs, "without verification") != 2 {
		t.Errorf("want a warning from each of two pods:\n%s", logs)
	}
}

func TestDrainCheckPassesNetworkPolicy(t *testing.T) {
	r := helmTemplate(t, "roundtable", "eu", "networkPolicy: {operators: [{podSelector: {matchLabels: {role: operator}}}]}")
	check := pod{"eu", map[string]string{"roundtable/drain-check": "roundtable"}}
	if !r.admits(t, "operations", check) || r.admits(t, "peer", check) || r.admits(t, "operations", pod{"eu", nil}) {
		t.Error("the drain check must reach the operations port only, and other pods must not")
	}
}

// revision is the latest revision of the first region's release.
func (y *commandRunner) revision() string {
	return y.run("helm status roundtable -n eu | sed -n 's/^REVISION: //p'")
}

// revisionWithDrainedTo adds a revision with drainedTo to the release's history, and returns its number.
func revisionWithDrainedTo(y *commandRunner) string {
	y.t.Helper()
	y.run("upgrade --set drainedTo=3")
	revision := y.revision()
	y.run("upgrade --set drainedTo=0")
	return revision
}

// acceptsDrainedTo adds a fourth node, and removes it with a drainedTo that is true.
func acceptsDrainedTo(t *testing.T, y *commandRunner, r *local.Region) {
	t.Helper()
	const node = "kubectl -n eu exec roundtable-0 -- /roundtable node "
	y.follow("Add nodes")
	settled(t, r, 4)
	y.run(node + "drain roundtable-3")
	if out := y.run("upgrade --set replicas=3,drainedTo=3"); !strings.Contains(out, "all data is on") {
		t.Errorf("drainedTo was not verified:\n%s", out)
	}
	// The value stays true while the node is a member without a pod.
	y.run("kubectl -n eu wait --for=delete pod/roundtable-3 --timeout=2m")
	if log := preSync(y, "drainedTo=3", "Succeeded"); !strings.Contains(log, "all data is on") {
		t.Errorf("drainedTo was not verified:\n%s", log)
	}
	y.run(node + "remove roundtable-3\nkubectl -n eu delete pvc data-roundtable-3\nupgrade --set drainedTo=0")
	settled(t, r, 3)
}

// ownSecrets names the generated Secrets, which helm template cannot find by itself.
const ownSecrets = "tls.nodes=roundtable-peer-tls,metricsTokenSecret=roundtable-metrics,"

// preSync runs the hook of helm template alone, as Argo CD does. It awaits a phase and returns the log.
func preSync(y *commandRunner, values, phase string) string {
	y.t.Helper()
	return y.run(`pod=$(helm get values roundtable -n eu --output yaml |
  helm template roundtable deploy/kubernetes/roundtable -n eu --values - --set ` + ownSecrets + values + ` |
  kubectl -n eu apply -l roundtable/drain-check -o name -f -)
kubectl -n eu wait $pod --timeout=2m --for=jsonpath={.status.phase}=` + phase + `
kubectl -n eu logs $pod
kubectl -n eu delete $pod`)
}

// refusesScaleDown tries every way to shrink a region of four nodes without a drain.
func refusesScaleDown(t *testing.T, y *commandRunner, staleRevision string) {
	t.Helper()
	const drain = "kubectl --namespace eu exec roundtable-0 -- /roundtable node drain "
	// This is how Argo CD applies a chart.
	apply := func(values string) string {
		return "helm get values roundtable -n eu --output yaml | helm template roundtable deploy/kubernetes/roundtable -n eu --values - --set " + ownSecrets + values +
			" --show-only templates/statefulset.yaml | kubectl -n eu apply --server-side --force-conflicts --dry-run=server -f -"
	}
	before, running := y.pods(), y.revision()
	y.refused("kubectl -n eu scale statefulset/roundtable --replicas 3", drain+"POD")
	y.refused(apply("replicas=3"), drain+"POD")
	y.run(apply("replicas=3,drainedTo=3"))
	y.run("for n in 0 5; do kubectl -n eu scale statefulset/roundtable --replicas $n --dry-run=server; done")
	y.refused("helm rollback roundtable -n eu", drain+"POD")
	y.refused("upgrade --set replicas=3", drain+"roundtable-3")
	y.refused("upgrade --set replicas=3,drainedTo=3", drain+"roundtable-3")
	y.refused("helm rollback roundtable -n eu "+staleRevision, drain+"roundtable-3")
	if log := preSync(y, "replicas=3,drainedTo=3", "Failed"); !strings.Contains(log, drain+"roundtable-3") {
		t.Errorf("the hook does not name the node:\n%s", log)
	}
	if now := y.pods(); now != before || y.run("kubectl -n eu get statefulset roundtable -o jsonpath={.spec.replicas}") != "4" {
		t.Errorf("a refused scale-down changed the pods from %s to %s, or the StatefulSet", before, now)
	}
	// Helm leaves a rollback pending if its hook fails. This is the manual's remedy.
	y.run("helm rollback roundtable -n eu " + running)
	if now := y.pods(); now != before {
		t.Errorf("the rollback to the running revision changed the pods from %s to %s", before, now)
	}
}
