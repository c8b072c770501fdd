package txncheck

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	began     = 100 * machine.TokenWindow
	committed = began + 40
)

// fakeGroup returns one record in each page, and an empty page at the end.
type fakeGroup struct {
	end            int64
	locks, commits []machine.TxnRecord
	err            error
}

var executing sync.Mutex

func (g *fakeGroup) Execute(_ context.Context, c *command.Command) (command.Result, error) {
	executing.Lock()
	defer executing.Unlock()
	i := slices.IndexFunc(g.locks, func(r machine.TxnRecord) bool { return r.ID == c.Txn.ID && slices.Equal(r.Key, c.Key) })
	if i < 0 || c.Kind != command.Finish || c.Txn.Decision != command.Committed || c.Txn.Millis != committed {
		return command.Result{}, errors.New("unexpected command")
	}
	g.commits = append(g.commits, g.locks[i])
	g.locks = slices.Concat(g.locks[:i], g.locks[i+1:])
	return command.Result{}, nil
}

func (g *fakeGroup) ScanTxns(_ context.Context, req machine.TxnScan, visit func(machine.TxnPage) error) error {
	if g.err != nil {
		return g.err
	}
	records := g.commits
	if req.Kind == machine.LockedItems {
		records = g.locks
	}
	for i, r := range records {
		if r.Millis < req.Since {
			continue
		}
		if err := visit(machine.TxnPage{Records: records[i : i+1], RecoveredAt: g.end}); err != nil {
			return err
		}
	}
	return visit(machine.TxnPage{RecoveredAt: g.end})
}

// run checks the tables "a" and "b", which have one partition each.
func run(t *testing.T, a, b *fakeGroup) (Result, error) {
	tables := map[string]*catalog.Table{
		"a": {Partitions: []*catalog.Partition{{Group: 1, TableID: "a"}}},
		"b": {Partitions: []*catalog.Partition{{Group: 2, TableID: "b"}}},
	}
	return Run(t.Context(), tables, func(id cluster.GroupID) Group { return []*fakeGroup{a, b}[id-1] })
}

func TestRun(t *testing.T) {
	id, key := command.NewTxnID(began, [8]byte{1}), []byte("k")
	in := func(table string) []command.ItemRef { return []command.ItemRef{{Table: table, Key: key}} }
	naming := func(table string) []machine.TxnRecord {
		return []machine.TxnRecord{{Key: key, ID: id, Millis: committed, Others: in(table)}}
	}
	done, partial := fakeGroup{end: committed + 1, commits: naming("b")}, []*Partial{{ID: id, Millis: committed, Kept: in("a"), Lost: in("b")}}
	for name, c := range map[string]struct {
		a, b      fakeGroup
		want      Result
		locksLeft int
	}{
		"whole":                  {a: done, b: fakeGroup{end: committed, commits: naming("a")}},
		"whole, and later log":   {a: done, b: fakeGroup{end: began + rememberedMillis - 1, commits: naming("a")}},
		"lock is completed":      {a: done, b: fakeGroup{end: began, locks: naming("a")}},
		"undecided":              {a: fakeGroup{end: began}, b: fakeGroup{end: began, locks: naming("a")}, locksLeft: 1},
		"log ends before":        {a: done, b: fakeGroup{end: began - 1}, want: Result{Partial: partial}},
		"log ends at the commit": {a: done, b: fakeGroup{end: committed}, want: Result{Partial: partial}},
		"log of deposed leader":  {a: done, b: fakeGroup{end: began + rememberedMillis - 1}, want: Result{Partial: partial}},
		"outcome has expired":    {a: done, b: fakeGroup{end: began + rememberedMillis}},
		"table was deleted":      {a: fakeGroup{end: committed, commits: naming("c")}, b: fakeGroup{end: began}},
		"no copy":                {a: done, want: Result{Partial: partial, Gaps: []Gap{{Table: "b"}}}},
		"old copy":               {a: done, b: fakeGroup{end: 1}, want: Result{Partial: partial, Gaps: []Gap{{Table: "b", Millis: 1}}}},
		"damaged copy":           {a: done, b: fakeGroup{err: host.ErrQuarantined}, want: Result{Gaps: []Gap{{Table: "b", Damaged: true}}}},
	} {
		t.Run(name, func(t *testing.T) {
			for range 2 { // another coordinator finds the same
				if got, err := run(t, &c.a, &c.b); err != nil || !reflect.DeepEqual(got, c.want) || len(c.b.locks) != c.locksLeft {
					t.Fatalf("got %+v and %d locks, %v; want %+v and %d", got, len(c.b.locks), err, c.want, c.locksLeft)
				}
			}
		})
	}
}

func TestUnavailablePartitionFailsTheCheck(t *testing.T) {
	if _, err := run(t, &fakeGroup{}, &fakeGroup{err: context.DeadlineExceeded}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestLongListIsCounted(t *testing.T) {
	const placeBytes, omitted = 2048, 7
	const listed = maxListedBytes / (2 * placeBytes)
	a, key := &fakeGroup{end: committed}, make([]byte, placeBytes-len("a"))
	for i := range int64(listed + omitted) {
		a.commits = append(a.commits, machine.TxnRecord{
			Key: key, ID: command.NewTxnID(began-i, [8]byte{}), Millis: committed, Others: []command.ItemRef{{Table: "b", Key: key}},
		})
	}
	if got, err := run(t, a, &fakeGroup{}); err != nil || len(got.Partial) != listed || got.Omitted != omitted {
		t.Errorf("listed %d and omitted %d, %v; want %d and %d", len(got.Partial), got.Omitted, err, listed, omitted)
	}
}
