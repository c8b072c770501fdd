package streams_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams/shard"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const rootShard cluster.GroupID = 1 << 50

// history is a table whose one shard can be rolled back. The key of each record is one letter.
type history struct {
	*world
	table *catalog.Table
	// events begins with the number start. Those before first are trimmed.
	events       []journal.Event
	start, first uint64
	// untimed writes records as cluster version 12 does, and lead is Meta.SequenceLead.
	untimed bool
	lead    int64
}

func runHistory(t *testing.T, test func(h *history)) {
	synctest.Test(t, func(t *testing.T) {
		h := &history{start: 1, first: 1, table: &catalog.Table{
			Table: schema.Table{
				Name: "tab", Partition: schema.KeyAttribute{Name: "pk", Kind: item.S},
				Streams: []schema.Stream{{ID: 1, View: "KEYS_ONLY", CreatedMillis: 1000}},
			},
			Partitions: []*catalog.Partition{{Group: rootShard}},
		}}
		targets := streams.New(streams.Options{Store: h}).Operations().Targets()
		h.world = &world{T: t, handler: awsjson.NewHandler(awsjson.Options{Region: "local", Targets: targets})}
		test(h)
	})
}

func (h *history) Lookup(string) (*catalog.Table, error) { return h.table, nil }

func (h *history) Events(_ context.Context, _ *catalog.Partition, req dispatch.EventsRequest) (journal.Events, error) {
	found := journal.Events{First: h.first, Next: h.start + uint64(len(h.events)), Streams: []layout.Stream{{ID: 1, First: h.start}}}
	for _, e := range h.events {
		if e.Seq >= max(req.From, h.first) && len(found.Events) < req.Limit {
			found.Events = append(found.Events, e)
		}
	}
	return found, nil
}

// write adds records in one millisecond, and returns the sequence number of the last.
func (h *history) write(keys string) string {
	defer time.Sleep(time.Second)
	for _, letter := range keys {
		key, err := h.table.EncodeKey(item.NewItem(item.Attribute{Name: "pk", Value: item.String(string(letter))}))
		if err != nil {
			h.Fatal(err)
		}
		e := journal.Event{Seq: h.start + uint64(len(h.events)), Kind: journal.Inserted, Millis: time.Now().UnixMilli(), Key: key}
		if !h.untimed {
			e.SequenceMillis = e.Millis + h.lead
		}
		h.events = append(h.events, e)
	}
	return shard.PositionOf(&h.events[len(h.events)-1]).In(h.table.Partitions[0])
}

func (h *history) rollBack(records int) { h.events = slices.Clip(h.events[:records]) }

func (h *history) request(group cluster.GroupID, position string) string {
	stream := &h.table.Streams[0]
	return fmt.Sprintf(`{"StreamArn":%q,"ShardId":%q,%s}`,
		streams.ARN("local", "000000000000", "tab", stream), shard.ID(stream, &catalog.Partition{Group: group}), position)
}

func (h *history) seek(position string) string {
	h.Helper()
	var out struct{ ShardIterator string }
	h.call("GetShardIterator", h.request(rootShard, position), &out)
	return out.ShardIterator
}

// atEnd returns an iterator that has read all records.
func (h *history) atEnd() string {
	var p page
	h.call("GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, h.seek(fromStart)), &p)
	return p.NextShardIterator
}

func TestReadersContinueAfterARollback(t *testing.T) {
	for name, c := range map[string]struct {
		start                       uint64
		kept                        int
		untimedBefore, untimedAfter bool
		lead                        int64
	}{
		"empty snapshot":         {start: 1},
		"snapshot":               {start: 1, kept: 2},
		"across a cycle":         {start: shard.Cycle - 3, kept: 2},
		"after a clock reset":    {start: 1, kept: 2, lead: 1e9},
		"saved by version 12":    {start: 1, kept: 2, untimedBefore: true},
		"restored to version 12": {start: 1, kept: 2, untimedAfter: true},
	} {
		t.Run(name, func(t *testing.T) {
			runHistory(t, func(h *history) {
				h.start, h.first, h.lead, h.untimed = c.start, c.start, c.lead, c.untimedBefore || c.untimedAfter
				old := h.write("ab")
				h.untimed = c.untimedBefore
				saved := h.write("cde")
				iterators := []string{h.atEnd(), h.seek(`"ShardIteratorType":"LATEST"`), h.seek(after(saved))}
				h.expectRecords("e", true, h.seek(at(saved)))
				h.expectRecords("cde", true, h.seek(after(old)))

				h.rollBack(c.kept)
				h.untimed = c.untimedAfter
				if !c.untimedBefore {
					iterators = append(iterators, h.seek(after(saved)))
				}
				h.expectRecords("", true, iterators...)
				if first := h.write("t"); first <= saved && !c.untimedAfter {
					h.Errorf("the new number %s does not follow %s, so the Kinesis Client Library drops its record", first, saved)
				}
				h.expectRecords("t", true, iterators...)
				h.write("uvwxyz")
				h.expectRecords("tuvwxyz", true, append(iterators, h.seek(after(saved)), h.seek(at(saved)), h.seek(after(old)))...)
			})
		})
	}
}

func TestPositionsAmongTrimmedRecords(t *testing.T) {
	runHistory(t, func(h *history) {
		a, b := h.write("a"), h.write("b")
		h.first = 3
		idle := []string{h.seek(after(b)), h.seek(fromStart)}
		lost := h.write("cde")
		h.expectRecords("cde", true, append(idle, h.seek(after(b)))...)
		for _, position := range []string{after(a), at(b)} {
			h.expectError("TrimmedDataAccessException", "GetShardIterator", h.request(rootShard, position))
		}

		h.rollBack(1)
		h.first = 1
		h.write("uvwxyz")
		h.expectRecords("uvwxyz", true, append(idle, h.seek(after(lost)))...)
		h.first = 4
		h.expectError("TrimmedDataAccessException", "GetShardIterator", h.request(rootShard, after(lost)))
	})
}

func TestPositionFromAFastClockIsRefused(t *testing.T) {
	runHistory(t, func(h *history) {
		h.write("a")
		h.lead = time.Hour.Milliseconds()
		saved := h.write("b")
		h.rollBack(1)
		h.lead = 0
		h.write("xyz")
		h.expectError("beyond the latest record", "GetShardIterator", h.request(rootShard, after(saved)))
	})
}

func TestLostShardIsNotReportedAsEnded(t *testing.T) {
	runHistory(t, func(h *history) {
		root := h.table.Partitions[0]
		h.table.Partitions = append(h.table.Partitions, &catalog.Partition{Group: rootShard + 5, Parent: rootShard})
		var out struct{ ShardIterator string }
		h.call("GetShardIterator", h.request(rootShard+5, fromStart), &out)
		expect := func(want string) {
			h.Helper()
			h.expectError(want, "GetShardIterator", h.request(rootShard+5, fromStart))
			h.expectError(want, "GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, out.ShardIterator))
		}
		h.table.Partitions = []*catalog.Partition{root}
		expect("ValidationException")
		h.expectError("ResourceNotFoundException", "GetShardIterator", h.request(rootShard-1, fromStart))
		h.table.Retired, h.table.Partitions = h.table.Partitions, []*catalog.Partition{{Group: rootShard + 9, Parent: rootShard}}
		expect("ValidationException") // the restored partition has split again
		h.table.Retired, h.table.Partitions = nil, []*catalog.Partition{{Group: rootShard + 9, Parent: rootShard + 5}}
		expect("ResourceNotFoundException") // it has expired
	})
}
