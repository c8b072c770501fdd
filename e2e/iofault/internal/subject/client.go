package main

import (
	"cmp"
	"errors"
	"strconv"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const tableName = "items"

func (r *region) createTable() error {
	n := r.nodes[subject]
	t, err := n.Lookup(tableName)
	if storage.KindOf(err) == storage.ResourceNotFound {
		id := schema.KeyAttribute{Name: "id", Kind: item.S}
		t, err = n.CreateTable(ctx, schema.Table{Name: tableName, Partition: id, Attributes: []schema.KeyAttribute{id}, HashSeed: [16]byte{1}}, nil)
	}
	if err == nil && t.Status != catalog.Active {
		err = errors.New("the table is not active")
	}
	return err
}

func (r *region) table() (t *catalog.Table) {
	r.step("look up the table", func() (err error) {
		if t, err = r.nodes[subject].Lookup(tableName); storage.KindOf(err) == storage.ResourceNotFound {
			fail("wrong answer: %v", err)
		}
		return err
	})
	return t
}

func keyOf(t *catalog.Table, key int) (item.Item, []byte) {
	it := item.NewItem(item.Attribute{Name: "id", Value: item.String(strconv.Itoa(key))})
	encoded, err := t.EncodeKey(it)
	must(err)
	return it, encoded
}

// A span gives the keys from first up to end a value of a size, or deletes them.
type span struct{ first, end, size int32 }

func (r *region) write(spans ...span) {
	t := r.table()
	var pending []version
	for _, s := range spans {
		for key := s.first; key < s.end; key++ {
			pending = append(pending, version{Key: key, Round: r.ledger.round + 1, Size: s.size})
		}
	}
	r.ledger.record(pending...)
	r.step("write", func() (err error) {
		var commands []router.TableCommand
		for _, v := range pending {
			it, key := keyOf(t, int(v.Key))
			c := &command.Command{Kind: command.Delete, Key: key}
			if v.Size != deleted {
				c.Kind, c.Item = command.Put, item.Encode(it.With("v", item.String(v.value())))
			}
			commands = append(commands, router.TableCommand{Table: t, Command: c})
		}
		var acknowledged, rest []version
		for i, o := range r.nodes[subject].Router().ExecuteAll(ctx, commands) {
			v := pending[i]
			if v.Certain = o.Err == nil && o.Result.Err == nil; v.Certain {
				acknowledged = append(acknowledged, v)
			} else {
				rest, err = append(rest, v), cmp.Or[error](o.Err, o.Result.Err)
			}
		}
		r.ledger.record(acknowledged...)
		pending = rest
		return err
	})
}

// check compares consistent reads with the ledger. With a partner, which might answer them, it also
// reads each peer's own state.
func (r *region) check() {
	t, routes := r.table(), r.nodes[subject].Router()
	r.step("scan", func() error { return r.checkPage(routes.Page(ctx, t, machine.PageRequest{}, true)) })
	r.step("get", func() error {
		for key := 0; key < keys; key += 5 {
			_, encoded := keyOf(t, key)
			it, err := routes.Get(ctx, t, encoded, true)
			if err != nil {
				return err
			}
			if err := r.ledger.observe(key, attribute(it, "v")); err != nil {
				fail("wrong answer to a get: %v", err)
			}
		}
		return nil
	})
	if len(r.nodes) > 1 {
		r.step("scan the peers", r.checkPeers)
	}
}

func (r *region) checkPeers() error {
	a, errA := r.peer(subject)
	b, errB := r.peer(partner)
	if err := cmp.Or(errA, errB); err != nil {
		return err
	}
	if a.Withheld() || b.Withheld() || a.Machine().Meta().AppliedIndex != b.Machine().Meta().AppliedIndex {
		return errors.New("a peer has not caught up")
	}
	return cmp.Or(r.checkPage(a.Machine().Page(machine.PageRequest{})), r.checkPage(b.Machine().Page(machine.PageRequest{})))
}

func (r *region) checkPage(page machine.Page, err error) error {
	if err != nil {
		return err
	}
	var values [keys]string
	for _, it := range page.Items {
		key, err := strconv.Atoi(attribute(it, "id"))
		if err != nil || key < 0 || key >= keys || values[key] != "" {
			fail("wrong answer to a scan: item %q is unknown or repeated", attribute(it, "id"))
		}
		values[key] = attribute(it, "v")
	}
	for key, value := range values {
		if err := r.ledger.observe(key, value); err != nil {
			fail("wrong answer to a scan: %v", err)
		}
	}
	return nil
}

func attribute(it item.Encoded, name string) string {
	if it == nil {
		return ""
	}
	v, ok, err := it.Attribute(name)
	if err != nil || !ok {
		fail("wrong answer: an item lacks attribute %s (%v)", name, err)
	}
	return v.Str()
}
