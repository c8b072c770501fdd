package process_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// movable creates a strong table of ten items in ap, with a replica in eu and a witness in us.
func (r *virtualRegion) movable(table string) {
	r.t.Helper()
	r.begin(table, "eu")
	r.wantStrong(table)
	for i := range 10 {
		r.must(r.put(table, i))
	}
}

func (r *virtualRegion) startMove(table string) *types.TableDescription {
	r.t.Helper()
	out, err := r.client.UpdateTable(r.t.Context(), &dynamodb.UpdateTableInput{
		TableName:                 &table,
		ReplicaUpdates:            []types.ReplicationGroupUpdate{{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("eu")}}},
		GlobalTableWitnessUpdates: []types.GlobalTableWitnessGroupUpdate{{Delete: &types.DeleteGlobalTableWitnessGroupMemberAction{RegionName: aws.String("us")}}},
	})
	r.must(err)
	return out.TableDescription
}

func (r *virtualRegion) wantMoved(table string, items int32) {
	r.t.Helper()
	if r.awaitActive(table); r.record(table).Strong != nil {
		r.t.Fatalf("table %s is ACTIVE in its multi-region cluster", table)
	}
	r.wantScanCount(&dynamodb.ScanInput{TableName: &table, ConsistentRead: aws.Bool(true)}, items)
}

func (r *virtualRegion) wantScanCount(in *dynamodb.ScanInput, want int32) {
	r.t.Helper()
	in.Select = types.SelectCount
	var got int32
	for pages := dynamodb.NewScanPaginator(r.client, in); pages.HasMorePages(); {
		page, err := pages.NextPage(r.t.Context())
		r.must(err)
		got += page.Count
	}
	if got != want {
		r.t.Errorf("the scan found %d items, want %d", got, want)
	}
}

// tailShards enables a table's stream, and returns a function that counts its records by event name,
// through iterators that were issued at the start.
func (r *virtualRegion) tailShards(table string) func() map[string]int {
	ctx := r.t.Context()
	out, err := r.client.UpdateTable(ctx, &dynamodb.UpdateTableInput{
		TableName: &table, StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewAndOldImages},
	})
	r.must(err)
	r.awaitActive(table)
	o, arn := r.client.Options(), out.TableDescription.LatestStreamArn
	reader := dynamodbstreams.New(dynamodbstreams.Options{Region: o.Region, BaseEndpoint: o.BaseEndpoint, Credentials: o.Credentials, HTTPClient: o.HTTPClient})
	stream, err := reader.DescribeStream(ctx, &dynamodbstreams.DescribeStreamInput{StreamArn: arn})
	r.must(err)
	var iterators []*string
	for _, shard := range stream.StreamDescription.Shards {
		it, err := reader.GetShardIterator(ctx, &dynamodbstreams.GetShardIteratorInput{StreamArn: arn, ShardId: shard.ShardId, ShardIteratorType: "TRIM_HORIZON"})
		r.must(err)
		iterators = append(iterators, it.ShardIterator)
	}
	return func() map[string]int {
		counts := map[string]int{}
		for _, it := range iterators {
			for more := true; more; {
				page, err := reader.GetRecords(ctx, &dynamodbstreams.GetRecordsInput{ShardIterator: it})
				r.must(err)
				for _, record := range page.Records {
					counts[string(record.EventName)]++
				}
				it, more = page.NextShardIterator, len(page.Records) > 0
			}
		}
		return counts
	}
}

// countUp increments an item until stop is set, and checks each write with a consistent read.
func (r *virtualRegion) countUp(table string, pk int, stop *atomic.Bool) (n int64) {
	key := map[string]types.AttributeValue{"pk": str(fmt.Sprint(pk))}
	for ; !stop.Load(); time.Sleep(30 * time.Millisecond) {
		n++
		_, writeErr := r.client.UpdateItem(r.t.Context(), &dynamodb.UpdateItemInput{
			TableName: &table, Key: key, UpdateExpression: aws.String("ADD n :one SET g = pk"),
			ExpressionAttributeValues: map[string]types.AttributeValue{":one": &types.AttributeValueMemberN{Value: "1"}},
		})
		got, err := r.client.GetItem(r.t.Context(), &dynamodb.GetItemInput{TableName: &table, Key: key, ConsistentRead: aws.Bool(true)})
		if err = errors.Join(writeErr, err); err != nil {
			r.t.Errorf("increment %d of item %d: %v", n, pk, err)
			break
		}
		if v, _ := got.Item["n"].(*types.AttributeValueMemberN); v == nil || v.Value != fmt.Sprint(n) {
			r.t.Errorf("item %d has %v after %d increments", pk, v, n)
			break
		}
	}
	return n
}

func TestMoveToRegionUnderLoad(t *testing.T) {
	withVirtualRegions(t, func(t *testing.T, ap, eu, us *virtualRegion) {
		ctx, orders := t.Context(), aws.String("orders")
		ap.create("offset") // so that group IDs differ between the clusters
		ap.movable("orders")
		_, err := ap.client.UpdateTable(ctx, &dynamodb.UpdateTableInput{
			TableName: orders, AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("g"), AttributeType: "S"}},
			GlobalSecondaryIndexUpdates: []types.GlobalSecondaryIndexUpdate{{Create: &types.CreateGlobalSecondaryIndexAction{
				IndexName: aws.String("by-g"), Projection: &types.Projection{ProjectionType: types.ProjectionTypeKeysOnly},
				KeySchema: []types.KeySchemaElement{{AttributeName: aws.String("g"), KeyType: types.KeyTypeHash}},
			}}},
		})
		ap.must(err)
		ap.awaitActive("orders")
		countRecords := ap.tailShards("orders")
		for i := range 6 {
			_, err := eu.client.PutItem(ctx, &dynamodb.PutItemInput{TableName: orders, Item: map[string]types.AttributeValue{
				"pk": str(fmt.Sprint("large", i)), "g": str("g"), "v": str(strings.Repeat("x", 399<<10)),
			}})
			eu.must(err)
		}
		var stop atomic.Bool
		var writes atomic.Int64
		var clients sync.WaitGroup
		defer clients.Wait()
		defer stop.Store(true)
		for pk := range 4 {
			clients.Go(func() { writes.Add(ap.countUp("orders", pk, &stop)) })
		}
		d := ap.startMove("orders")
		if d.TableStatus != "UPDATING" || len(d.Replicas) != 1 || d.Replicas[0].ReplicaStatus != "DELETING" ||
			d.Replicas[0].ReplicaStatusPercentProgress == nil || d.GlobalTableWitnesses[0].WitnessStatus != "DELETING" {
			t.Errorf("the moving table is described as %+v", d)
		}
		if ap.awaitActive("orders"); ap.shared("orders") != nil {
			t.Error("the cluster still holds the name")
		}
		eu.stop()
		us.stop()
		stop.Store(true)
		clients.Wait()

		ap.wantMoved("orders", 16)
		if got := countRecords(); got["INSERT"] != 6 || got["MODIFY"] != int(writes.Load()) {
			t.Errorf("the stream has %v after 6 inserts and %d updates", got, writes.Load())
		}
		ap.wantScanCount(&dynamodb.ScanInput{TableName: orders, IndexName: aws.String("by-g")}, 10)
		_, err = ap.client.TransactWriteItems(ctx, &dynamodb.TransactWriteItemsInput{TransactItems: []types.TransactWriteItem{
			{Put: &types.Put{TableName: orders, Item: map[string]types.AttributeValue{"pk": str("t")}}},
		}})
		ap.must(err)
		_, err = ap.client.UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{
			TableName: orders, TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: aws.String("ttl"), Enabled: aws.Bool(true)},
		})
		ap.must(err)
		_, err = ap.client.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: orders})
		ap.must(err)
		ap.wantNoTrace("orders")
	})
}

// The old partitions outlive the move, for the streams of the deleted replicas.
func TestMoveToRegionWithStaleRoutes(t *testing.T) {
	withVirtualRegions(t, func(t *testing.T, ap, eu, _ *virtualRegion) {
		ap.movable("orders")
		ap.tailShards("orders")
		ctx, store, embedded := t.Context(), ap.p.RoutingStore(), ap.p.Clusters()[1].Node()
		stale, err := store.Lookup("orders")
		ap.must(err)
		late := item.Encode(item.NewItem(item.Attribute{Name: "pk", Value: item.String("late")}))
		key, err := stale.EncodeKeyOf(late)
		ap.must(err)
		ap.must(ap.put("orders", "late"))
		ap.startMove("orders")
		ap.wantMoved("orders", 11)

		old := stale.Find(key)
		g, _ := embedded.Host().Group(old.Group)
		ap.await("the old copy to be emptied", func() bool { return g.Machine().Meta().Items == 0 })
		if _, err := g.Machine().Get(key); storage.KindOf(err) != storage.ResourceNotFound {
			t.Errorf("the old copy answers a read with %v", err)
		}
		remove := &command.Command{Kind: command.Delete, Key: key}
		if res, err := embedded.GroupClient(old.Group).Execute(ctx, remove); err != nil || res.Err == nil {
			t.Errorf("the old copy did not refuse a write: %v", err)
		}
		if got, err := store.Get(ctx, stale, key, true); !slices.Equal(got, late) {
			t.Errorf("a read by a stale record returns %q, %v", got, err)
		}
		ap.must(store.ExecuteAll(ctx, []router.TableCommand{{Table: stale, Command: remove}})[0].Err)
		events, err := store.Events(ctx, old, dispatch.EventsRequest{Limit: 10, MaxBytes: 1 << 20})
		if ap.must(err); len(events.Events) != 2 || events.Streams[0].End != 0 {
			t.Errorf("a stale stream reader sees %+v", events)
		}

		eu.wantNoTrace("orders")
		_, err = ap.client.UpdateTable(ctx, &dynamodb.UpdateTableInput{
			TableName: aws.String("orders"), ReplicaUpdates: []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: &eu.name}}},
		})
		ap.must(err)
		eu.awaitActive("orders")
		eu.wantItems("orders", 10)
	})
}

func TestMoveToRegionResumesWithOneRegionDown(t *testing.T) {
	withVirtualRegions(t, func(t *testing.T, ap, eu, _ *virtualRegion) {
		ap.movable("orders")
		eu.stop()
		time.Sleep(10 * time.Second)
		ap.startMove("orders")
		fenced := func(*catalog.Move) bool {
			there := ap.shared("orders")
			if there == nil {
				return false
			}
			g, ok := ap.p.Clusters()[1].Node().Host().Group(there.Partitions[0].Group)
			return ok && len(g.Machine().Consumers()) > 1
		}
		for i, reached := range []func(*catalog.Move) bool{
			func(m *catalog.Move) bool { return m.Attempt > 0 },
			fenced,
			func(m *catalog.Move) bool { return m.Switched },
		} {
			ap.await(fmt.Sprint("step ", i), func() bool { return reached(ap.record("orders").Moving()) })
			if i == 1 { // as after a forced recovery
				_, err := ap.p.Node().UpdateTable(t.Context(), "orders", func(t *catalog.Table) error { t.Moving().Source = "former"; return nil })
				ap.must(err)
			} else if i == 2 && ap.record("orders").Moving().Attempt != 2 {
				t.Error("the copy continued from a source with another history")
			}
			ap.stop()
			ap.start()
		}
		ap.wantMoved("orders", 10)
		eu.start()
		eu.wantNoTrace("orders")
	})
}

func TestStalledMoveToRegionCanBeDeleted(t *testing.T) {
	withVirtualRegions(t, func(t *testing.T, ap, eu, us *virtualRegion) {
		ap.movable("orders")
		ap.startMove("orders")
		eu.stop()
		us.stop()
		ap.await("the reason", func() bool { return ap.record("orders").Moving().Stalled != "" })
		_, err := ap.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{TableName: aws.String("orders"), TableClass: types.TableClassStandardInfrequentAccess})
		if _, ok := errors.AsType[*types.ResourceInUseException](err); !ok {
			t.Errorf("UpdateTable during the move: %v", err)
		}
		_, err = ap.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String("orders")})
		ap.must(err)
		ap.await("the deletion", func() bool { return len(ap.p.Node().Catalog().State().Groups) == 1 && ap.record("orders") == nil })
		eu.start()
		us.start()
		eu.wantNoTrace("orders")
		ap.wantNoTrace("orders")
	})
}
