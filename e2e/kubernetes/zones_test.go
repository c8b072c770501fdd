package kubernetes

import (
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

func TestClusterWideObjects(t *testing.T) {
	const role, policy = "ClusterRole ClusterRoleBinding ", "ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding"
	for values, want := range map[string]string{
		"{}":                      role + policy,
		"failureDomain: host":     policy,
		"clusterResources: false": "",
		// With --reuse-values, a release of an earlier chart has none of these.
		"{clusterResources: null, drainedTo: null, regionsService: {allowPlaintext: null}}": role + policy,
	} {
		r := helmTemplate(t, "roundtable", "eu", values)
		var kinds []string
		for _, m := range r.manifests {
			if strings.HasPrefix(m.Kind, "Cluster") || strings.HasPrefix(m.Kind, "Validating") {
				kinds = append(kinds, m.Kind)
			}
		}
		if slices.Sort(kinds); strings.Join(kinds, " ") != want {
			t.Errorf("%s renders %q, want %q", values, kinds, want)
		}
		if args := strings.Join(r.node(t).Args, " "); strings.Contains(args, "kubernetes-node") {
			t.Errorf("%s: earlier images would refuse the arguments %s", values, args)
		}
	}
}

// zonesMatchNodes checks that each node has the zone of the Node that its pod runs on.
func zonesMatchNodes(t *testing.T, y *commandRunner, r *local.Region, namespace string) {
	t.Helper()
	s, err := r.Nodes[0].Status(signed(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range s.Nodes {
		pod := "kubectl -n " + namespace + " get pod " + string(n.ID)
		const label = ` -o jsonpath='{.metadata.labels.topology\.kubernetes\.io/zone}'`
		if y.run(pod+label) != "" {
			t.Fatal("this Kubernetes gives pods their zone, so the lookup is not tested")
		}
		if want := y.run("kubectl get node $(" + pod + " -o jsonpath={.spec.nodeName})" + label); n.Zone != want || want == "" {
			t.Errorf("node %s has the zone %q, and its Node %q", n.ID, n.Zone, want)
		}
	}
}

// A user with rights in one namespace only installs a region, which later gets its zones.
func TestNamespaceAdmin(t *testing.T) {
	needCluster(t)
	y := newTypist(t)
	r := place("eu-west-1", "tenant")
	y.run(`kubectl create namespace tenant
kubectl -n tenant create rolebinding tenant --clusterrole admin --user tenant
kubectl -n tenant create secret generic roundtable-keys --from-file credentials --from-literal gossip-key=0123456789abcdef
kubectl -n tenant create secret generic token --from-literal token=0123456789abcdef
roundtable cert --region eu-west-1
kubectl -n tenant create secret generic tls --from-file ca.crt=certs/ca.pem,tls.crt=certs/eu-west-1.pem,tls.key=certs/eu-west-1-key.pem`)
	const (
		asAdmin = "helm upgrade --install roundtable deploy/kubernetes/roundtable -n tenant --timeout 5m " +
			"--set region=eu-west-1,image.repository=registry.example.com/roundtable,image.tag=v1,credentials.secret=roundtable-keys,tls.nodes=tls,metricsTokenSecret=token "
		asTenant = asAdmin + "--kube-as-user tenant --set clusterResources=false "
	)
	logs := func(pod, text string) {
		t.Helper()
		y.run("until kubectl -n tenant logs " + pod + " 2>&1 | grep '" + text + "'; do sleep 1; done")
	}
	y.refused(asAdmin+"--kube-as-user tenant", "forbidden")

	y.run(asTenant)
	logs("roundtable-0", "^roundtable: read the zone.*403 Forbidden.*failureDomain to host")

	y.run(asTenant + "--set failureDomain=host\nkubectl -n tenant delete pods --all\nkubectl -n tenant rollout status statefulset/roundtable")
	awaitService(t, r)
	settled(t, r, 3)
	if err := sdk.CreateTable(t.Context(), plain(r), "orders"); err != nil {
		t.Fatal(err)
	}
	load := startLoad(t, r, "orders")

	// These volumes have never had a lookup, like those of an earlier release.
	y.run(asTenant + "--wait")
	logs("roundtable-0", "level=ERROR.*running without a zone")
	load.held("while nodes could not read their zones")

	// NetworkPolicies have no effect here, so only the rule itself can be checked.
	y.run(asAdmin + "--wait --set podAnnotations.restart=now --set 'networkPolicy.egress[0].ports[0].port=443'")
	settled(t, r, 3)
	zonesMatchNodes(t, y, r, "tenant")
	load.held("while nodes got their zones")
	load.stop()
	load.check("after nodes got their zones")
	if rules := y.run("kubectl -n tenant get networkpolicy roundtable -o jsonpath={.spec.egress}"); !strings.Contains(rules, `"port":6443,"protocol":"TCP"}],"to":[{"ipBlock":{"cidr":"10.89.0.1/32"`) {
		t.Errorf("the egress rules do not allow the API server: %s", rules)
	}

	exposesPeerPort(t, y, asAdmin, "tenant")
	y.run("helm uninstall roundtable -n tenant --wait")
	if left := y.run("kubectl get clusterroles,clusterrolebindings,validatingadmissionpolicies,validatingadmissionpolicybindings -o name"); strings.Contains(left, "tenant") {
		t.Errorf("cluster-wide objects outlive the release:\n%s", left)
	}
}
