package streams_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// lineage is a table whose partitions have streams without records, at a node whose catalog lags.
type lineage struct {
	*world
	cached, newest *catalog.Table
	// noQuorum makes refreshing the catalog fail.
	noQuorum bool
	spans    map[cluster.GroupID][]layout.Stream
}

// newLineage starts with the groups 2 and 3, and the stream 1.
func newLineage(t *testing.T) *lineage {
	l := &lineage{spans: map[cluster.GroupID][]layout.Stream{2: {{ID: 1, First: 1}}, 3: {{ID: 1, First: 1}}}}
	l.newest = &catalog.Table{
		Table:      schema.Table{Name: "tab", Streams: []schema.Stream{{ID: 1, View: "KEYS_ONLY", CreatedMillis: 1000}}},
		Partitions: []*catalog.Partition{{Group: 2}, {Group: 3}},
	}
	l.cached = l.newest
	refresh := func(context.Context, string) error {
		if l.noQuorum {
			return errors.New("no quorum")
		}
		l.cached = l.newest
		return nil
	}
	targets := streams.New(streams.Options{Store: l, Refresh: refresh}).Operations().Targets()
	l.world = &world{T: t, handler: awsjson.NewHandler(awsjson.Options{Region: "local", Targets: targets})}
	return l
}

func (l *lineage) Lookup(string) (*catalog.Table, error) { return l.cached, nil }

func (l *lineage) Events(_ context.Context, p *catalog.Partition, _ dispatch.EventsRequest) (journal.Events, error) {
	spans, ok := l.spans[p.Group]
	if !ok {
		return journal.Events{}, storage.Errorf(storage.WrongPartition, "deleted")
	}
	return journal.Events{First: 1, Next: 1, Streams: spans}, nil
}

// change makes a new revision of the table, and passes it the position of a current partition.
func (l *lineage) change(id cluster.GroupID, edit func(t *catalog.Table, at int)) {
	t := *l.newest
	t.Partitions, t.Retired, t.Streams = slices.Clone(t.Partitions), slices.Clone(t.Retired), slices.Clone(t.Streams)
	edit(&t, slices.IndexFunc(t.Partitions, func(p *catalog.Partition) bool { return p.Group == id }))
	l.newest = &t
}

// commit splits a group into left and left+1, without publishing that.
func (l *lineage) commit(id, left cluster.GroupID) {
	l.change(id, func(t *catalog.Table, at int) {
		parent := *t.Partitions[at]
		parent.Split = &catalog.Split{Left: left, Right: left + 1}
		t.Partitions[at] = &parent
	})
	open := &l.spans[id][len(l.spans[id])-1]
	l.spans[left], l.spans[left+1] = []layout.Stream{*open}, []layout.Stream{*open}
	open.End = 1
}

func (l *lineage) publish(id cluster.GroupID) {
	l.change(id, func(t *catalog.Table, at int) {
		parent := *t.Partitions[at]
		children := parent.Children()
		parent.Split = &catalog.Split{Left: children[0].Group, Right: children[1].Group, RetiredMillis: 1}
		t.Partitions, t.Retired = slices.Replace(t.Partitions, at, at+1, children[:]...), append(t.Retired, &parent)
	})
}

func (l *lineage) split(id, left cluster.GroupID) {
	l.commit(id, left)
	l.publish(id)
}

func (l *lineage) shardID(stream, group int) string {
	return fmt.Sprintf("shardId-%020d-%08x", l.newest.Streams[stream].CreatedMillis, group)
}

func (l *lineage) request(stream int, rest string) string {
	return fmt.Sprintf(`{"StreamArn":%q%s}`, streams.ARN("local", "000000000000", "tab", &l.newest.Streams[stream]), rest)
}

// expect pages through a stream's shards. want has their groups, each with "<parent" if it has one, and
// a dot if it is closed.
func (l *lineage) expect(stream int, filter, want string) {
	l.Helper()
	var got []string
	for after := ""; ; {
		var out struct {
			StreamDescription struct {
				LastEvaluatedShardId string
				Shards               []struct {
					ShardId, ParentShardId string
					SequenceNumberRange    struct{ EndingSequenceNumber string }
				}
			}
		}
		l.call("DescribeStream", l.request(stream, `,"Limit":2`+filter+after), &out)
		for _, s := range out.StreamDescription.Shards {
			text := s.ShardId[len(s.ShardId)-1:]
			if s.ParentShardId != "" {
				text += "<" + s.ParentShardId[len(s.ParentShardId)-1:]
			}
			if s.SequenceNumberRange.EndingSequenceNumber != "" {
				text += "."
			}
			got = append(got, text)
		}
		if out.StreamDescription.LastEvaluatedShardId == "" {
			break
		}
		after = fmt.Sprintf(`,"ExclusiveStartShardId":%q`, out.StreamDescription.LastEvaluatedShardId)
	}
	if strings.Join(got, " ") != want {
		l.Errorf("stream %d%s has the shards %q, want %q", stream, filter, got, want)
	}
}

func (l *lineage) childrenOf(group int) string {
	return fmt.Sprintf(`,"ShardFilter":{"Type":"CHILD_SHARDS","ShardId":%q}`, l.shardID(0, group))
}

func (l *lineage) iteratorRequest(stream, group int) string {
	return l.request(stream, fmt.Sprintf(`,"ShardId":%q,%s`, l.shardID(stream, group), fromStart))
}

func (l *lineage) start(group int) string {
	var out struct{ ShardIterator string }
	l.call("GetShardIterator", l.iteratorRequest(0, group), &out)
	return out.ShardIterator
}

func (l *lineage) expectNoShard(operation, body string) {
	l.Helper()
	if text := l.answer(operation, body, http.StatusBadRequest); !strings.Contains(text, "ResourceNotFoundException") {
		l.Errorf("%s %s: %s", operation, body, text)
	}
}

func TestShardLineage(t *testing.T) {
	l := newLineage(t)
	l.split(2, 4)
	l.split(4, 6)
	l.expect(0, "", "2. 3 4<2. 5<2 6<4 7<4")
	l.expect(0, l.childrenOf(2), "4<2. 5<2")
	l.expect(0, l.childrenOf(3), "")
	l.expect(0, l.childrenOf(9), "")

	// The next stream has none of the earlier parents, and the first none of the later children.
	l.change(0, func(t *catalog.Table, _ int) {
		t.Streams[0].ClosedMillis = 1 << 60
		t.Streams = append(t.Streams, schema.Stream{ID: 2, View: "KEYS_ONLY", CreatedMillis: 2000})
		for _, p := range t.Partitions {
			l.spans[p.Group] = []layout.Stream{{ID: 1, First: 1, End: 1}, {ID: 2, First: 1}}
		}
	})
	l.split(3, 8)
	l.cached = l.newest
	l.expect(1, "", "3. 5 6 7 8<3 9<3")
	l.expect(0, "", "2. 3. 4<2. 5<2. 6<4. 7<4.")
	l.expectNoShard("GetShardIterator", l.iteratorRequest(1, 2))
	l.expectNoShard("GetShardIterator", l.iteratorRequest(0, 8))

	// A parent disappears when it is trimmed, and its group is deleted later.
	old := l.start(2)
	l.spans[2] = nil
	l.expect(0, "", "3. 4. 5. 6<4. 7<4.")
	delete(l.spans, 2)
	l.expect(0, "", "3. 4. 5. 6<4. 7<4.")
	l.expectNoShard("GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, old))
}

func TestShardEndsOnlyWithItsChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLineage(t)
		parent := l.start(2)
		l.commit(2, 4)
		for _, l.noQuorum = range []bool{true, false} {
			l.expect(0, "", "2 3")
			if _, open := l.read(parent); !open {
				t.Error("the shard ended before its children were published")
			}
			var empty struct{ ShardClosing bool }
			if l.call("GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, parent), &empty); !empty.ShardClosing {
				t.Error("the shard looks idle")
			}
		}
		l.publish(2)
		if _, open := l.read(parent); open {
			t.Error("the shard is open after its split")
		}
	})
}

func TestLaggingNodeFindsChildShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLineage(t)
		stale := l.cached
		l.split(2, 4)
		l.expect(0, l.childrenOf(2), "4<2 5<2")
		l.cached = stale
		child := l.start(4)
		l.cached = stale
		if _, open := l.read(child); !open {
			t.Error("the child is closed")
		}
		// Readers would take "not found" for the end of the shard.
		l.cached, l.noQuorum = stale, true
		l.answer("GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, child), http.StatusInternalServerError)
	})
}
