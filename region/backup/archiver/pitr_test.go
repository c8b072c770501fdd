package archiver_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func TestEverySecondRestoresAcrossDrainAndFailover(t *testing.T) {
	run(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true}, func(r *rig) {
		r.enable(0)
		leader, other := r.catalogLeader(r.d.NodesOf("eu")...)
		stop := other.count(400 * time.Millisecond)
		time.Sleep(8 * time.Second)
		r.must(leader.node.Drain(r.ctx))
		r.d.Stop(leader.node.Name)
		time.Sleep(5 * time.Second)
		r.d.Start(leader.node.Name)
		time.Sleep(8 * time.Second)
		for _, name := range r.d.NodesOf("eu") {
			if name != leader.node.Name && name != other.node.Name {
				r.d.Stop(name)
			}
		}
		for range 3 {
			time.Sleep(7 * time.Second)
			other.checkNoGaps()
		}
		other.checkEverySecond(stop())
	})
}

func TestBacklogMovesWithDecommissionedPeers(t *testing.T) {
	run(t, processtest.Options{Regions: map[string]int{"eu": 4}, Partitions: 4}, func(r *rig) {
		r.enable(0)
		r.failStore("")
		r.put(20, "before")
		before := r.mark()
		r.must(r.node.Clusters().Decommission(r.ctx, "eu-2", catalog.Drained, false))
		r.d.Await("the node to have no peers", func() bool { return len(r.d.At("eu-2").Node().Host().Groups()) == 0 })
		r.d.Stop("eu-2")
		r.put(10, "after")
		r.healStore()
		r.check(before, r.mark())
		r.checkNoGaps()
	})
}

func TestNewLeaderContinuesTheArchive(t *testing.T) {
	run(t, threeNodes, func(r *rig) {
		r.failStore("/snapshots/")
		_, err := r.service().EnablePITR(r.ctx, orders, 0)
		r.must(err)
		r.put(5, "a")
		first := r.mark()
		time.Sleep(time.Second)
		leader, other := r.catalogLeader(r.d.NodesOf("eu")...)
		for _, name := range r.d.NodesOf("eu") {
			if name != leader.node.Name {
				r.d.Net.Cut(leader.node.Name, name) // it still reaches the store
			}
		}
		r.healStore()
		time.Sleep(10 * time.Second)
		other.put(7, "b")
		second := other.mark()
		other.check(first, second)
		r.d.Net.HealAll()
		time.Sleep(15 * time.Second)
		leader.check(first, second)
		leader.checkNoGaps()
	})
}

func TestTimesDuringTheFirstSnapshot(t *testing.T) {
	run(t, oneNode, func(r *rig) {
		r.put(6, "a")
		before := r.mark()
		r.failStore("")
		w, err := r.service().EnablePITR(r.ctx, orders, 0)
		r.must(err)
		enabled := moment{w.Earliest, before.want}
		r.put(9, "b")
		r.remove("k0")
		during := r.mark()
		r.put(3, "c")
		r.healStore()
		r.check(enabled, during, r.mark())
		r.refused(before.at)
		r.refused(time.Now().Add(time.Second))

		// Old images cost every peer a read per write.
		time.Sleep(2 * time.Second)
		for _, g := range r.node.Node().Host().Groups() {
			if g.Machine().Journal().OldImages() {
				r.Error("old images are still recorded after the snapshot")
			}
		}
	})
}

func TestIdleTableSeenFromAnotherRegion(t *testing.T) {
	run(t, twoRegions, func(r *rig) {
		r.enable(0)
		r.put(5, "a")
		want, us := r.scan(orders), r.at("us")
		time.Sleep(25 * time.Second)
		var requests atomic.Int64
		r.d.Store.SetFault(func(_ context.Context, _ objstore.Op, key string) error {
			if strings.Contains(key, "/pitr-") {
				requests.Add(1)
			}
			return nil
		})
		time.Sleep(time.Minute)
		if n := requests.Load() / 2; n > 6 { // the fault sees each put twice
			r.Errorf("an idle table made %d requests in a minute", n)
		}
		var latest archiver.Point
		for range 12 {
			var err error
			latest, err = us.service().ResolveTime(r.ctx, "eu", orders, time.Time{})
			r.must(err)
			if lag := time.Since(latest.Time); lag >= 30*time.Second {
				r.Fatalf("the latest restorable time trails by %v", lag)
			}
			time.Sleep(3 * time.Second)
		}
		r.d.Stop("eu")
		us.expect("after the loss of the region", us.read(latest), want)
	})
}

func TestOutageAndOverflow(t *testing.T) {
	archiver.LimitBacklog(t, 16<<10)
	run(t, oneNode, func(r *rig) {
		r.enable(0)
		r.failStore("")
		r.put(5, "small")
		buffered := r.mark()
		time.Sleep(time.Minute)
		if s := r.service().Stats(); len(s) != 1 || s[0].Error == "" || s[0].Lag < time.Minute {
			r.Errorf("during the outage: %+v", s)
		}
		r.healStore()
		r.check(buffered)
		r.checkNoGaps()

		r.put(6, "uploaded")
		uploaded := r.mark()
		r.failStore("/manifests/")
		time.Sleep(11 * time.Second)
		r.failStore("")
		r.put(60, strings.Repeat("x", 1000))
		lost := r.mark()
		r.healStore()
		r.d.Await("the gap to end", func() bool { return len(r.window().Gaps) == 1 && !r.window().Gaps[0].To.IsZero() })
		r.put(4, "later")
		r.check(buffered, uploaded, r.mark())
		if refusal := r.refused(lost.at); refusal.Gap == nil || !strings.Contains(refusal.Error(), "overflowed") {
			r.Errorf("in the gap: %v", refusal)
		}
		if _, err := r.service().ResolveRange(r.ctx, orders, uploaded.at, time.Time{}); !errors.As(err, new(*archiver.TimeError)) {
			r.Errorf("changes across the gap: %v", err)
		}
	})
}

func TestDisablingHalfway(t *testing.T) {
	archiver.ShortenDays(t, time.Minute)
	run(t, oneNode, func(r *rig) {
		r.put(5, "a")
		r.failStore(".parts")
		_, err := r.service().EnablePITR(r.ctx, orders, 7)
		r.must(err)
		r.put(6, "b")
		old := r.mark()
		pending := r.point(old.at)
		time.Sleep(2 * time.Second)
		r.must(r.service().DisablePITR(r.ctx, orders))
		r.healStore()
		if _, err := r.service().Source(r.ctx, "test", pending); !archiver.Permanent(err) {
			r.Errorf("a restore that waited for the snapshot: %v", err)
		}
		if _, err := r.service().ResolveTime(r.ctx, "eu", orders, time.Time{}); !errors.Is(err, archiver.ErrPITRDisabled) {
			r.Errorf("while disabled: %v", err)
		}
		r.d.Await("the snapshot to end", func() bool { return r.job("pitr-snapshot").State.Terminal() })
		if j := r.job("pitr-snapshot"); j.State != job.Canceled {
			r.Errorf("the snapshot's job is %s: %s", j.State, j.Error)
		}

		r.enable(0)
		r.refused(old.at)
		r.put(7, "c")
		r.check(r.mark())
		r.must(r.service().DisablePITR(r.ctx, orders))
		r.deleteTable()
		r.awaitClean()
	})
}

func TestHistoryExpires(t *testing.T) {
	const day = 30 * time.Second
	archiver.ShortenDays(t, day)
	run(t, oneNode, func(r *rig) {
		r.put(5, "first")
		r.enable(1)
		r.put(6, "second")
		expired := r.mark()
		r.check(expired)
		initial := append(r.objects("/snapshots/"), r.objects("/changes/")...)
		var recent [2]moment
		peak := 0
		for i := range 24 {
			time.Sleep(day / 3)
			r.put(3, fmt.Sprint(i))
			recent[0], recent[1] = recent[1], r.mark()
			if n := len(r.objects("/data/")); i < 16 {
				peak = max(peak, n)
			} else if n > peak*5/4 {
				r.Fatalf("the archive has grown from %d to %d objects", peak, n)
			}
		}
		r.refused(expired.at)
		r.check(recent[:]...)
		for _, key := range initial {
			if len(r.objects(key)) > 0 {
				r.Errorf("%s has not expired", key)
			}
		}
		before := r.window().Earliest
		w, err := r.service().EnablePITR(r.ctx, orders, 35)
		if err != nil || w.Earliest.Before(before) {
			r.Errorf("a longer period moved the start from %v to %v: %v", before, w.Earliest, err)
		}
	})
}

// A restored table has the source's current indexes, which old items need not fit.
func TestRestoreToBeforeAnIndex(t *testing.T) {
	run(t, oneNode, func(r *rig) {
		r.enable(0)
		fits, wrongType, tooLong := itemOf("fits", "a"), itemOf("wrong type", "b"), itemOf("too long", "c")
		fits["g"], wrongType["g"], tooLong["g"] = processtest.S("x"), &types.AttributeValueMemberN{Value: "1"}, processtest.S(strings.Repeat("x", 3000))
		r.node.Put(orders, fits, wrongType, tooLong, itemOf("sparse", "d"))
		before := r.mark()
		r.remove("wrong type", "too long")
		_, err := r.node.Client.UpdateTable(r.ctx, &dynamodb.UpdateTableInput{
			TableName:            new(orders),
			AttributeDefinitions: []types.AttributeDefinition{{AttributeName: new("g"), AttributeType: types.ScalarAttributeTypeS}},
			GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Create: &types.CreateGlobalSecondaryIndexAction{
				IndexName: new("by-g"), Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
				KeySchema: []types.KeySchemaElement{{AttributeName: new("g"), KeyType: types.KeyTypeHash}},
			}}},
		})
		r.must(err)
		r.node.AwaitActive(orders)

		request := restore.Request{Point: r.point(before.at)}
		request.Table = request.Point.Table
		request.Table.Name = "restored"
		_, err = r.node.Restores().Start(r.ctx, request)
		r.must(err)
		r.node.AwaitActive("restored")
		r.expect("the restored table", r.scan("restored"), before.want)
		indexed, err := r.node.Client.Scan(r.ctx, &dynamodb.ScanInput{TableName: new("restored"), IndexName: new("by-g")})
		if err != nil || len(indexed.Items) != 1 {
			r.Errorf("the index has %+v: %v", indexed, err)
		}
	})
}

func TestClockThatWasAhead(t *testing.T) {
	var offset atomic.Int64
	skewed := func(c *process.Config) {
		c.Node.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
		c.Node.Clock.Every, c.Node.Clock.JumpDelay = time.Second, time.Second
	}
	run(t, processtest.Options{Configure: skewed}, func(r *rig) {
		jump := func(to time.Duration) {
			offset.Store(int64(to))
			r.d.Await("region time to follow", func() bool { return (time.Until(r.node.Node().Now()) - to).Abs() < time.Second })
		}
		r.enable(0)
		r.put(3, "before")
		before := r.mark()
		time.Sleep(15 * time.Second)
		jump(4 * time.Minute)
		r.put(4, "ahead")
		time.Sleep(25 * time.Second)
		jump(0)
		r.put(5, "corrected")
		corrected := r.mark()

		r.refused(corrected.at)
		b := r.create()
		r.expect("a backup", r.readBackup(b), corrected.want)
		if time.Until(b.Created) > time.Second {
			r.Errorf("the backup has time %v", b.Created)
		}
		time.Sleep(90 * time.Second)
		waiting := r.mark()
		r.refused(waiting.at)
		if s := r.service().Stats()[0]; !strings.Contains(s.Error, "in the future") {
			r.Errorf("while the archive is ahead: %+v", s)
		}

		r.d.Await("archiving to resume", func() bool { return r.service().Stats()[0].Error == "" })
		time.Sleep(time.Second) // archiving resumes up to a second before the gap ends
		r.put(6, "resumed")
		r.check(before, r.mark())
		r.refused(corrected.at)
		r.refused(waiting.at)
	})
}
