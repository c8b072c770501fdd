package router

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// commitOnly commits a transaction, and leaves its secondaries locked.
func (b *bank) commitOnly(r *Router, cmds []TableCommand) {
	if decision, err := r.commit(b.t.Context(), b.lockItems(r, cmds)); decision != command.Committed {
		b.t.Fatal(decision, err)
	}
}

func TestPageOmitsItemsThatTransactionsHaveDeleted(t *testing.T) {
	for _, c := range []struct {
		reverse          bool
		limit, itemBytes int
	}{{false, 1, 1}, {true, 1, 1}, {false, 2, 1}, {false, 0, 390_000}, {true, 1, 390_000}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
				const items, survivor = 17, 8
				for i := range items {
					key := []byte{'x', byte(i)}
					it := item.Encode(item.NewItem(item.Attribute{Name: "v", Value: item.String(strings.Repeat("v", c.itemBytes+i))}))
					b.must(failure(r.Execute(t.Context(), b.table, &command.Command{Kind: command.Put, Key: key, Item: it})))
					if i != survivor {
						b.commitOnly(r, []TableCommand{b.move(0, 1, 0)[0], {Table: b.table, Command: &command.Command{Kind: command.Delete, Key: key}}})
					}
				}
				var found []item.Encoded
				for req, more := (machine.PageRequest{Lo: []byte("x"), Limit: c.limit, Reverse: c.reverse}), true; more; {
					page, err := r.Page(t.Context(), b.table, req, true)
					b.must(err)
					if found, more = append(found, page.Items...), page.More; len(found) == 0 && c.itemBytes == 1 {
						t.Error("the first page is empty, although the deleted items are small")
					}
					if c.reverse {
						req.Hi = page.Last
					} else {
						req.Lo = append(slices.Clone(page.Last), 0)
					}
				}
				want, err := r.Get(t.Context(), b.table, []byte{'x', survivor}, true)
				if err != nil || len(found) != 1 || !found[0].Equal(want) {
					t.Errorf("the pages have %d items, want only item %d: %v", len(found), survivor, err)
				}
			})
		})
	}
}

// unrefreshed is a catalog that stays at an old revision until it is refreshed.
type unrefreshed struct {
	*catalog.Catalog
	state *catalog.State
}

func (c *unrefreshed) State() *catalog.State { return c.state }

func (c *unrefreshed) Refresh(context.Context) error {
	c.state = c.Catalog.State()
	return nil
}

func TestReadResolvesALockWhosePrimaryIsInANewTable(t *testing.T) {
	inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
		behind, added := b.router(nil), &catalog.Table{Status: catalog.Active}
		behind.catalog = &unrefreshed{b.catalog, b.catalog.State()}
		added.ID, added.Name = "new", "new"
		b.hold(5, "", "")
		b.update(func(x *catalog.Txn) {
			x.PutTable(added)
			x.PutPartition(&catalog.Partition{Group: 5, TableID: added.ID})
		})
		b.commitOnly(r, []TableCommand{
			{Table: added, Command: &command.Command{Kind: command.Check, Key: []byte("z")}},
			{Table: b.table, Command: &command.Command{Kind: command.Delete, Key: []byte("a")}},
		})
		if it, err := behind.Get(t.Context(), b.table, []byte("a"), true); it != nil || err != nil {
			t.Errorf("the deleted item is %x: %v", it, err)
		}
	})
}

// Resolving a lock adds or removes a deletion, so each read of the page may end at another key.
func TestPageResolvesLocksAtTheGarbageLimit(t *testing.T) {
	// Each letter is a key. It is deleted (d) or stored (s), in upper case by a transaction that still locks it.
	const keys = "SSSSSDdDDSddSdsDDDdSsdddDSDdSSSSS"
	for _, req := range []machine.PageRequest{{}, {Reverse: true}, {Limit: 1}, {Limit: 1, Reverse: true}} {
		for req.MaxGarbage = 1; req.MaxGarbage < 6; req.MaxGarbage++ {
			inBank(t, command.NewestVersion, func(t *testing.T, b *bank, r *Router) {
				var got, want []item.Encoded
				for i, state := range keys {
					key, it := []byte{'x', byte(i)}, item.Encode(item.Item{}.With("v", item.String(fmt.Sprint(i))))
					first, last := &command.Command{Kind: command.Put, Key: key, Item: it}, &command.Command{Kind: command.Delete, Key: key}
					b.must(failure(r.Execute(t.Context(), b.table, new(*first))))
					if state == 's' || state == 'S' {
						b.must(failure(r.Execute(t.Context(), b.table, last)))
						last, want = first, append(want, it)
					}
					if state == 'D' || state == 'S' {
						b.commitOnly(r, []TableCommand{b.move(0, 1, 0)[0], {Table: b.table, Command: last}})
					} else {
						b.must(failure(r.Execute(t.Context(), b.table, last)))
					}
				}
				at := req
				at.Lo = []byte("x")
				for more, pages := true, 0; more; pages++ {
					page, err := r.Page(t.Context(), b.table, at, true)
					if err != nil || page.Garbage > req.MaxGarbage+1 || pages > len(keys) {
						t.Fatalf("%+v: page %d passed %d deletions: %v", req, pages, page.Garbage, err)
					}
					if got, more = append(got, page.Items...), page.More; req.Reverse {
						at.Hi = page.Last
					} else {
						at.Lo = append(slices.Clone(page.Last), 0)
					}
				}
				if req.Reverse {
					slices.Reverse(got)
				}
				if !slices.EqualFunc(got, want, item.Encoded.Equal) {
					t.Errorf("%+v: got %q, want %q", req, got, want)
				}
			})
		}
	}
}
