package archiver_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func TestGlobalTable(t *testing.T) {
	run(t, twoRegions, func(eu *rig) {
		eu.enableTTL()
		eu.node.AddReplicas(orders, "us")
		us := eu.at("us")
		us.enable(0)
		if _, err := eu.service().ResolveTime(eu.ctx, "eu", orders, time.Time{}); !errors.Is(err, archiver.ErrPITRDisabled) {
			eu.Errorf("at the other replica: %v", err)
		}

		// The writes arrive with old versions, but count from their arrival.
		eu.d.Net.Cut("eu-1", "us-1")
		eu.put(5, "replicated")
		eu.node.Put(orders, expiring("soon", 30*time.Second))
		us.put(2, "local")
		apart := us.mark()
		eu.d.Net.HealAll()
		eu.d.Await("replication", func() bool { return len(us.scan(orders)) == 6 })
		merged := us.mark()
		eu.d.Await("the TTL deletion", func() bool { return len(us.scan(orders)) == 5 })
		us.check(apart, merged, us.mark())

		us.put(7, "last")
		want := us.scan(orders)
		eu.deleteReplicas("us")
		us.awaitDeleted()
		us.expect("the system backup", us.readBackup(us.systemBackup()), want)
	})
}

func TestConversionAndMoveLeaveNoGap(t *testing.T) {
	run(t, threeRegions, func(eu *rig) {
		us := eu.at("us")
		eu.enable(0)
		eu.put(2, "regional")
		regional := eu.mark()
		eu.failUploads(".parts") // keeps a backup running through both changes
		running := eu.create()
		eu.remove("k0", "k1")
		empty := eu.mark()

		eu.node.MakeStrong(orders, "us", "ap")
		us.put(6, "strong")
		strong := eu.mark()
		eu.check(regional, empty, strong)

		stop := eu.count(100 * time.Millisecond)
		time.Sleep(time.Second)
		eu.deleteReplicas("us", "ap")
		eu.awaitMoved()
		time.Sleep(2 * time.Second)
		writes := stop()
		moved := eu.mark()
		eu.checkEverySecond(writes)
		time.Sleep(25 * time.Second)
		eu.check(regional, empty, strong, moved)
		eu.checkNoGaps()
		eu.healStore()
		eu.expect("the backup", eu.readBackup(running), regional.want)
	})
}

func TestScanContinuesAfterAMove(t *testing.T) {
	run(t, threeRegions, func(eu *rig) {
		eu.node.MakeStrong(orders, "us", "ap")
		eu.put(8, "strong")
		eu.failStore("/snapshots/")
		_, err := eu.service().EnablePITR(eu.ctx, orders, 0)
		eu.must(err)
		running, before := eu.create(), eu.mark()
		eu.put(3, "before the move")
		eu.deleteReplicas("us", "ap")
		eu.awaitMoved()
		eu.put(5, "after the move")
		eu.remove("k7")
		eu.healStore()
		eu.expect("the backup", eu.readBackup(running), before.want)
		eu.check(before, eu.mark())
		eu.checkNoGaps()
	})
}

func TestStrongReplicasArchiveSeparatelyThroughAnOutage(t *testing.T) {
	run(t, threeRegions, func(eu *rig) {
		us, ap := eu.at("us"), eu.at("ap")
		eu.node.MakeStrong(orders, "us", "ap")
		eu.enable(0)
		us.enable(7)
		ap.put(4, "a")
		first := ap.mark()
		eu.check(first)
		us.check(first)
		if days := [...]int{eu.window().Days, us.window().Days, ap.window().Days}; days != [...]int{35, 7, 0} {
			eu.Errorf("the recovery periods are %v", days)
		}

		eu.failStore("")
		us.put(6, "b")
		last := us.mark()
		eu.deleteReplicas("us", "ap")
		us.awaitDeleted()
		time.Sleep(70 * time.Second) // an unwanted consumer would be removed by now
		if m := eu.node.Record(orders).Moving(); m == nil || !strings.Contains(m.Stalled, "region us") {
			eu.Errorf("the move does not wait for the backup: %+v", m)
		}
		eu.put(1, "b") // the table is still writable
		eu.healStore()
		us.expect("the system backup", us.readBackup(us.systemBackup()), last.want)
		eu.awaitMoved()
		eu.check(first, last)
		eu.checkNoGaps()
		if all := ap.list(""); len(all) > 0 {
			eu.Errorf("a replica without PITR left %+v", all)
		}
	})
}

func TestConversionIsRefusedWhileTheArchiveIsBehind(t *testing.T) {
	run(t, threeRegions, func(eu *rig) {
		eu.enable(0)
		eu.failStore("")
		eu.put(1, "only in the journal")
		eu.remove("k0")
		eu.checkConversionRefused("object store")
	})
}

func (r *rig) beginConversion() error {
	in := &dynamodb.UpdateTableInput{TableName: new(orders), MultiRegionConsistency: types.MultiRegionConsistencyStrong}
	for _, region := range []string{"us", "ap"} {
		in.ReplicaUpdates = append(in.ReplicaUpdates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &region}})
	}
	_, err := r.node.Client.UpdateTable(r.ctx, in)
	return err
}

func (r *rig) checkConversionRefused(reason string) {
	r.Helper()
	err := r.beginConversion()
	if err == nil || !strings.Contains(err.Error(), reason) || r.node.Record(orders).Strong != nil {
		r.Fatalf("got %v", err)
	}
}

// The store fails once the move has begun.
func TestFailedHandoverIsAGap(t *testing.T) {
	run(t, threeRegions, func(eu *rig) {
		eu.node.MakeStrong(orders, "us", "ap")
		eu.enable(0)
		eu.put(3, "archived")
		archived := eu.mark()
		time.Sleep(30 * time.Second) // a gap begins at the last manifest, which must include the mark
		eu.d.Store.SetFault(func(context.Context, objstore.Op, string) error {
			if m := eu.node.Record(orders).Moving(); m != nil && m.Attempt > 0 {
				return errors.New("the store is down")
			}
			return nil
		})
		eu.d.Net.SetDelay("eu-1", "us-1", 20*time.Millisecond, 0)
		eu.d.Net.SetDelay("eu-1", "ap-1", 20*time.Millisecond, 0)
		eu.deleteReplicas("us", "ap")
		eu.d.Await("the copy to begin", func() bool { return eu.node.Record(orders).Moving().Attempt > 0 })
		eu.put(1, "only in the old journal")
		eu.awaitMoved()
		eu.d.Await("the gap to end", func() bool { return len(eu.window().Gaps) == 1 && !eu.window().Gaps[0].To.IsZero() })
		eu.check(archived, eu.mark())
	})
}
