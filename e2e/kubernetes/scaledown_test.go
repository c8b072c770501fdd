package kubernetes

import (
	"strings"
	"testing"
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
		{running: 4, configured: 4, values: "drainedTo: 3", annotated: true},
	} {
		text, err := renderer{installed: installed(c.running, c.configured)}.render(chart+"/ci/plain-values.yaml", valuesFile(t, c.values))
		if err != nil {
			t.Fatal(err)
		}
		var hook, annotated bool
		for _, o := range decode[object](t, text) {
			hook = hook || strings.Contains(o.Metadata.Annotations["helm.sh/hook"], "pre-upgrade")
			annotated = annotated || o.Metadata.Annotations["roundtable/drained-to"] == "3"
		}
		if hook != c.hook || annotated != c.annotated {
			t.Errorf("%+v: hook: %t, annotated: %t", c, hook, annotated)
		}
	}
	// A forgotten drainedTo would let the next scale-down pass.
	helmRefuses(t, "{replicas: 5, drainedTo: 3}", "set drainedTo=0")
}

func TestDrainCheckPassesNetworkPolicy(t *testing.T) {
	r := helmTemplate(t, "roundtable", "eu", "networkPolicy: {operators: [{podSelector: {matchLabels: {role: operator}}}]}")
	check := pod{"eu", map[string]string{"roundtable/drain-check": "roundtable"}}
	if !r.admits(t, "operations", check) || r.admits(t, "peer", check) || r.admits(t, "operations", pod{"eu", nil}) {
		t.Error("the drain check must reach the operations port only, and other pods must not")
	}
}

// refusesScaleDown tries every way to shrink a region of four nodes without a drain.
func refusesScaleDown(t *testing.T, y *typist) {
	t.Helper()
	const drain = "kubectl --namespace eu exec roundtable-0 -- /roundtable node drain "
	// This is how Argo CD applies a chart.
	apply := func(values string) string {
		return "helm get values roundtable -n eu --output yaml | helm template roundtable deploy/kubernetes/roundtable -n eu --values - --set " + values +
			" --show-only templates/statefulset.yaml | kubectl -n eu apply --server-side --force-conflicts --dry-run=server -f -"
	}
	before := y.pods()
	y.refused("kubectl -n eu scale statefulset/roundtable --replicas 3", drain+"POD")
	y.refused(apply("replicas=3"), drain+"POD")
	y.run(apply("replicas=3,drainedTo=3"))
	y.run("for n in 0 5; do kubectl -n eu scale statefulset/roundtable --replicas $n --dry-run=server; done")
	y.refused("helm rollback roundtable -n eu", drain+"POD")
	y.refused("upgrade --set replicas=3", drain+"roundtable-3")
	if now := y.pods(); now != before || y.run("kubectl -n eu get statefulset roundtable -o jsonpath={.spec.replicas}") != "4" {
		t.Errorf("a refused scale-down changed the pods from %s to %s, or the StatefulSet", before, now)
	}
}
