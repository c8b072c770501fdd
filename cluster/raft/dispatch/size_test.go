package dispatch

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/item/itemtest"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

// Two regions overwrite the largest item in turns, so each write leaves a conflict and a
// stream record with two images.
func TestStreamAndConflictRepliesFit(t *testing.T) {
	p := machinetest.New(t, layout.Meta{Group: 2}, "home")
	apply := func(c *command.Command) {
		if res, err := machinetest.Apply(p, command.Batch{Level: command.NewestVersion, Time: 1, WallMillis: 1}, c); err != nil || res.Err != nil {
			t.Fatal(err, res.Err)
		}
	}
	apply(&command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, Stream: command.StreamSettings{ID: 1, View: command.ViewBoth}}})
	regions := []string{"east", "west"}
	var items []item.Encoded
	for _, name := range regions {
		items = append(items, item.Encode(itemtest.Fill(item.Item{}.With(name, item.Null()), limits.MaxItemSize)))
	}
	for i := range 8 {
		apply(&command.Command{
			Kind: command.Merge, Key: make([]byte, limits.MaxTableKeyBytes), Item: items[i%2], Saw: []byte{},
			Version: hlc.Version{Time: hlc.FromMillis(int64(i + 1)), Region: regions[i%2]},
		})
	}
	events, err := p.Events(2, 1000, limits.MaxPageSize)
	if n := len(appendEvents(nil, events)); err != nil || n < 2*len(items[0]) || n > limits.LegacyMessageBytes {
		t.Errorf("stream records take %d bytes: %v", n, err)
	}
	conflicts, err := (&ConflictsRequest{Limit: 1000, MaxBytes: limits.MaxPageSize}).read(p)
	if n := len(appendConflicts(nil, conflicts)); err != nil || n < len(items[0]) || n > limits.LegacyMessageBytes {
		t.Errorf("conflicts take %d bytes: %v", n, err)
	}
}
