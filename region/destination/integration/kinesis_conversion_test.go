package integration

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	sdk "github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// gate is a Kinesis service that can be slow or closed.
type gate struct {
	*kinesistest.Service
	closed atomic.Bool
	delay  atomic.Int64
}

func (g *gate) PutRecords(ctx context.Context, in *sdk.PutRecordsInput, _ ...func(*sdk.Options)) (*sdk.PutRecordsOutput, error) {
	loop.Sleep(ctx, time.Duration(g.delay.Load()))
	if err := loop.Poll(ctx, time.Second, func() (bool, error) { return !g.closed.Load(), nil }); err != nil {
		return nil, err
	}
	return g.Service.PutRecords(ctx, in)
}

// runConversion has three regions that are far enough apart for a test to act between two steps.
func runConversion(t *testing.T, o processtest.Options, test func(*kinesisRig, *gate)) {
	g := new(gate)
	o.Regions, o.Partitions = map[string]int{"eu": 1, "us": 1, "ap": 1}, 2
	o.Configure = func(c *process.Config) {
		if g.Service == nil {
			g.Service = c.Destinations.Kinesis.Client.(*kinesistest.Service)
		}
		c.Destinations.Kinesis.Client = g
	}
	runKinesis(t, o, func(r *kinesisRig) {
		for _, other := range []string{"us-1", "ap-1"} {
			r.d.Net.SetDelay("eu-1", other, 10*time.Millisecond, 0)
		}
		r.enable("changes")
		test(r, g)
	})
}

// awaitRecord returns before virtual time passes.
func (r *kinesisRig) awaitRecord(match func(*catalog.Table) bool) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Minute)
	defer cancel()
	must.Get(r.n.Node().Catalog().Await(ctx, func(s *catalog.State) bool { return match(s.Tables[table]) }))
}

func (r *kinesisRig) beginConversion() {
	r.t.Helper()
	must.Get(r.n.Client.UpdateTable(r.t.Context(), &dynamodb.UpdateTableInput{
		TableName: aws.String(table), MultiRegionConsistency: types.MultiRegionConsistencyStrong, ReplicaUpdates: []types.ReplicationGroupUpdate{
			{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("us")}},
			{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("ap")}},
		}}))
}

func (r *kinesisRig) beginMove() {
	r.t.Helper()
	must.Get(r.n.Client.UpdateTable(r.t.Context(), &dynamodb.UpdateTableInput{TableName: aws.String(table), ReplicaUpdates: []types.ReplicationGroupUpdate{
		{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("us")}},
		{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("ap")}},
	}}))
}

func regional(t *catalog.Table) bool { return t.Strong == nil && t.Status == catalog.Active }

// expectComplete checks that the destination has every change, and gets further ones.
func (r *kinesisRig) expectComplete() {
	r.t.Helper()
	r.write()
	r.awaitDelivery("of all changes")
	time.Sleep(5 * time.Second)
	r.expectDescription("")
}

func (r *kinesisRig) enablePITR() {
	r.t.Helper()
	must.Get(r.n.Backups().EnablePITR(r.t.Context(), table, 0))
	r.expectArchived()
}

func (r *kinesisRig) expectArchived() {
	r.t.Helper()
	time.Sleep(30 * time.Second)
	if w := must.Get(r.n.Backups().Window(r.t.Context(), table)); len(w.Gaps) > 0 || time.Since(w.Latest) > 30*time.Second {
		r.t.Errorf("the recovery window is %+v", w)
	}
}

// keepWriting changes items until stop is called, which returns how long the slowest write took.
func (r *kinesisRig) keepWriting() (stop func() time.Duration) {
	var stopped atomic.Bool
	var writer sync.WaitGroup
	var slowest time.Duration
	writer.Go(func() {
		for ; !stopped.Load(); time.Sleep(150 * time.Millisecond) {
			r.count++
			began, key, value := time.Now(), fmt.Sprint("k", r.count%16), fmt.Sprint(r.count)
			if _, err := r.n.Client.PutItem(r.t.Context(), &dynamodb.PutItemInput{
				TableName: aws.String(table), Item: processtest.Item{"pk": processtest.S(key), "v": processtest.S(value)},
			}); err != nil {
				r.t.Errorf("a write failed after %v: %v", time.Since(began), err)
				return
			}
			slowest = max(slowest, time.Since(began))
			r.expectChange(key, value)
		}
	})
	stop = func() time.Duration {
		stopped.Store(true)
		writer.Wait()
		return slowest
	}
	r.t.Cleanup(func() { stop() })
	return stop
}

func (r *kinesisRig) expectStalled() {
	r.t.Helper()
	if m := r.n.Record(table).Moving(); m == nil || m.Switched || !strings.Contains(m.Stalled, "let the Kinesis destination catch up, or disable it") {
		r.t.Fatalf("the move is %+v", m)
	}
}

// closeAtCutOver begins a move whose hand-over finds a change that cannot be sent.
func (r *kinesisRig) closeAtCutOver(g *gate) (stop func() time.Duration) {
	r.t.Helper()
	r.n.MakeStrong(table, "us", "ap")
	g.delay.Store(int64(300 * time.Millisecond)) // so that some change is always on its way
	stop = r.keepWriting()
	r.beginMove()
	r.awaitRecord((*catalog.Table).CuttingOver)
	g.closed.Store(true)
	return stop
}

func TestKinesisOutageAtTheCutOverOfAMove(t *testing.T) {
	runConversion(t, processtest.Options{}, func(r *kinesisRig, g *gate) {
		r.enablePITR()
		stop := r.closeAtCutOver(g)
		time.Sleep(20 * time.Second)
		if slowest := stop(); slowest > 3*time.Second {
			r.t.Errorf("a write took %v", slowest)
		}
		r.expectStalled()
		g.closed.Store(false)
		r.awaitRecord(regional)
		r.expectComplete()
		r.expectArchived()
	})
}

func TestRequestsOutlastAnAbandonedCutOver(t *testing.T) {
	runConversion(t, processtest.Options{}, func(r *kinesisRig, g *gate) {
		ctx, name := r.t.Context(), aws.String(table)
		arn := must.Get(r.n.Client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: name})).Table.TableArn
		must.Get(r.n.Client.TagResource(ctx, &dynamodb.TagResourceInput{
			ResourceArn: arn, Tags: []types.Tag{{Key: aws.String("roundtable:strong-extensions"), Value: aws.String("enabled")}},
		}))
		stop := r.closeAtCutOver(g)
		time.Sleep(time.Second)
		key := func(pk string) processtest.Item { return processtest.Item{"pk": processtest.S(pk)} }
		once := func(o *dynamodb.Options) { o.RetryMaxAttempts = 1 }
		var requests sync.WaitGroup
		for what, request := range map[string]func() (any, error){
			"read": func() (any, error) {
				return r.n.Client.GetItem(ctx, &dynamodb.GetItemInput{TableName: name, Key: key("a")}, once)
			},
			"batch": func() (any, error) {
				return r.n.Client.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{
					table: {{PutRequest: &types.PutRequest{Item: key("a")}}, {PutRequest: &types.PutRequest{Item: key("b")}}},
				}}, once)
			},
			"transaction": func() (any, error) {
				return r.n.Client.TransactWriteItems(ctx, &dynamodb.TransactWriteItemsInput{TransactItems: []types.TransactWriteItem{
					{Put: &types.Put{TableName: name, Item: key("c")}}, {Put: &types.Put{TableName: name, Item: key("d")}},
				}}, once)
			},
		} {
			requests.Go(func() {
				began := time.Now()
				if _, err := request(); err != nil || time.Since(began) < time.Second/2 || time.Since(began) > 2*time.Second {
					r.t.Errorf("the %s returned %v after %v", what, err, time.Since(began))
				}
			})
		}
		requests.Wait()
		stop()
		time.Sleep(5 * time.Second)
		r.expectStalled()
		if items := r.n.Scan(table); len(items) != len(r.current)+4 {
			r.t.Errorf("the table has %d items", len(items))
		}

		r.disable() // gives the backlog up
		r.awaitRecord(regional)
	})
}

func TestCoordinatorRestartsAtTheCutOverOfAMove(t *testing.T) {
	for name, reach := range map[string]func(*kinesisRig){
		"during the hand-over": func(*kinesisRig) { time.Sleep(time.Second) },
		"before the fences are lifted": func(r *kinesisRig) {
			r.awaitRecord(func(t *catalog.Table) bool { return !t.CuttingOver() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			runConversion(t, processtest.Options{Durable: true}, func(r *kinesisRig, g *gate) {
				stop := r.closeAtCutOver(g)
				var stopping sync.WaitGroup
				stopping.Go(func() { stop() })
				reach(r)
				r.d.Stop("eu")
				r.d.Start("eu")
				stopping.Wait()
				r.write()
				time.Sleep(20 * time.Second)
				r.expectStalled()
				g.closed.Store(false)
				r.awaitRecord(regional)
				r.expectComplete()
			})
		})
	}
}

func TestKinesisMoveUnderLoad(t *testing.T) {
	for name, delay := range map[string]time.Duration{"healthy": 100 * time.Millisecond, "slow": 2200 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			runConversion(t, processtest.Options{}, func(r *kinesisRig, g *gate) {
				r.n.MakeStrong(table, "us", "ap")
				r.beginMove()
				r.awaitRecord(func(t *catalog.Table) bool { return t.Moving() != nil && t.Moving().Attempt > 0 })
				g.delay.Store(int64(delay))
				stop := r.keepWriting()
				time.Sleep(10 * time.Second)
				if slowest := stop(); slowest > time.Second {
					r.t.Errorf("a write took %v", slowest)
				}
				if name == "slow" {
					r.expectStalled()
					g.delay.Store(0)
				} else if now := r.n.Record(table); !regional(now) {
					r.t.Errorf("the move is %+v", now.Moving())
				}
				r.awaitRecord(regional)
				r.expectComplete()
			})
		})
	}
}

func (r *kinesisRig) expectRollback(reason string) {
	r.t.Helper()
	r.awaitRecord(func(t *catalog.Table) bool { return t.Status == catalog.Active })
	if now := r.n.Record(table); now.Strong != nil || !strings.Contains(now.ConversionError, reason) {
		r.t.Fatalf("the table is strong: %v, and the conversion's error is %q", now.Strong != nil, now.ConversionError)
	}
}

func TestOutageAtAConversionRollsItBack(t *testing.T) {
	runConversion(t, processtest.Options{}, func(r *kinesisRig, g *gate) {
		// The request finds the destination up to date, and then waits for the archive.
		r.enablePITR()
		r.write()
		r.deleteAll()
		r.awaitDelivery("before the conversion")
		r.d.Store.SetFault(func(context.Context, objstore.Op, string) error {
			time.Sleep(time.Second)
			return nil
		})
		var writer sync.WaitGroup
		writer.Go(func() {
			time.Sleep(900 * time.Millisecond)
			r.d.Store.SetFault(nil)
			g.closed.Store(true)
			r.write()
			r.deleteAll()
		})
		r.beginConversion()
		writer.Wait()
		r.expectRollback("let the Kinesis destination catch up, or disable it")
		g.closed.Store(false)
		r.expectComplete()

		r.deleteAll()
		r.d.Await("the replicas to go", func() bool {
			return r.d.At("us").Record(table) == nil && r.d.At("ap").Record(table) == nil
		})
		r.n.MakeStrong(table, "us", "ap")
		if now := r.n.Record(table); now.Strong == nil {
			r.t.Errorf("the second conversion failed: %s", now.ConversionError)
		}
		r.expectComplete()
		r.expectArchived()
	})
}

// holdConversion begins a conversion that waits for region ap until the network heals.
func (r *kinesisRig) holdConversion() {
	r.n.CreateTable("first")
	r.n.MakeStrong("first", "us", "ap") // founding the cluster needs all regions
	r.beginConversion()
	r.d.Net.Cut("eu-1", "ap-1")
	r.d.Net.Cut("us-1", "ap-1")
	r.d.Await("the vote of us", func() bool {
		t := r.d.At("us").Record(table)
		return t != nil && t.Strong.Serves("us")
	})
}

func TestFailedRegistrationRollsAConversionBack(t *testing.T) {
	runConversion(t, processtest.Options{}, func(r *kinesisRig, _ *gate) {
		r.holdConversion()
		shared := r.n.Clusters()[1].Node()
		must.Succeed(r.t, shared.Catalog().Refresh(r.t.Context()))
		to := hosted.Located{Table: shared.Catalog().State().Tables[table], Node: shared}
		for i := range limits.MaxJournalConsumers {
			must.Get(r.n.Env().Feed.At(to).Register(r.t.Context(), to.Table, feed.Registration{Name: fmt.Sprint("filler/", i)}))
		}
		r.d.Net.HealAll()
		r.expectRollback("hand over the Kinesis destination")
		r.expectComplete()
	})
}

func TestRollbackAfterTheHandOver(t *testing.T) {
	runConversion(t, processtest.Options{}, func(r *kinesisRig, _ *gate) {
		r.enablePITR()
		r.beginConversion()
		r.awaitRecord((*catalog.Table).HandedOver)
		r.d.Net.Cut("eu-1", "us-1")
		r.d.Net.Cut("eu-1", "ap-1")
		r.d.Await("the other regions to give up", func() bool { return r.d.At("us").Record(table) == nil })
		r.d.Net.HealAll()
		r.expectRollback("timed out")
		r.expectComplete()
		r.expectArchived()
	})
}
