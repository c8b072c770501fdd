package catalog

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

func sameState(a, b *State) bool {
	x, y := *a, *b
	x.records, y.records = recordSet{}, recordSet{} // they differ by empty buckets
	return reflect.DeepEqual(x, y) && a.records.checksum == b.records.checksum &&
		reflect.DeepEqual(maps.Collect(a.records.all), maps.Collect(b.records.all))
}

type fataler interface {
	Helper()
	Fatal(...any)
}

func check(t fataler, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// replicas is a catalog peer, the node that follows it and a node that polls that one.
type replicas struct {
	peer           *machine.Partition
	server, poller *Catalog
}

func newReplicas(t *testing.T) *replicas {
	p, err := machinetest.Create(machinetest.Engine(t), layout.Meta{Group: 1}, "here")
	check(t, err)
	logger := slog.New(slog.DiscardHandler)
	r := &replicas{peer: p, server: New(nil, logger), poller: New(nil, logger)}
	r.commit(t, emptyState(), func(x *Txn) { x.PutRegion(&Region{ID: "r", Level: command.NewestVersion}) })
	r.follow(t)
	return r
}

func (r *replicas) commit(t fataler, s *State, change func(*Txn)) {
	x := &Txn{state: s, head: s.head, writes: map[string]any{}}
	change(x)
	cmd, err := x.command()
	check(t, err)
	result, err := machinetest.Apply(r.peer, command.Batch{Level: command.NewestVersion, Time: 1}, cmd)
	check(t, err)
	if result.Err != nil {
		t.Fatal(result.Err)
	}
}

func (r *replicas) follow(t fataler) {
	d, err := readChanges(r.peer, r.server.State())
	check(t, err)
	check(t, r.server.advance(r.server.State(), d))
}

// poll returns the size of the reply. With paged set, it asks for no partial delta.
func (r *replicas) poll(t fataler, paged bool) (size int, err error) {
	old := r.poller.State()
	d, err := JoinPages(old.Revision, func(at Cursor) (page Page, err error) {
		if paged || at.Key != "" {
			page, err = r.server.WatchPage(r.server.ctx, at)
		} else {
			page, err = r.server.WatchChanges(r.server.ctx, at.Revision)
		}
		check(t, err)
		text, err := json.Marshal(page)
		check(t, err)
		size, page = size+len(text), Page{}
		if err := json.Unmarshal(text, &page); err != nil || paged && page.Partial {
			t.Fatal("a paged watch got a partial delta: ", string(text))
		}
		return page, nil
	})
	check(t, err)
	return size, r.poller.advance(old, d)
}

// writeAnyRecord writes or deletes a record. The keys are few, so that records often refer to each
// other, and often to one that is missing.
func writeAnyRecord(t *rapid.T, x *Txn) {
	n := func(limit int) int { return rapid.IntRange(0, limit-1).Draw(t, "n") }
	name, hidden := fmt.Sprint("t", n(2)), fmt.Sprint("hidden", n(2))
	id := fmt.Sprint(name, "-", n(2))
	table := &Table{Table: schema.Table{Name: name, ID: id}, Epoch: uint64(n(3))}
	var key string
	var body any
	switch n(14) {
	case 0, 1:
		if key, body = tableKey(name), table; n(2) == 0 {
			table.Global = &Global{ID: id}
		}
	case 2:
		key, body = pastKey(id), table
	case 3:
		table.ID, table.Name, table.IndexOf = hidden, hidden, &IndexOf{TableID: id, IndexID: uint16(n(2))}
		key, body = indexTablePrefix+hidden, table
	case 4:
		table.ID, table.Name = "system", SystemTableName
		key, body = systemKey, table
	case 5:
		key, body = settingsKey(name), &shared{TableID: id, Each: map[string]Setting{fmt.Sprint(n(2)): {}}}
	case 6:
		key = policiesKey([]string{name, pastPoliciesName(id)}[n(2)])
		body = &policies{TableID: id, Policies: map[string]schema.Policy{"": {Text: fmt.Sprint(n(2))}}}
	case 7:
		key, body = unionKey(name), &StrongCluster{Name: name, Retired: n(2) == 0}
	case 8:
		key = []string{nodeKey("a"), remoteKey("a"), leavingKey("a"), linkPrefix + "a", "unknown/a"}[n(5)]
		body = map[string]string{"region": name, "store": id}
	case 9:
		key, body = indexNodesKey, []string{name}
	default:
		p := &Partition{Group: cluster.GroupID(2 + n(6)), TableID: []string{id, id, hidden, "system"}[n(4)], Lo: []byte{byte(n(4))}}
		if key, body = groupKey(p.Group), p; n(2) == 0 {
			left := 100*p.Group + cluster.GroupID(n(2))
			p.Split = &Split{Key: []byte{9}, Left: left, Right: left + 1, RetiredMillis: int64(n(2))}
		}
	}
	if x.writes[key] = body; n(4) == 0 {
		x.writes[key] = nil
	}
}

// checkAssembly compares what tables hold of other records with those records.
func checkAssembly(t *rapid.T, s *State) {
	for table := range s.AllTables {
		var current, retired []*Partition
		for _, id := range slices.Sorted(maps.Keys(s.Groups)) {
			if p := s.Groups[id]; s.TableOf(p.TableID) == table && p.Retired() {
				retired = append(retired, p)
			} else if s.TableOf(p.TableID) == table {
				current = append(current, p)
			}
		}
		slices.SortStableFunc(current, func(a, b *Partition) int { return cmp.Compare(a.Lo[0], b.Lo[0]) })
		if !slices.Equal(table.Partitions, current) || !slices.Equal(table.Retired, retired) {
			t.Fatalf("table %s has %v and %v, want %v and %v", table.ID, table.Partitions, table.Retired, current, retired)
		}
		if byID, _ := s.TableByID(table.ID); (byID == table) == (s.Past[table.ID] == table) {
			t.Fatalf("TableByID(%s) = %p, and the table is %p", table.ID, byID, table)
		}
		for _, hidden := range s.IndexTables {
			if slices.Contains(table.IndexTables, hidden) != (s.tables[hidden.IndexOf.TableID] == table) {
				t.Fatalf("table %s and hidden table %s disagree", table.ID, hidden.ID)
			}
		}
	}
}

func TestIncrementalStateEqualsAFullRead(t *testing.T) {
	r := newReplicas(t)
	rapid.Check(t, func(t *rapid.T) {
		full, err := Read(r.peer)
		check(t, err)
		r.commit(t, full, func(x *Txn) {
			for key := range full.records.all {
				if key != headKey && key != regionKey {
					x.writes[key] = nil
				}
			}
		})
		r.server.Forget()
		r.poller.Forget()
		full, err = Read(r.peer)
		check(t, err)
		var pairs [][2]*State
		for range 12 {
			r.commit(t, full, func(x *Txn) {
				for range rapid.IntRange(1, 4).Draw(t, "records") {
					writeAnyRecord(t, x)
				}
			})
			full, err = Read(r.peer)
			check(t, err)
			step := rapid.IntRange(0, 5).Draw(t, "step")
			if step > 0 {
				r.follow(t)
				pairs = append(pairs, [2]*State{r.server.State(), full})
			}
			if step > 2 {
				_, err := r.poll(t, step == 5)
				check(t, err)
				pairs = append(pairs, [2]*State{r.poller.State(), full})
			}
		}
		// Comparing at the end also shows that no later change has altered a state.
		for _, pair := range pairs {
			if checkAssembly(t, pair[0]); !sameState(pair[0], pair[1]) {
				t.Fatalf("revision %d is %+v, and a full read gives %+v", pair[1].Revision, pair[0], pair[1])
			}
		}
	})
}

func TestAPollerNoticesAnotherHistory(t *testing.T) {
	for _, paged := range []bool{false, true} {
		lost, r := newReplicas(t), newReplicas(t)
		put := func(r *replicas, n *Node) {
			r.commit(t, r.server.State(), func(x *Txn) { x.PutNode(n) })
			r.follow(t)
		}
		put(lost, &Node{ID: "a", Zone: "lost"})
		put(r, &Node{ID: "a", Zone: "kept"})
		put(r, &Node{ID: "b"})
		r.poller = lost.server
		if _, err := r.poll(t, paged); !errors.Is(err, errDiverged) {
			t.Errorf("paged %t: %v, want %v", paged, err, errDiverged)
		}
	}
}

// cost is what following one change takes on both nodes.
type cost struct{ objects, bytes, reply uint64 }

func (r *replicas) costOf(t *testing.T, change func(*Txn)) cost {
	least := cost{objects: 1 << 62, bytes: 1 << 62}
	for range 5 { // other goroutines allocate too
		r.commit(t, r.server.State(), change)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		r.follow(t)
		size, err := r.poll(t, false)
		runtime.ReadMemStats(&after)
		check(t, err)
		least = cost{min(least.objects, after.Mallocs-before.Mallocs), min(least.bytes, after.TotalAlloc-before.TotalAlloc), uint64(size)}
	}
	return least
}

func TestTheCostOfAChangeIsIndependentOfTheCatalog(t *testing.T) {
	measure := func(partitionsPerTable int) (tag, move cost) {
		r := newReplicas(t)
		for _, name := range []string{"a", "b", "c", "d"} {
			r.commit(t, r.server.State(), func(x *Txn) {
				x.PutTable(&Table{Table: schema.Table{Name: name, ID: name}})
				for i := range partitionsPerTable {
					x.PutPartition(&Partition{Group: x.NewGroup(), TableID: name, Lo: []byte{byte(i >> 8), byte(i)}})
				}
			})
			r.follow(t)
		}
		_, err := r.poll(t, false)
		check(t, err)
		putTag := func(x *Txn) {
			table, _ := x.Table("a")
			table.Tags = map[string]string{"revision": fmt.Sprint(x.state.Revision)}
			x.PutTable(table)
		}
		for range maxEarlierBytes / len(tableKey("a")) { // until the head record has its full size
			r.commit(t, r.server.State(), putTag)
			r.follow(t)
		}
		_, err = r.poll(t, false)
		check(t, err)
		return r.costOf(t, putTag), r.costOf(t, func(x *Txn) {
			p, _ := x.Partition(2)
			p.NextReplica++
			x.PutPartition(p)
		})
	}
	smallTag, smallMove := measure(25)
	tag, move := measure(2500)
	t.Logf("tag: %+v and %+v; move: %+v and %+v", smallTag, tag, smallMove, move)
	if tag.objects > 2*smallTag.objects || tag.bytes > 2*smallTag.bytes || tag.reply > smallTag.reply+32 {
		t.Errorf("a tag costs %+v at 10,000 partitions and %+v at 100", tag, smallTag)
	}
	// State.Groups is a plain map, so each of the two nodes copies it once.
	const copies = 2 * 10_000 * 48
	if move.objects > 2*smallMove.objects || move.bytes > smallMove.bytes+copies || move.reply > smallMove.reply+32 {
		t.Errorf("a move costs %+v at 10,000 partitions and %+v at 100", move, smallMove)
	}
}
