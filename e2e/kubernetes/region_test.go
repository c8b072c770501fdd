// Package kubernetes tests the chart in deploy/kubernetes against docs/operate/kubernetes.md. The rendered manifests are
// checked in every environment. On a real cluster, which `make kubernetes-test` starts, the document's commands are
// run verbatim while clients read and write.
package kubernetes

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// What clients sign with, those of package sdk included.
const accessKey, secretKey = "anybody", "anything"

// signed makes requests to the operations port use that key.
func signed(ctx context.Context) context.Context {
	ctx = operations.WithTrust(ctx, operations.Trust{ServerName: "roundtable.eu"}) // only that region gets HTTPS
	return operations.WithCredentials(ctx, credentials.NewStaticCredentialsProvider(accessKey, secretKey, ""))
}

// place is a release of the chart as clients reach it.
func place(region, namespace string) *local.Region {
	return &local.Region{Name: region, Nodes: []*local.Node{{
		Region: region, API: "roundtable." + namespace + ".svc.cluster.local:8000",
		Operations: "roundtable-0.roundtable-nodes." + namespace + ".svc.cluster.local:8080",
	}}}
}

func needCluster(t *testing.T) {
	t.Helper()
	if os.Getenv("ROUNDTABLE_KUBERNETES") == "" {
		t.Skip("it needs a cluster: make kubernetes-test starts one and runs this")
	}
}

func TestCluster(t *testing.T) {
	needCluster(t)
	y := newTypist(t)
	eu, us := place("eu-west-1", "eu"), place("us-east-1", "us")

	y.s3 = startS3(t)
	y.follow("Install a region")
	awaitService(t, eu)
	y.run("helm test roundtable --namespace eu")
	for _, table := range []string{"orders", "parts", "users", "carts"} {
		if err := sdk.CreateTable(t.Context(), plain(eu), table); err != nil {
			t.Fatal(err)
		}
	}
	settled(t, eu, 3)
	zonesMatchNodes(t, y, eu, "eu")
	generated := y.generated()

	load := startLoad(t, eu, "orders")
	enablePITR(t, eu, "orders")
	y.follow("Set up backups")
	load.held("while a backup was checked")

	first := y.pods()
	const upgradeCommand = "kubectl -n eu exec roundtable-0 -- /roundtable upgrade "
	y.run(upgradeCommand + "hold")
	y.follow("Upgrade a region")
	if status := y.run(upgradeCommand + "status"); !strings.Contains(status, ", held.") {
		t.Errorf("the hold did not survive the rollout:\n%s", status)
	}
	y.run(upgradeCommand + "finalize")
	load.held("while it was upgraded")
	y.upgraded()

	upgraded := y.pods()
	if upgraded == first {
		t.Error("the upgrade has replaced no pod")
	}
	stale := revisionWithDrainedTo(y)
	y.follow("Add nodes")
	settled(t, eu, 4)
	load.held("while a node was added")
	if now := y.pods(); !strings.HasPrefix(now, upgraded) {
		t.Errorf("a new node had others restarted: %s were there, and now %s", upgraded, now)
	}

	refusesScaleDown(t, y, stale)
	y.follow("Remove nodes")
	settled(t, eu, 3)
	load.held("while a node was taken away")

	acceptsDrainedTo(t, y, eu)
	load.held("while a node was taken away with drainedTo")

	volume := "kubectl -n eu get pvc data-roundtable-1 -o jsonpath={.spec.volumeName}"
	lost := y.run(volume)
	y.follow("Replace a lost volume")
	settled(t, eu, 3)
	load.held("while a volume was lost")
	if now := y.run(volume); now == lost {
		t.Errorf("the volume that was to be lost is there: %s", now)
	}

	load.stop()
	y.follow("Reinstall on existing volumes")
	awaitService(t, eu)
	settled(t, eu, 3)
	y.upgraded()
	load.check("after the release was put back")
	if y.generated() != generated {
		t.Error("an upgrade, a rollback or the reinstallation changed a generated Secret")
	}

	y.follow("Link two regions")
	twoRegions(t, eu, us)

	y.follow("Enable HTTPS for clients")
	eu.Nodes[0].Operations = "https://" + eu.Nodes[0].Operations
	t.Setenv("ROUNDTABLE_TLS_CA", filepath.Join(y.dir, "ca.pem"))
	out, err := secure(t, eu, filepath.Join(y.dir, "ca.pem")).ListTables(t.Context(), nil)
	if err != nil || len(out.TableNames) != 4 {
		t.Errorf("by https there are the tables %v: %v", out, err)
	}

	encrypted(t, y, eu)
	restricted(t, y, eu, filepath.Join(y.dir, "ca.pem"))

	if err := local.CheckLog("a pod", y.describe(-1)); err != nil {
		t.Error(err)
	}
}

// Kubernetes accepts everything that the chart can render, unchanged, even under a restrictive pod security policy.
// The resources of the Prometheus operator are left out.
func TestObjects(t *testing.T) {
	needCluster(t)
	y := newTypist(t)
	y.run(`kubectl create namespace strict
kubectl label namespace strict pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted`)
	for _, file := range examples(t) {
		said := y.run("helm template roundtable deploy/kubernetes/roundtable --namespace strict --values deploy/kubernetes/roundtable/ci/" + filepath.Base(file) +
			" --set alerts.enabled=false,serviceMonitor.enabled=false 2>/dev/null | kubectl apply --namespace strict --dry-run=server --validate=strict -f -")
		if strings.Contains(said, "Warning") || !strings.Contains(said, "statefulset") {
			t.Errorf("%s: %s", file, said)
		}
	}
}

// twoRegions checks that two releases are regions of a global table.
func twoRegions(t *testing.T, eu, us *local.Region) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	regions := []*local.Region{eu, us}
	if err := sdk.AddReplicas(ctx, regions, "orders"); err != nil {
		t.Fatal(err)
	}
	crowd := sdk.StartMixedWorkload(ctx, regions, "orders", "both")
	if err := crowd.Progress(ctx, 200); err != nil {
		t.Error(err)
	}
	outcome, err := crowd.Stop(t.Context())
	t.Log(outcome)
	if err != nil {
		t.Error(err)
	}
}

// upgraded checks that three nodes run, all of the newer image.
func (y *commandRunner) upgraded() {
	y.t.Helper()
	images := y.run("kubectl -n eu get pods -l app.kubernetes.io/name=roundtable -o jsonpath='{.items[*].spec.containers[*].image}'")
	if all := strings.Fields(images); len(all) != 3 || strings.Count(images, ":v2") != 3 {
		y.t.Errorf("after the upgrade nodes run %s", images)
	}
}

// pods is the ids of the pods of the first region.
func (y *commandRunner) pods() string {
	return y.run("kubectl -n eu get pods -l app.kubernetes.io/name=roundtable -o jsonpath='{.items[*].metadata.uid}'")
}

// awaitService waits until a new release's Service accepts connections. Kubernetes routes to the
// first pods a moment after they are ready, and Helm does not wait for that.
func awaitService(t *testing.T, r *local.Region) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dialer := net.Dialer{Timeout: 5 * time.Second}
	err := local.Until(ctx, "a connection to the Service", func(ctx context.Context) (bool, error) {
		conn, err := dialer.DialContext(ctx, "tcp", r.Nodes[0].API)
		if err != nil {
			return false, err
		}
		return true, conn.Close()
	})
	if err != nil {
		t.Fatal(err)
	}
}

// settled waits until a region has just so many nodes, each with a part of the data, and
// every partition has its three peers.
func settled(t *testing.T, r *local.Region, nodes int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	err := local.Until(ctx, fmt.Sprintf("%d nodes with a part of the data each", nodes), func(ctx context.Context) (bool, error) {
		s, err := r.Nodes[0].Status(signed(ctx))
		if err != nil {
			return false, err
		}
		if len(s.Nodes) != nodes {
			return false, fmt.Errorf("there are %d nodes", len(s.Nodes))
		}
		holders := map[cluster.GroupID]int{}
		for _, n := range s.Nodes {
			if !n.Reachable || len(n.Peers) == 0 || slices.ContainsFunc(n.Peers, func(p status.Peer) bool { return p.Changing }) {
				return false, fmt.Errorf("node %s is not settled: %d peers", n.ID, len(n.Peers))
			}
			if slices.ContainsFunc(s.Plain, func(port string) bool { return port != "api" }) {
				return false, &local.GiveUp{Reason: fmt.Sprintf("it is more than the API that is reached without TLS: %q", s.Plain)}
			}
			if n.Zone == "" {
				return false, &local.GiveUp{Reason: fmt.Sprintf("a zone of node %s: it knows none", n.ID)}
			}
			for _, p := range n.Peers {
				holders[p.Group]++
			}
		}
		for group, n := range holders {
			if n != 3 {
				return false, fmt.Errorf("partition %d has %d peers", group, n)
			}
		}
		return len(s.NotReady) == 0, fmt.Errorf("not ready: %v", s.NotReady)
	})
	if err != nil {
		t.Fatal(err)
	}
}
