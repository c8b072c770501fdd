package kubernetes

import (
	"slices"
	"strings"
	"testing"
)

type labelSelector struct {
	MatchLabels      map[string]string                `yaml:"matchLabels"`
	MatchExpressions []struct{ Key, Operator string } `yaml:"matchExpressions"`
}

func (s labelSelector) matches(t *testing.T, labels map[string]string) bool {
	for key, value := range s.MatchLabels {
		if labels[key] != value {
			return false
		}
	}
	for _, e := range s.MatchExpressions {
		if e.Operator != "DoesNotExist" {
			t.Fatalf("the test cannot evaluate the operator %s", e.Operator)
		}
		if _, ok := labels[e.Key]; ok {
			return false
		}
	}
	return true
}

type policyPort struct{ Port string }

type networkPolicy struct {
	Ingress []struct {
		Ports []policyPort
		From  []struct {
			Namespaces *labelSelector `yaml:"namespaceSelector"`
			Pods       labelSelector  `yaml:"podSelector"`
			IPBlock    any            `yaml:"ipBlock"`
		}
	}
}

type pod struct {
	namespace string
	labels    map[string]string
}

func (r release) pod(t *testing.T) pod {
	return pod{r.namespace, spec[statefulSet](t, r, "StatefulSet").Template.Metadata.Labels}
}

// admits evaluates the release's NetworkPolicy for a connection from a pod.
func (r release) admits(t *testing.T, port string, p pod) bool {
	for _, rule := range spec[networkPolicy](t, r, "NetworkPolicy").Ingress {
		if len(rule.Ports) > 0 && !slices.Contains(rule.Ports, policyPort{port}) {
			continue
		}
		if len(rule.From) == 0 {
			return true
		}
		for _, from := range rule.From {
			inNamespace := p.namespace == r.namespace
			if from.Namespaces != nil {
				inNamespace = from.Namespaces.matches(t, map[string]string{"kubernetes.io/metadata.name": p.namespace})
			}
			if from.IPBlock == nil && inNamespace && from.Pods.matches(t, p.labels) {
				return true
			}
		}
	}
	return false
}

func TestPeerPort(t *testing.T) {
	oldLabels := map[string]string{"app.kubernetes.io/name": "roundtable", "app.kubernetes.io/instance": "roundtable"}
	us := helmTemplate(t, "roundtable", "us", "").pod(t)
	pods := map[string]pod{
		"us":            us,
		"us-old":        {"us", oldLabels},
		"us-name":       helmTemplate(t, "a", "us", "nameOverride: db").pod(t),
		"us-fullname":   helmTemplate(t, "b", "us", "fullnameOverride: shop").pod(t),
		"us-unrelated":  {"us", nil},
		"neighbour":     helmTemplate(t, "c", "eu", "").pod(t),
		"elsewhere":     {"other", us.labels},
		"elsewhere-old": {"other", oldLabels},
	}
	remote := func(host string) string { return "remotes: {us-east-1: ['" + host + ":7000']}\n" }
	const oldDefault = "networkPolicy: {regions: [{namespaceSelector: {}, podSelector: {matchLabels: {app.kubernetes.io/name: roundtable}}}]}"
	for _, c := range []struct{ values, admitted string }{
		{"", ""},
		{"networkPolicy: {regions: []}", ""},
		{oldDefault, ""},
		{remote("roundtable-regions.us"), "us us-old"},
		{remote("roundtable-regions.us") + oldDefault, "us us-old"},
		{remote("roundtable-0.roundtable-nodes.us.svc"), "us us-old"},
		{remote("a-db-regions.us") + "nameOverride: db", "us-name us-old"},
		{remote("shop-regions.us.svc.cluster.local") + "fullnameOverride: mine", "us-fullname us-old"},
		{remote("c-roundtable-regions"), "neighbour"},
		{"remotes: {a: ['a-db-regions.us:7000'], b: ['c-roundtable-regions.eu:7000']}", "us-name us-old neighbour"},
		{remote("10.2.0.11") + "networkPolicy: {regions: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: other}}}]}", "elsewhere elsewhere-old"},
	} {
		eu := helmTemplate(t, "roundtable", "eu", c.values)
		if own := eu.pod(t); !eu.admits(t, "peer", own) || !eu.admits(t, "gossip", own) {
			t.Errorf("%q: the release's own pods are blocked", c.values)
		}
		for name, p := range pods {
			if got, want := eu.admits(t, "peer", p), slices.Contains(strings.Fields(c.admitted), name); got != want {
				t.Errorf("%q: pod %s admitted: %v, want %v", c.values, name, got, want)
			}
			if eu.admits(t, "gossip", p) {
				t.Errorf("%q: pod %s is admitted to gossip", c.values, name)
			}
		}
	}
}

func TestBlockedReplicationIsRefused(t *testing.T) {
	for _, values := range []string{
		"remotes: {us: ['roundtable-regions.us:7000', '10.2.0.11:7000']}",
		"remotes: {us: ['roundtable-regions.example.com:7000']}",
		"remotes: {us: ['roundtable-regions.us.svc.clusterset.local:7000']}",
		"remotes: {us: ['roundtable-regions.us:7000']}\nnetworkPolicy: {regions: []}",
	} {
		helmRefuses(t, values, "networkPolicy.regions")
	}
	helmTemplate(t, "roundtable", "eu", "remotes: {us: ['10.2.0.11:7000']}\nnetworkPolicy: {enabled: false}")
}
