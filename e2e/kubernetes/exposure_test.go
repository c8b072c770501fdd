package kubernetes

import "testing"

func TestExposedPeerPortNeedsMTLS(t *testing.T) {
	for _, kind := range []string{"LoadBalancer", "NodePort"} {
		exposed := "peerSecurity: open\nregionsService: {type: " + kind + "}\n"
		helmRefuses(t, exposed+"tls: {nodes: ''}", "regionsService.allowPlaintext")
		helmRefuses(t, exposed+"tls: {nodes: '', clients: tls}", "regionsService.allowPlaintext")
		helmRefuses(t, exposed+"tls: {nodes: tls, mixed: true}", "regionsService.allowPlaintext")
		helmRefuses(t, exposed+"tls: {nodes: tls}\nenv: [{name: ROUNDTABLE_TLS_MIXED, value: 'true'}]", "regionsService.allowPlaintext")
		helmTemplate(t, "roundtable", "eu", exposed+"tls: {nodes: tls}")
		helmTemplate(t, "roundtable", "eu", "peerSecurity: open\ntls: {nodes: ''}\nregionsService: {type: "+kind+", allowPlaintext: true}")
		newNamespace(t).apply("regionsService: {type: " + kind + "}")
		newNamespace(t).refuses("peerSecurity: migrate-2\nregionsService: {type: "+kind+"}", "regionsService.allowPlaintext")
	}
	helmTemplate(t, "roundtable", "eu", "service: {type: LoadBalancer}")
}

// exposesPeerPort changes the Service of an installed release. upgrade is its Helm command, with mTLS.
func exposesPeerPort(t *testing.T, y *commandRunner, upgrade, namespace string) {
	t.Helper()
	expect := func(want string) {
		t.Helper()
		if got := y.run("kubectl -n " + namespace + " get service roundtable-regions -o jsonpath={.spec.type}"); got != want {
			t.Errorf("the peer port's Service is a %s, want %s", got, want)
		}
	}
	y.refused(upgrade+"--set regionsService.type=LoadBalancer,peerSecurity=open,tls.nodes=", "regionsService.allowPlaintext")
	y.refused(upgrade+"--set regionsService.type=NodePort,peerSecurity=open,tls.mixed=true", "regionsService.allowPlaintext")
	expect("ClusterIP")
	y.run(upgrade + "--set regionsService.type=LoadBalancer")
	expect("LoadBalancer")
	y.run(upgrade + "--set regionsService.type=NodePort,peerSecurity=open,tls.mixed=true,regionsService.allowPlaintext=true")
	expect("NodePort")
}
