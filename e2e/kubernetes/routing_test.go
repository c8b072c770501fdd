package kubernetes

import (
	"slices"
	"strings"
	"testing"
)

type servicePort struct {
	Name   string
	Port   int
	Target string `yaml:"targetPort"`
}

func TestRoutingEndpoint(t *testing.T) {
	r := helmTemplate(t, "roundtable", "eu", `
routing: {enabled: true, port: 81}
networkPolicy: {clients: [{podSelector: {matchLabels: {role: client}}}]}`)
	node := r.node(t)
	if !slices.Contains(node.Args, "--routing-listen=:8001") || !slices.Contains(node.Ports, containerPort{"routing", 8001}) {
		t.Errorf("the node does not serve the routing port: arguments %q, ports %v", node.Args, node.Ports)
	}
	want := []servicePort{{"api", 8000, "api"}, {"routing", 81, "routing"}}
	if got := spec[struct{ Ports []servicePort }](t, r, "Service").Ports; !slices.Equal(got, want) {
		t.Errorf("the client Service has the ports %v, want %v", got, want)
	}
	for role, want := range map[string]bool{"client": true, "other": false} {
		if got := r.admits(t, "routing", pod{"eu", map[string]string{"role": role}}); got != want {
			t.Errorf("the NetworkPolicy admits the role %s: %t, want %t", role, got, want)
		}
	}

	// With --reuse-values, a release of an earlier chart has no routing value.
	const linked = "remotes: {us: ['roundtable-regions.us:7000']}\n"
	for _, values := range []string{"settings: {takeover-after: 30s}", "settings: {takeover-after: 30s}\nrouting: null"} {
		args := helmTemplate(t, "roundtable", "eu", linked+values).node(t).Args
		if !slices.Contains(args, "--routing-listen=:8001") || !slices.Contains(args, "--takeover-after=30s") {
			t.Errorf("a linked region with %q has the arguments %q", values, args)
		}
	}
	for _, values := range []string{"{}", "routing: null", linked + "routing: {enabled: false}", linked + "service: {port: 8001}"} {
		if text, err := helmWith(t, values, "template", chart); err != nil || strings.Contains(text, "routing") {
			t.Errorf("%q must render without a global endpoint: %v\n%s", values, err, text)
		}
	}
	helmRefuses(t, "routing: {enabled: true, port: 8000}", "must differ from service.port")
	helmRefuses(t, "settings: {routing-listen: ':9000'}", "routing-listen")
}
