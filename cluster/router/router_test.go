package router

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// region is a fake with a catalog, and partitions that commit immediately and share a keyspace.
type region struct {
	t       *testing.T
	engine  *engine.Engine
	catalog *catalog.Catalog

	mu    sync.Mutex
	parts map[cluster.GroupID]*machine.Partition
	// refused is called after the first request that came to the wrong partition.
	refused func()
}

func newRegion(t *testing.T) *region {
	t.Helper()
	r := &region{t: t, engine: machinetest.Engine(t), parts: map[cluster.GroupID]*machine.Partition{}}
	r.hold(cluster.CatalogGroup, "", "")
	r.catalog = catalog.New(source{r}, slog.New(slog.DiscardHandler))
	r.catalog.Follow()
	return r
}

func (r *region) close() { r.catalog.Close() }

func (r *region) hold(id cluster.GroupID, lo, hi string) {
	r.t.Helper()
	p, err := machinetest.Create(r.engine, layout.Meta{Group: uint64(id), Lo: []byte(lo), Hi: []byte(hi)}, "here")
	if err != nil {
		r.t.Fatal(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.parts[id] = p
}

func (r *region) part(id cluster.GroupID) *machine.Partition {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.parts[id]
}

func (r *region) apply(id cluster.GroupID, cmd *command.Command) (command.Result, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return machinetest.Apply(r.parts[id], command.Batch{Level: command.NewestVersion, Time: 1, WallMillis: time.Now().UnixMilli()}, cmd)
}

// record enters partitions of the table into the catalog.
func (r *region) record(parts ...*catalog.Partition) {
	err := r.catalog.Update(context.Background(), func(txn *catalog.Txn) error {
		txn.PutTable(&catalog.Table{Table: schema.Table{ID: "t", Name: "t"}, Status: catalog.Active})
		for _, p := range parts {
			p.TableID = "t"
			txn.PutPartition(p)
		}
		return nil
	})
	if err != nil {
		r.t.Error(err)
	}
}

// ExecuteAll, Get and Page implement the dispatcher.
func (r *region) ExecuteAll(_ context.Context, writes []dispatch.Write) []dispatch.Outcome {
	outcomes := make([]dispatch.Outcome, len(writes))
	for i, w := range writes {
		outcomes[i].Result, outcomes[i].Err = r.apply(w.Target.Group, w.Command)
		if isMisrouted(outcomes[i]) {
			r.refuse()
		}
	}
	return outcomes
}

// refuse calls refused, the first time.
func (r *region) refuse() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refused != nil {
		r.refused()
		r.refused = nil
	}
}

func (r *region) GetAll(_ context.Context, t dispatch.Target, keys [][]byte) ([]layout.Record, error) {
	return r.part(t.Group).GetAll(keys)
}

func (r *region) TokenUsed(_ context.Context, t dispatch.Target, key []byte, token *command.Txn, nowMillis int64) (bool, error) {
	return r.part(t.Group).TokenUsed(key, token, nowMillis)
}

func (r *region) Get(_ context.Context, t dispatch.Target, key []byte, _ bool) (layout.Record, error) {
	return r.part(t.Group).Get(key)
}

func (r *region) Page(_ context.Context, t dispatch.Target, q machine.PageRequest, _ bool) (machine.Page, error) {
	page, err := r.part(t.Group).Page(q)
	if err != nil {
		r.refuse()
	}
	return page, err
}

func (r *region) Events(_ context.Context, t dispatch.Target, q dispatch.EventsRequest) (journal.Events, error) {
	return r.part(t.Group).Events(q.From, q.Limit, q.MaxBytes)
}

func (r *region) Compare(_ context.Context, t dispatch.Target, from []byte, limit int) (machine.Compared, error) {
	return r.part(t.Group).Compare(from, limit)
}

func (r *region) Digest(_ context.Context, t dispatch.Target, q machine.DigestRequest) (machine.Digest, error) {
	return r.part(t.Group).Digest(q)
}

func (r *region) Versions(ctx context.Context, t dispatch.Target, lo, hi []byte, limit int) (dispatch.Versions, error) {
	page, err := r.Page(ctx, t, machine.PageRequest{Lo: lo, Hi: hi, Limit: limit, WithTombstones: true}, true)
	return dispatch.Versions{Page: page}, err
}

func (*region) HasPeer(cluster.GroupID) bool { return false }

func (r *region) Clashes(_ context.Context, t dispatch.Target, req dispatch.ConflictsRequest) (c dispatch.Conflicts, err error) {
	c.Conflicts, c.Next, err = r.part(t.Group).Conflicts(req.From, req.Limit, req.MaxBytes)
	return c, err
}

type source struct{ *region }

func (s source) Local() *machine.Partition { return s.part(cluster.CatalogGroup) }

func (s source) Watch(ctx context.Context, _ uint64) (catalog.Delta, error) {
	<-ctx.Done()
	return catalog.Delta{}, ctx.Err()
}

func (s source) Get(_ context.Context, key []byte) (layout.Record, error) { return s.Local().Get(key) }

func (s source) Execute(_ context.Context, cmd *command.Command) (command.Result, error) {
	return s.apply(cluster.CatalogGroup, cmd)
}

// TestPageByAnOldCatalog reads with a catalog that predates a partition split. No item may
// be missing or duplicated.
func TestPageByAnOldCatalog(t *testing.T) {
	for _, reverse := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRegion(t)
			defer r.close()
			r.record(&catalog.Partition{Group: 2, Hi: []byte("f")}, &catalog.Partition{Group: 3, Lo: []byte("f")})
			r.hold(2, "", "f")
			r.hold(3, "f", "m")
			r.hold(4, "m", "")
			var want []string
			for id, keys := range map[cluster.GroupID]string{2: "ad", 3: "fgh", 4: "mnz"} {
				for _, k := range keys {
					it := item.Encode(item.NewItem(item.Attribute{Name: "pk", Value: item.String(string(k))}))
					if res, err := r.apply(id, &command.Command{Kind: command.Put, Key: []byte(string(k)), Item: it}); err != nil || res.Err != nil {
						t.Fatal(err, res.Err)
					}
					want = append(want, string(k))
				}
			}
			slices.Sort(want)
			if reverse {
				slices.Reverse(want)
			}
			r.refused = func() {
				go r.record(&catalog.Partition{Group: 3, Lo: []byte("f"), Hi: []byte("m")}, &catalog.Partition{Group: 4, Lo: []byte("m")})
			}
			router := &Router{catalog: r.catalog, dispatcher: r}
			table, _ := router.Table("t")
			page, err := router.Page(t.Context(), table, machine.PageRequest{Reverse: reverse}, true)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, encoded := range page.Items {
				v, _, err := encoded.Attribute("pk")
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, v.Str())
			}
			if fmt.Sprint(got) != fmt.Sprint(want) || page.Count != len(want) || r.refused != nil {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}
