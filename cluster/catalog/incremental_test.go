package catalog

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

func TestReadNextEqualsAScan(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	p, err := machinetest.Create(machinetest.Engine(t), layout.Meta{Group: 1}, "here")
	must(err)
	state := emptyState()
	commit := func(change func(*Txn)) (before *State, head layout.Record) {
		txn := &Txn{state: state, head: state.head, writes: map[string]any{}}
		change(txn)
		cmd, err := txn.command()
		must(err)
		_, err = machinetest.Apply(p, command.Batch{Level: command.NewestVersion, Time: 1}, cmd)
		must(err)
		state, err = Read(p)
		must(err)
		head, err = p.Get([]byte(headKey))
		must(err)
		return txn.state, head
	}
	put := func(size int) func(*Txn) {
		return func(txn *Txn) { txn.PutNode(&Node{ID: "a", Zone: strings.Repeat("z", size)}) }
	}
	commit(func(txn *Txn) { txn.PutRegion(&Region{ID: "r", Level: command.NewestVersion}) })

	// The record grows to several chunks, shrinks, and is deleted.
	for i, change := range []func(*Txn){put(1), put(900_000), put(1), put(500_000), func(txn *Txn) { txn.DeleteNode("a") }} {
		before, head := commit(change)
		d, ok := readNext(p, before, head)
		if !ok {
			t.Fatalf("change %d needs a scan", i)
		}
		got, err := before.apply(d)
		must(err)
		if !sameState(got, state) {
			t.Errorf("change %d: the state differs from that of a scan", i)
		}
	}

	before, first := commit(put(1))
	_, second := commit(put(2))
	if _, ok := readNext(p, before, first); ok {
		t.Error("a change during the read went unnoticed")
	}
	if _, ok := readNext(p, before, second); !ok {
		t.Error("two revisions need a scan")
	}
	for range maxEarlierBytes / len(nodeKey("a")) {
		_, second = commit(put(3))
	}
	if _, ok := readNext(p, before, second); ok {
		t.Error("a revision was skipped")
	}
}
