package systable_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/e2e/sim/simregion"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const space = "test"

// inRegion runs a test with a client on the first of the nodes.
func inRegion(t *testing.T, ids []cluster.NodeID, test func(*testing.T, *simregion.Region, *systable.Table)) {
	synctest.Test(t, func(t *testing.T) {
		r := simregion.New(t)
		r.Start(ids...)
		test(t, r, systable.New(r.Nodes[ids[0]]))
	})
}

var (
	oneNode    = []cluster.NodeID{"a"}
	threeNodes = []cluster.NodeID{"a", "b", "c"}
)

func put(t *testing.T, table *systable.Table, keys ...string) {
	t.Helper()
	var records []systable.Record
	for _, key := range keys {
		records = append(records, systable.Record{Key: key, Value: []byte(key)})
	}
	if err := table.Put(t.Context(), space, records...); err != nil {
		t.Fatal(err)
	}
}

func wantKeys(t *testing.T, table *systable.Table, r systable.Range, want ...string) {
	t.Helper()
	records, err := table.List(t.Context(), space, r)
	var got []string
	for _, record := range records {
		got = append(got, record.Key)
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("List(%+v) = %q, %v; want %q", r, got, err, want)
	}
}

func TestOnlyWritesCreateTheTable(t *testing.T) {
	inRegion(t, threeNodes, func(t *testing.T, r *simregion.Region, table *systable.Table) {
		if _, err := table.Get(t.Context(), space, "k"); !errors.Is(err, systable.ErrNotFound) {
			t.Errorf("Get: %v", err)
		}
		wantKeys(t, table, systable.Range{})
		if err := table.Delete(t.Context(), space, "k"); err != nil || table.Exists() {
			t.Fatalf("Delete: %v; the table exists: %t", err, table.Exists())
		}
		// All nodes race to create the table, and then to increment one record.
		var wg sync.WaitGroup
		for _, n := range r.Nodes {
			wg.Go(func() {
				for range 5 {
					if _, err := systable.New(n).Update(t.Context(), space, "k", func(r *systable.Record) error {
						r.Value = append(r.Value, '+')
						return nil
					}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		if record, err := table.Get(t.Context(), space, "k"); err != nil || len(record.Value) != 15 {
			t.Errorf("after 15 updates: %q, %v", record.Value, err)
		}
		if s := r.Nodes["a"].Catalog().State(); len(s.Groups) != 2 || len(s.TableNames()) != 0 {
			t.Errorf("the catalog has %d groups and the tables %v", len(s.Groups), s.TableNames())
		}
	})
}

func TestRanges(t *testing.T) {
	inRegion(t, oneNode, func(t *testing.T, _ *simregion.Region, table *systable.Table) {
		put(t, table, "a", "a\x00", "ab", "b", "\xff", "\xff\xff")
		if err := table.Put(t.Context(), space+"/other", systable.Record{Key: "a"}); err != nil {
			t.Fatal(err)
		}
		wantKeys(t, table, systable.Range{}, "a", "a\x00", "ab", "b", "\xff", "\xff\xff")
		wantKeys(t, table, systable.Range{Prefix: "a"}, "a", "a\x00", "ab")
		wantKeys(t, table, systable.Range{Prefix: "\xff"}, "\xff", "\xff\xff")
		wantKeys(t, table, systable.Range{After: "a", Before: "b"}, "a\x00", "ab")
		wantKeys(t, table, systable.Range{Prefix: "a", Reverse: true, Limit: 2}, "ab", "a\x00")
		wantKeys(t, table, systable.Range{After: "b", Before: "a"})
		// Bounds may come from a client's pagination token.
		long := strings.Repeat("x", 5000)
		wantKeys(t, table, systable.Range{Prefix: long})
		wantKeys(t, table, systable.Range{After: "b" + long}, "\xff", "\xff\xff")
		wantKeys(t, table, systable.Range{Before: "a" + long}, "a", "a\x00", "ab")
	})
}

func TestLargeRecordsSpanBatchesAndPages(t *testing.T) {
	inRegion(t, oneNode, func(t *testing.T, _ *simregion.Region, table *systable.Table) {
		var records []systable.Record
		var keys []string
		for i := range 7 {
			keys = append(keys, fmt.Sprintf("%0*d", systable.MaxKeyBytes, i))
			records = append(records, systable.Record{Key: keys[i], Value: bytes.Repeat([]byte{1}, systable.MaxValueBytes)})
		}
		if err := table.Put(t.Context(), space, records...); err != nil {
			t.Fatal(err)
		}
		for _, bad := range []systable.Record{{}, {Key: keys[0] + "x"}, {Key: "k", Value: make([]byte, systable.MaxValueBytes+1)}} {
			if err := table.Put(t.Context(), space, bad); storage.KindOf(err) != storage.Validation {
				t.Errorf("a key of %d and a value of %d bytes: %v", len(bad.Key), len(bad.Value), err)
			}
		}
		wantKeys(t, table, systable.Range{}, keys...)
		slices.Reverse(keys)
		wantKeys(t, table, systable.Range{Reverse: true}, keys...)
	})
}

func TestCommitIsAtomic(t *testing.T) {
	inRegion(t, oneNode, func(t *testing.T, _ *simregion.Region, table *systable.Table) {
		revision, err := table.CompareAndPut(t.Context(), space, systable.Record{Key: "a"})
		if err != nil {
			t.Fatal(err)
		}
		for _, stale := range []systable.Revision{0, revision - 1} {
			if _, err := table.Commit(t.Context(),
				systable.Write{Space: space, Record: systable.Record{Key: "b"}},
				systable.Write{Space: space, Record: systable.Record{Key: "a", Revision: stale}, Compare: true, Delete: true},
			); !errors.Is(err, systable.ErrConflict) {
				t.Errorf("revision %d: %v", stale, err)
			}
		}
		wantKeys(t, table, systable.Range{}, "a")
		if err := table.CompareAndDelete(t.Context(), space, "a", revision); err != nil {
			t.Error(err)
		}
		wantKeys(t, table, systable.Range{})
	})
}

func TestExpiredRecordsAreAbsentAndThenDeleted(t *testing.T) {
	inRegion(t, oneNode, func(t *testing.T, r *simregion.Region, table *systable.Table) {
		expires := time.Now().Add(10 * time.Second)
		if err := table.Put(t.Context(), space, systable.Record{Key: "a", Expires: expires}, systable.Record{Key: "b", Expires: expires}); err != nil {
			t.Fatal(err)
		}
		wantKeys(t, table, systable.Range{}, "a", "b")
		time.Sleep(time.Until(expires.Add(time.Second)))
		wantKeys(t, table, systable.Range{})
		if _, err := table.CompareAndPut(t.Context(), space, systable.Record{Key: "a"}); err != nil {
			t.Errorf("replace an expired record: %v", err)
		}
		n := r.Nodes["a"]
		r.Await("TTL has deleted the other record", func() bool {
			page, err := n.Router().Page(t.Context(), n.Catalog().State().System, machine.PageRequest{}, true)
			return err == nil && page.Count == 1
		})
	})
}

func TestTableMovesOffDrainedNodes(t *testing.T) {
	inRegion(t, threeNodes, func(t *testing.T, r *simregion.Region, table *systable.Table) {
		put(t, table, "before")
		r.Start("d")
		if err := r.Nodes["b"].Rebalancer.Decommission(t.Context(), "a", catalog.Drained, false); err != nil {
			t.Fatal(err)
		}
		r.Await("node a has no peers", func() bool { return len(r.Nodes["a"].Host().Groups()) == 0 })
		put(t, table, "drained")
		r.Stop("a")
		r.Stop("b")
		r.SystemLeader()
		wantKeys(t, systable.New(r.Nodes["d"]), systable.Range{}, "before", "drained")
	})
}

func TestTableSurvivesForcedRecovery(t *testing.T) {
	inRegion(t, threeNodes, func(t *testing.T, r *simregion.Region, table *systable.Table) {
		put(t, table, "before")
		time.Sleep(time.Second)
		r.Recover("a")
		table = systable.New(r.Nodes["a"])
		put(t, table, "recovered")
		r.Start("b", "c")
		r.Await("the table has three peers again", func() bool {
			return len(r.Nodes["b"].Host().Groups()) == 2 && len(r.Nodes["c"].Host().Groups()) == 2
		})
		wantKeys(t, systable.New(r.Nodes["c"]), systable.Range{}, "before", "recovered")
	})
}

// Canceling an import and deleting a table free space, and both write to the system table.
func TestFullDisksAcceptWrites(t *testing.T) {
	inRegion(t, threeNodes, func(t *testing.T, r *simregion.Region, table *systable.Table) {
		r.FreeBytes.Store(32 << 20)
		r.Await("the disks are full", func() bool { return r.Nodes["a"].Host().TightNode("b") })
		put(t, table, "created")
		time.Sleep(5 * time.Second)
		put(t, table, "later")
		wantKeys(t, table, systable.Range{}, "created", "later")
	})
}

func TestOneFullDiskTakesNoRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		r := simregion.New(t)
		r.Configure = func(c *node.Config) {
			usual := c.FreeSpace
			c.FreeSpace = func(dir string) (engine.Space, error) {
				space, err := usual(dir)
				if c.ID == "c" && full.Load() {
					space.Free = 8 << 20
				}
				return space, err
			}
		}
		r.Start(threeNodes...)
		table := systable.New(r.Nodes["a"])
		put(t, table, "created")
		id := r.Nodes["a"].Catalog().State().System.Partitions[0].Group
		items := func() int64 {
			if g, ok := r.Nodes["c"].Host().Group(id); ok {
				return g.Machine().Meta().Items
			}
			return 0
		}
		r.Await("the first record on c", func() bool { return items() == 1 })
		full.Store(true)
		time.Sleep(10 * time.Second) // for several checks of the disk
		put(t, table, "later")
		time.Sleep(5 * time.Second)
		if items() != 1 {
			t.Error("the full node took a record")
		}
		full.Store(false)
		r.Await("c to catch up", func() bool { return items() == 2 })
	})
}

func TestLossOfQuorumLeavesNodesReady(t *testing.T) {
	inRegion(t, []cluster.NodeID{"a", "b", "c", "d", "e"}, func(t *testing.T, r *simregion.Region, table *systable.Table) {
		put(t, table, "created")
		state := r.Nodes["a"].Catalog().State()
		// Those outside the catalog come first, so that it keeps its quorum.
		var outside, inside []cluster.NodeID
		for _, peer := range state.System.Partitions[0].Peers {
			if _, ok := state.Groups[cluster.CatalogGroup].PeerOn(peer.Node); ok {
				inside = append(inside, peer.Node)
			} else {
				outside = append(outside, peer.Node)
			}
		}
		nodes := append(outside, inside...)
		survivor := nodes[2]
		ready := func() bool { return r.Nodes[survivor].Ready() == nil }
		r.Await("readiness", ready)
		r.Stop(nodes[0])
		r.Stop(nodes[1])
		time.Sleep(20 * time.Second) // beyond every timeout for a leader
		r.Await("readiness without the system table", ready)

		r.Stop(survivor)
		r.Start(survivor)
		time.Sleep(5 * time.Second)
		if ready() {
			t.Error("a rolling restart would continue at once")
		}
		time.Sleep(time.Minute)
		r.Await("readiness after a restart", ready)
	})
}

func TestFullDiskIsNamed(t *testing.T) {
	for _, ids := range [][]cluster.NodeID{oneNode, threeNodes} {
		inRegion(t, ids, func(t *testing.T, r *simregion.Region, table *systable.Table) {
			time.Sleep(5 * time.Second) // for the cluster version
			free := r.FreeBytes.Swap(8 << 20)
			time.Sleep(5 * time.Second)
			putErr := table.Put(t.Context(), space, systable.Record{Key: "k"})
			_, getErr := table.Get(t.Context(), space, "k")
			_, listErr := table.List(t.Context(), space, systable.Range{})
			for _, err := range []error{putErr, getErr, listErr} {
				if storage.KindOf(err) != storage.Full || !strings.Contains(err.Error(), "the system table") || !strings.Contains(err.Error(), "8 MiB free") {
					t.Errorf("%d nodes: %v", len(ids), err)
				}
			}
			r.FreeBytes.Store(free)
			r.Await("a write", func() bool { return table.Put(t.Context(), space, systable.Record{Key: "k"}) == nil })
		})
	}
}
