package kubernetes

import (
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
)

// A region without mTLS and without a gossip key gets both while clients use it.
func TestMigration(t *testing.T) {
	needCluster(t)
	y := newTypist(t)
	r := place("eu-west-1", "open")
	const upgrade = "helm upgrade --install roundtable deploy/kubernetes/roundtable -n open --create-namespace --wait --timeout 5m " +
		"--set region=eu-west-1,image.repository=registry.example.com/roundtable,image.tag=v1 " +
		"--set credentials.profiles.test.accessKeyId=" + accessKey + ",credentials.profiles.test.secretAccessKey=" + secretKey + " "
	y.run(upgrade + "--set peerSecurity=open")
	awaitService(t, r)
	if s, err := r.Nodes[0].Status(signed(t.Context())); err != nil || !slices.Contains(s.Plain, "gossip") {
		t.Fatalf("the ports without TLS are %q: %v", s.Plain, err)
	}
	if err := sdk.CreateTable(t.Context(), plain(r), "orders"); err != nil {
		t.Fatal(err)
	}
	load := startLoad(t, r, "orders")
	y.refused(upgrade, "set peerSecurity=open")
	y.refused(upgrade+"--set peerSecurity=migrate-2", "peerSecurity=migrate-1")
	for _, step := range []string{"migrate-1", "migrate-2", "required"} {
		y.run(upgrade + "--set peerSecurity=" + step)
		load.held("during the step " + step)
	}
	settled(t, r, 3)
	load.stop()
	load.check("after the migration")
	y.run("helm uninstall roundtable -n open --wait")
}

// generated returns the identities of the first region's generated Secrets.
func (y *commandRunner) generated() string {
	return y.run("kubectl -n eu get secret roundtable-{peer-ca,peer-tls,gossip,metrics} -o jsonpath='{.items[*].metadata.resourceVersion}'")
}
