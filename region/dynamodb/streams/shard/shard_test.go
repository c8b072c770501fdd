package shard

import (
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/journal"
)

func TestEventID(t *testing.T) {
	type input struct {
		table  catalog.Table
		number string
		journal.Event
	}
	id := func(change func(*input)) string {
		in := input{number: "17", Event: journal.Event{Kind: journal.Modified, Origin: journal.LocalWrite, Millis: 5, Key: []byte("k"), New: []byte("v")}}
		change(&in)
		return eventID(&in.table, in.number, &in.Event)
	}
	// Consumers store IDs, so no release may change them.
	const golden = "d7e17f0e436c7470a51d2f3756e8db1d"
	if got := id(func(in *input) { in.table.ID = "of any replica" }); got != golden {
		t.Errorf("got %s, want %s", got, golden)
	}
	if got := id(func(in *input) { in.Origin = journal.UnknownOrigin }); got != "17" {
		t.Errorf("a record of an earlier release has the ID %s", got)
	}
	for what, change := range map[string]func(*input){
		"table":  func(in *input) { in.table.HashSeed[0] = 1 },
		"number": func(in *input) { in.number = "18" },
		"time":   func(in *input) { in.Millis++ },
		"kind":   func(in *input) { in.Kind = journal.Inserted },
		"key":    func(in *input) { in.Key = []byte("l") },
		"image":  func(in *input) { in.New = []byte("w") },
		"side":   func(in *input) { in.Old, in.New = in.New, nil },
	} {
		if id(change) == golden {
			t.Errorf("another %s has the same ID", what)
		}
	}
}
