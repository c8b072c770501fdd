package sdk

import (
	"context"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// Watch polls counters, with strong reads in their own region and eventually consistent reads in all others. It
// records how long reads were unavailable, and the replication lag.
type Watch struct {
	wg sync.WaitGroup

	mu               sync.Mutex
	strong, eventual time.Duration
	lags             []time.Duration
}

// The polling intervals, which limit the precision of the measured lag.
const (
	strongEvery   = 50 * time.Millisecond
	eventualEvery = 20 * time.Millisecond
)

// startWatch has readers follow the counters of all regions until ctx ends.
func startWatch(ctx context.Context, regions []*local.Region, table string, counters map[string]*Counters, prefix func(*local.Region) string) *Watch {
	w := new(Watch)
	for i, in := range regions {
		c := Client(in, Once, Impatient(attemptTimeout))
		for writer := range writersOfRegion {
			w.follow(ctx, reader{c: c, table: table, key: counter(prefix(in), writer), strong: true, every: strongEvery}, &w.strong)
		}
		for j, of := range regions {
			r := reader{c: c, table: table, key: counter(prefix(of), (i+j)%writersOfRegion), every: eventualEvery}
			if of != in {
				r.of = counters[of.Name]
			}
			if of != in || len(regions) == 1 {
				w.follow(ctx, r, &w.eventual)
			}
		}
	}
	return w
}

// reader reads one counter again and again.
type reader struct {
	c          *dynamodb.Client
	table, key string
	strong     bool
	every      time.Duration
	of         *Counters // of another region, or nil
}

// follow polls with a reader until ctx ends, and records the longest gap between two responses.
func (w *Watch) follow(ctx context.Context, r reader, longest *time.Duration) {
	w.wg.Go(func() {
		tick := time.NewTicker(r.every)
		defer tick.Stop()
		last, seen := time.Now(), 0
		for ctx.Err() == nil {
			out, err := r.c.GetItem(ctx, &dynamodb.GetItemInput{
				TableName: &r.table, Key: map[string]types.AttributeValue{PK: str(r.key)}, ConsistentRead: aws.Bool(r.strong),
			})
			if now := time.Now(); err == nil {
				w.note(longest, now.Sub(last))
				last = now
				if n := number(out.Item); r.of != nil && n > seen {
					w.arrived(r.of.ackedSince(r.key, seen, n), now)
					seen = n
				}
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
		}
	})
}

func (w *Watch) note(longest *time.Duration, waited time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*longest = max(*longest, waited)
}

// arrived records the lag of writes that have become visible in another region.
func (w *Watch) arrived(acked []time.Time, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range acked {
		if !at.IsZero() {
			w.lags = append(w.lags, max(0, now.Sub(at)))
		}
	}
}
