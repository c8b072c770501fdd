package feed_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/storage/command"
)

const memberTable = "111122223333:table"

// The budget is 4 MiB. A member has 1.2 MiB on each partition, and the management account 1.5 MiB on one.
func TestDiskGuardDropsFromTheLargestAccount(t *testing.T) {
	run(t, func(r *rig) {
		r.lowDisk.Store(true)
		r.region(1)
		r.down.Store(true)
		r.register(feed.Registration{})
		for i := range 5 {
			r.execute(r.table, 0, putIn(r.table, 0, i, strings.Repeat("x", 300<<10)))
		}
		modest := r.table
		r.table = r.createTable(r.node, memberTable)
		r.register(feed.Registration{})
		r.fill(4, 300<<10)
		time.Sleep(35 * time.Second)
		r.down.Store(false)
		if _, gaps := r.drain(); len(gaps) != 2 || gaps[0].Reason != command.GapDiskSpace {
			r.Errorf("the larger account has the gaps %v", gaps)
		}
		r.table = modest
		if records, gaps := r.drain(); len(records) != 5 || len(gaps) > 0 {
			r.Errorf("the smaller account has %d records, and the gaps %v", len(records), gaps)
		}
	})
}

// stalledSink counts the batches that it holds. It completes none that has records.
type stalledSink struct{ held atomic.Int64 }

func (*stalledSink) Prepare(context.Context) {}

func (s *stalledSink) Deliver(ctx context.Context, b *feed.Batch) ([]byte, error) {
	if len(b.Records) == 0 {
		return nil, nil
	}
	s.held.Add(1)
	defer s.held.Add(-1)
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestMemberHoldsOnlyItsShareOfMemory(t *testing.T) {
	for _, tt := range []struct{ items, size, held int }{{1, 10 << 10, 2}, {5, 300 << 10, 1}} {
		run(t, func(r *rig) {
			r.region(1)
			management, sinks := r.table, map[string]*stalledSink{memberTable: {}, r.table.Name: {}}
			r.feed.Handle("test", feed.Handler{
				Open: func(_ context.Context, src feed.Source) (feed.Sink, error) {
					time.Sleep(10 * time.Second) // until the backlog is complete
					return sinks[src.Table.Name], nil
				},
				Linger: time.Millisecond, MemoryBytes: 1 << 20, MemberBytes: 25 << 10,
			})
			r.table = r.createTable(r.node, memberTable)
			r.register(feed.Registration{})
			r.fill(tt.items, tt.size)
			time.Sleep(time.Second)
			// These four batches fill most of the memory, which is at least the size of the largest block.
			r.table = management
			r.register(feed.Registration{})
			r.fill(3, 300<<10)
			time.Sleep(20 * time.Second)
			if member, others := sinks[memberTable].held.Load(), sinks[management.Name].held.Load(); member != int64(tt.held) || others != partitions {
				r.Errorf("%+v: the member holds %d batches, and the management account %d", tt, member, others)
			}
		})
	}
}
