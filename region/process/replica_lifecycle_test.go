package process_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

func updateReplica(t *testing.T, n *processtest.Node, update types.ReplicationGroupUpdate) error {
	in := &dynamodb.UpdateTableInput{TableName: aws.String("orders"), ReplicaUpdates: []types.ReplicationGroupUpdate{update}}
	_, err := n.Client.UpdateTable(t.Context(), in)
	return err
}

func createIn(region string) types.ReplicationGroupUpdate {
	return types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &region}}
}

func deleteIn(region string) types.ReplicationGroupUpdate {
	return types.ReplicationGroupUpdate{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: &region}}
}

func numbered(count int, value string) (items []processtest.Item) {
	for i := range count {
		items = append(items, processtest.Item{"pk": processtest.S(fmt.Sprint(i)), "value": processtest.S(value)})
	}
	return items
}

func operate(t *testing.T, d *processtest.Deployment, n *processtest.Node, action string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.OperationsURL+"/replication/orders/"+action, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Host = "localhost" // an operator on the node's machine
	response, err := d.HTTP.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusNoContent {
		t.Fatalf("%s in %s: %s", action, n.Region, response.Status)
	}
}

// awaitReason waits until DescribeTable and the status of a node give a reason for a replica.
func awaitReason(t *testing.T, d *processtest.Deployment, n *processtest.Node, replica, reason string) {
	t.Helper()
	d.Await(fmt.Sprintf("%s to say %q of %s", n.Region, reason, replica), func() bool {
		out, err := n.Client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("orders")})
		for i := 0; err == nil && i < len(out.Table.Replicas); i++ {
			if r := out.Table.Replicas[i]; *r.RegionName == replica && strings.Contains(aws.ToString(r.ReplicaStatusDescription), reason) {
				return strings.Contains(fmt.Sprint(n.Status(t.Context()).Tables[0].Waits), reason)
			}
		}
		return false
	})
}

// The link between eu and ap is configured in eu only, so a backfill of ap cannot finish.
func TestBlockedBackfill(t *testing.T) {
	o := processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}, Partitions: 1, Configure: func(c *process.Config) {
		if c.Node.Region == "ap" {
			delete(c.Remotes, "eu")
			c.Node.AutoSplit.PartitionBytes = 8000
		}
	}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		ap, eu, us := d.At("ap"), d.At("eu"), d.At("us")
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		us.CreateTable("orders")
		us.AddReplicas("orders", "eu")
		eu.Put("orders", processtest.Item{"pk": processtest.S("of eu")})
		if err := updateReplica(t, eu, createIn("ap")); err == nil || !strings.Contains(err.Error(), "ValidationException: Region ap refuses connections from region eu") {
			t.Errorf("a replica in a region that refuses this one: %v", err)
		}
		operate(t, d, eu, "us/pause")
		awaitReason(t, d, us, "eu", "eu has paused replication with us")
		operate(t, d, eu, "us/resume")

		for i, cancel := range []func() error{
			func() error { return updateReplica(t, us, deleteIn("ap")) },
			func() error {
				_, err := ap.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String("orders")})
				return err
			},
		} {
			must(updateReplica(t, us, createIn("ap")))
			awaitReason(t, d, ap, "eu", "ap has no link to eu")
			awaitReason(t, d, us, "ap", "waiting for its backfill from eu")
			awaitReason(t, d, us, "ap", `region "eu" is not known here`)
			if replica := ap.Record("orders"); i == 1 && (len(replica.Partitions) < 3 || len(replica.Retired) > 0) {
				t.Errorf("a replica of 10 KB begins with %d partitions of 8 KB, of which %d have split", len(replica.Partitions), len(replica.Retired))
			}
			us.Put("orders", numbered(20, strings.Repeat("v", 500))...)
			d.Await("an automatic split", func() bool { return len(ap.Record("orders").Partitions) > 1 })
			must(cancel())
			d.Await("the replica to be deleted", func() bool { return ap.Record("orders") == nil })
			us.AwaitActive("orders")
		}

		d.Stop("ap")
		if err := updateReplica(t, us, createIn("ap")); err == nil || !strings.Contains(err.Error(), "Region ap did not answer. Cause: us cannot reach ap") {
			t.Errorf("a replica in a region that is down: %v", err)
		}
	})
}

func TestReplicaIsPresplitAndSplitsDuringBackfill(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Partitions: 1}, func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		us.CreateTable("orders")
		items := numbered(50, "v")
		us.Put("orders", items...)
		us.Split("orders")
		_, err := us.Node().UpdateTable(t.Context(), "orders", func(t *catalog.Table) error { t.Paused = []string{"eu"}; return nil })
		if err == nil {
			err = updateReplica(t, us, createIn("eu"))
		}
		if err != nil {
			t.Fatal(err)
		}
		awaitReason(t, d, eu, "us", "us has paused replication with eu")
		if got := len(eu.Record("orders").Partitions); got != 2 {
			t.Fatalf("the replica begins with %d partitions, want 2", got)
		}
		for _, p := range eu.Record("orders").Partitions {
			if _, err := eu.Node().Splitter.Split(t.Context(), p.Group, nil, catalog.SplitManual); err != nil {
				t.Fatal(err)
			}
		}
		partial := eu.Record("orders").Partial
		operate(t, d, us, "eu/resume")
		eu.AwaitActive("orders")
		if after := eu.Record("orders").Partial; !partial || after {
			t.Errorf("Partial is %v during the backfill and %v after it", partial, after)
		}
		if partitions, got := len(eu.Record("orders").Partitions), len(eu.Scan("orders")); partitions != 4 || got != len(items) {
			t.Errorf("the replica has %d partitions and %d items, want 4 and %d", partitions, got, len(items))
		}
		if size := eu.Node().PartitionBytes(); eu.Node().PartitionsFor(2*size) != 5 || eu.Node().PartitionsFor(1<<62) != 256 {
			t.Error("new partitions are not half full, or not limited")
		}
	})
}
