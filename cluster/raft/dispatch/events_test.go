package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

func TestEventsTravelWhole(t *testing.T) {
	want := journal.Events{
		First: 3, Next: 9,
		Streams: []layout.Stream{{ID: 1, View: 2, First: 1, End: 4, ClosedMillis: 77}, {ID: 2, First: 4}},
		Events: []journal.Event{
			{Seq: 3, Kind: journal.Removed, Expired: true, Origin: journal.LocalExpiry, Millis: 5, Key: []byte("k"), Old: []byte("old")},
			{Seq: 4, Kind: journal.Inserted, Millis: 6, SequenceMillis: 9, Key: []byte("l"), New: []byte("new")},
		},
	}
	b := appendEvents(nil, want)
	got, err := decodeEvents(b)
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
	for n := range b {
		if _, err := decodeEvents(b[:n]); err == nil {
			t.Errorf("%d of %d bytes are read as a whole", n, len(b))
		}
	}
}

// TestEventsAreAwaited checks that a waiting reader gets an event immediately, and that no reader waits on a closed
// stream.
func TestEventsAreAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := machinetest.New(t, layout.Meta{Group: 2}, "here")
		apply := func(cmd command.Command) {
			result, err := machinetest.Apply(p, command.Batch{Level: command.NewestVersion, Time: 1}, &cmd)
			if err != nil || result.Err != nil {
				t.Error(err, result)
			}
		}
		stream := func(epoch, id uint64) command.Command {
			return command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: epoch, Stream: command.StreamSettings{ID: id}}}
		}
		apply(stream(1, 5))
		start := time.Now()
		go func() {
			time.Sleep(100 * time.Millisecond)
			apply(command.Command{Kind: command.Delete, Key: []byte("nobody")}) // which is no event
			time.Sleep(23 * time.Millisecond)
			apply(command.Command{Kind: command.Put, Key: []byte("a"), Item: item.Encode(item.NewItem())})
		}()
		for _, tt := range []struct {
			from, tail    uint64
			events, after int
		}{{1, 5, 1, 123}, {2, 5, 0, 323}, {2, 4, 0, 323}, {1, 5, 1, 323}} {
			req := EventsRequest{From: tt.from, Limit: 9, MaxBytes: 99, Wait: 200 * time.Millisecond, Tail: tt.tail}
			found, err := new(Dispatcher).await(t.Context(), p, &req)
			if after := time.Since(start).Milliseconds(); err != nil || len(found.Events) != tt.events || after != int64(tt.after) {
				t.Errorf("from %d of stream %d: %d events after %d ms, %v; want %d after %d", tt.from, tt.tail, len(found.Events), after, err, tt.events, tt.after)
			}
		}
	})
}

// A locked item may belong to an acknowledged transaction whose coordinator has died.
func TestLockedShardIsNotIdle(t *testing.T) {
	for decision, want := range map[command.Decision]int{command.Committed: 1, command.Aborted: 0} {
		synctest.Test(t, func(t *testing.T) {
			p, now := machinetest.New(t, layout.Meta{Group: 2}, "here"), time.Now().UnixMilli()
			apply := func(cmd command.Command) {
				result, err := machinetest.Apply(p, command.Batch{Level: command.NewestVersion, Time: 1, WallMillis: now}, &cmd)
				if err != nil || result.Err != nil {
					t.Error(err, result)
				}
			}
			id, key, primary := command.NewTxnID(now, [8]byte{1}), []byte("b"), command.ItemRef{Table: "other", Key: []byte("a")}
			apply(command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, Stream: command.StreamSettings{ID: 5}}})
			apply(command.Command{Kind: command.Put, Key: key, Item: item.Encode(item.NewItem()), Txn: &command.Txn{ID: id, Primary: primary}})
			req := EventsRequest{From: 1, Limit: 9, MaxBytes: 99, Wait: 200 * time.Millisecond, Tail: 5}
			if found, err := new(Dispatcher).await(t.Context(), p, &req); storage.KindOf(err) != storage.Unavailable {
				t.Fatalf("while locked: %d events, %v", len(found.Events), err)
			}
			time.AfterFunc(505*time.Millisecond, func() {
				apply(command.Command{Kind: command.Finish, Key: key, Txn: &command.Txn{ID: id, Decision: decision, Millis: now}})
			})
			if found, err := new(Dispatcher).await(t.Context(), p, &req); err != nil || len(found.Events) != want {
				t.Errorf("decision %v: %d events, %v", decision, len(found.Events), err)
			}
		})
	}
}
