package process_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestConversionNameConflicts(t *testing.T) {
	withVirtualRegions(t, func(t *testing.T, ap, eu, us *virtualRegion) {
		ap.begin("first", "eu")
		out, err := ap.client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("first")})
		if ap.must(err); out.Table.TableStatus != types.TableStatusUpdating || out.Table.Replicas[0].ReplicaStatus != types.ReplicaStatusCreating {
			t.Errorf("DescribeTable during the conversion: %+v", out.Table)
		}
		_, err = ap.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String("first")})
		if _, ok := errors.AsType[*types.ResourceInUseException](err); !ok {
			t.Errorf("DeleteTable during the conversion: %v", err)
		}
		ap.wantStrong("first", eu)

		ap.begin("taken", "eu", "us")
		us.create("taken")
		ap.wantRolledBack("taken", "region us has another table")
		eu.wantNoTrace("taken")
		us.wantItems("taken", 0)

		ap.create("both")
		us.create("both")
		second := make(chan error, 1)
		go func() { second <- us.convert("both", "eu") }()
		ap.must(errors.Join(ap.convert("both", "eu"), <-second))
		eu.awaitActive("both")
		winner, loser := ap, us
		if eu.record("both").Strong.Witness == "ap" {
			winner, loser = us, ap
		}
		loser.wantRolledBack("both", "still held")
		winner.wantStrong("both", eu)
	})
}

func TestConversionWithRegionsDown(t *testing.T) {
	withVirtualRegions(t, func(t *testing.T, ap, eu, us *virtualRegion) {
		ap.begin("unborn", "eu")
		us.stop()
		eu.stop()
		if start := time.Now(); ap.streamRecords() != 0 || time.Since(start) > time.Second {
			t.Fatal("ListStreams waited for the multi-region cluster")
		}
		ap.wantRolledBack("unborn", "has not started")
		us.start()
		eu.start()
		ap.create("first")
		ap.await("the other regions", func() bool { return ap.convert("first", "eu", "us") == nil })
		ap.wantStrong("first", eu, us)

		// The region that stops is a replica, a witness and an origin.
		ap.create("replica")
		ap.create("witness")
		us.create("origin")
		results := make(chan error, 2)
		go func() { results <- ap.convert("replica", "eu", "us") }()
		go func() { results <- ap.convert("witness", "eu") }()
		us.must(errors.Join(us.convert("origin", "ap", "eu"), <-results, <-results))
		eu.await("the cluster's record", func() bool { return eu.shared("origin") != nil })
		us.stop()
		if ap.wantStrong("witness", eu); ap.record("replica").Strong == nil {
			t.Error("one conversion waited for another")
		}
		ap.wantRolledBack("replica", "region us is not ready")
		eu.wantNoTrace("replica")
		eu.wantNoTrace("origin")
		us.start()
		us.wantRolledBack("origin", "timed out")
		us.wantNoTrace("replica")
	})
}

func TestConversionResumesAfterRestart(t *testing.T) {
	withVirtualRegions(t, func(t *testing.T, ap, eu, us *virtualRegion) {
		for i, reached := range []func(table string) bool{
			func(string) bool { return true },
			func(table string) bool { return ap.shared(table) != nil },
			func(table string) bool { return eu.record(table) != nil },
			func(table string) bool { return len(ap.record(table).Partitions) == 0 },
			func(table string) bool { s := ap.shared(table); return s != nil && s.Strong.Settled() },
		} {
			table := fmt.Sprint("step", i)
			ap.begin(table, "eu", "us")
			ap.await(table, func() bool { return reached(table) })
			ap.stop()
			ap.start()
			ap.wantStrong(table, ap, eu, us)
			time.Sleep(5 * time.Second)
		}
		ap.stop()
		ap.start()
		ap.must(ap.put("step0", "before the embedded node is up"))
	})
}

func (r *virtualRegion) putCommand(t *catalog.Table) *command.Command {
	value := item.Encode(item.NewItem(item.Attribute{Name: "pk", Value: item.String("late")}))
	key, err := t.EncodeKeyOf(value)
	r.must(err)
	return &command.Command{Kind: command.Put, Key: key, Item: value}
}

// applied runs a command on the regional partitions, as a node with a stale catalog would.
func (r *virtualRegion) applied(t *catalog.Table, cmd *command.Command) bool {
	res, err := r.p.Node().Router().Execute(r.t.Context(), t, cmd)
	return err == nil && res.Err == nil
}

func TestConversionLosesNoWrite(t *testing.T) {
	withVirtualRegions(t, func(t *testing.T, ap, eu, _ *virtualRegion) {
		ap.create("fenced")
		stale := ap.record("fenced")
		ap.must(ap.convert("fenced", "eu"))
		ap.await("the emptiness check", func() bool { return ap.shared("fenced") != nil })
		res, err := ap.p.Node().Router().Execute(t.Context(), stale, ap.putCommand(stale))
		if err != nil || res.Err == nil || res.Err.Kind != storage.Unavailable {
			t.Errorf("a write after the emptiness check: %v, %v; want a refusal that clients retry", res.Err, err)
		}
		ap.wantStrong("fenced", eu)

		// A transaction holds its lock when the fence is set, and commits later.
		ap.create("locked")
		stale = ap.record("locked")
		lock := ap.putCommand(stale)
		id := command.NewTxnID(time.Now().UnixMilli(), [8]byte{1})
		lock.Txn = &command.Txn{ID: id, Primary: command.ItemRef{Table: stale.ID, Key: lock.Key}}
		if !ap.applied(stale, lock) {
			t.Fatal("no lock")
		}
		ap.must(ap.convert("locked", "eu"))
		time.Sleep(500 * time.Millisecond)
		if ap.shared("locked") != nil {
			t.Error("the conversion did not wait for the transaction")
		}
		ap.applied(stale, &command.Command{Kind: command.Finish, Key: lock.Key, Txn: &command.Txn{ID: id, Decision: command.Committed}})
		ap.wantRolledBack("locked", "has items")
		ap.wantItems("locked", 11)

		late := command.ConsumerChange{Op: command.Register, Name: machine.HandoverFencePrefix + "strong:late"}
		if !ap.applied(stale, &command.Command{Kind: command.Consumer, Key: lock.Key, Consumer: late}) {
			t.Fatal("no fence")
		}
		ap.await("the removal of a former coordinator's fence", func() bool { return ap.put("locked", "late") == nil })
	})
}

// Releases before cluster version 7 dropped a table's partitions before they found its name held.
func TestConversionWithDroppedPartitionsIsRolledBack(t *testing.T) {
	withVirtualRegions(t, func(t *testing.T, ap, _, us *virtualRegion) {
		ap.begin("dropped", "eu")
		ap.awaitActive("dropped")
		us.create("dropped")
		us.must(us.p.Node().Catalog().Update(t.Context(), func(txn *catalog.Txn) error {
			stuck, _ := txn.Table("dropped")
			stuck.Status = catalog.Updating
			stuck.Strong = &catalog.Strong{Cluster: ap.record("dropped").Strong.Cluster, ID: "stuck", Regions: []string{"eu", "us"}, Witness: "ap"}
			txn.PutTable(stuck)
			txn.LendTable("dropped")
			return nil
		}))
		us.wantRolledBack("dropped", "still held")
	})
}

func (r *virtualRegion) deleteReplica(table string, replica, witness *virtualRegion) {
	r.t.Helper()
	_, err := r.client.UpdateTable(r.t.Context(), &dynamodb.UpdateTableInput{
		TableName:                 &table,
		ReplicaUpdates:            []types.ReplicationGroupUpdate{{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: &replica.name}}},
		GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Delete: &types.DeleteGlobalTableWitnessGroupMemberAction{RegionName: &witness.name}}},
	})
	r.must(err)
	replica.await("the deletion of its replica", func() bool { return replica.record(table) == nil })
	r.awaitActive(table)
}
