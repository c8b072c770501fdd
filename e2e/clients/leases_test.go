package clients

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"github.com/guregu/dynamo/v2"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/harness"
)

// This file reads a stream as the Kinesis Client Library does: workers share the shards by
// leases in a table, which also has how far each shard was read.

const shardEnd = "SHARD_END"

// lease is the right to read a shard, and how far it was read.
type lease struct {
	Shard string `dynamo:"leaseKey,hash"`
	Owner string `dynamo:"leaseOwner"`
	// Counter increases with every checkpoint. A lease whose counter stops increasing can be taken over.
	Counter    int    `dynamo:"leaseCounter"`
	Checkpoint string `dynamo:"checkpoint"`
	Parent     string `dynamo:"parentShardId"`
}

// observation records since when a worker has seen a lease with the same counter.
type observation struct {
	counter int
	since   time.Time
}

// worker is one of the consumers that share a stream. Its reader's positions are from when it took each lease. The
// table is authoritative.
type worker struct {
	reader
	name         string
	leases       dynamo.Table
	seen         *changes
	observations map[string]observation
	iterators    map[string]*string
}

// changes is what all workers have seen.
type changes struct {
	sync.Mutex
	all []string
}

// leasedStream makes each worker take over from one that stopped without releasing its leases, and finally runs two
// at once.
func leasedStream(t *testing.T, endpoint string) {
	ctx := within(t, 2*time.Minute)
	db := dynamo.NewFromIface(harness.DefaultClient("eu-central-1", endpoint))
	must(t, db.CreateTable("leases", lease{}).OnDemand(true).Wait(ctx))
	seen, hired := &changes{}, 0
	hire := func(stream string) *worker {
		hired++
		return &worker{
			reader: newReader(endpoint, stream, map[string]*string{}), name: fmt.Sprint("worker ", hired), leases: db.Table("leases"),
			seen: seen, observations: map[string]observation{}, iterators: map[string]*string{},
		}
	}
	followed(t, endpoint, "followed-by-leases", func(stream string, pages int) []string {
		var workers errgroup.Group
		start := func(w *worker, pages int) { workers.Go(func() error { return w.work(ctx, pages) }) }
		start(hire(stream), pages)
		if pages == 0 {
			start(hire(stream), 10)
		}
		must(t, workers.Wait())
		return seen.all
	})
	must(t, db.Table("leases").DeleteTable().Run(ctx))
}

// work reads until it has seen some pages with changes, or all shards are at their end.
func (w *worker) work(ctx context.Context, pages int) error {
	for read := 0; pages == 0 || read < pages; {
		leases, err := w.list(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(leases, func(l lease) bool { return l.Checkpoint != shardEnd }) {
			return nil
		}
		for _, l := range leases {
			if !w.mayRead(l, leases) {
				continue
			}
			found, err := w.page(ctx, l)
			if err != nil && !dynamo.IsCondCheckFailed(err) { // another has taken the lease
				return err
			}
			if found {
				read++
			}
		}
	}
	return nil
}

// list is all leases. It makes those of shards that are new.
func (w *worker) list(ctx context.Context) (all []lease, _ error) {
	shards, err := w.shards(ctx)
	if err != nil {
		return nil, err
	}
	for _, s := range shards {
		l := lease{Shard: *s.ShardId, Checkpoint: "TRIM_HORIZON", Parent: aws.ToString(s.ParentShardId)}
		if err := w.leases.Put(l).If("attribute_not_exists(leaseKey)").Run(ctx); err != nil && !dynamo.IsCondCheckFailed(err) {
			return nil, err
		}
	}
	return all, w.leases.Scan().Consistent(true).All(ctx, &all)
}

// mayRead reports whether this worker may read a shard. Its parent must be finished, to keep each item's changes in
// order, and no other worker may be reading it.
func (w *worker) mayRead(l lease, all []lease) bool {
	if l.Checkpoint == shardEnd || slices.ContainsFunc(all, func(p lease) bool { return p.Shard == l.Parent && p.Checkpoint != shardEnd }) {
		return false
	}
	if l.Owner == w.name || l.Owner == "" {
		return true
	}
	seen, ok := w.observations[l.Shard]
	if !ok || seen.counter != l.Counter {
		seen = observation{l.Counter, time.Now()}
		w.observations[l.Shard] = seen
	}
	return time.Since(seen.since) > 300*time.Millisecond
}

// page reads a page and keeps its changes if nobody else has checkpointed meanwhile.
func (w *worker) page(ctx context.Context, l lease) (found bool, err error) {
	if l.Owner != w.name {
		delete(w.iterators, l.Shard)
		if l.Checkpoint != "TRIM_HORIZON" {
			w.places[l.Shard] = aws.String(l.Checkpoint)
		}
	}
	if w.iterators[l.Shard] == nil {
		if w.iterators[l.Shard], err = w.iterator(ctx, l.Shard); err != nil {
			return false, err
		}
	}
	out, err := w.GetRecords(ctx, &dynamodbstreams.GetRecordsInput{ShardIterator: w.iterators[l.Shard], Limit: aws.Int32(7)})
	if err != nil {
		return false, err
	}
	if n := len(out.Records); n > 0 {
		l.Checkpoint = *out.Records[n-1].Dynamodb.SequenceNumber
	}
	if w.iterators[l.Shard] = out.NextShardIterator; out.NextShardIterator == nil {
		l.Checkpoint = shardEnd
	}
	w.seen.Lock()
	defer w.seen.Unlock()
	if err := w.checkpoint(ctx, l); err != nil {
		return false, err
	}
	for _, r := range out.Records {
		w.seen.all = append(w.seen.all, changeOf(r))
	}
	return len(out.Records) > 0, nil
}

func (w *worker) checkpoint(ctx context.Context, l lease) error {
	return w.leases.Update("leaseKey", l.Shard).Set("leaseOwner", w.name).Set("checkpoint", l.Checkpoint).Add("leaseCounter", 1).
		If("leaseCounter = ?", l.Counter).Run(ctx)
}
