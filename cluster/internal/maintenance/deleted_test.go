package maintenance

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// The requests stand for those of a node whose catalog still lists the table.
func TestDeletedTableRefusesStaleRequests(t *testing.T) {
	for name, tt := range map[string]struct {
		level command.Level
		fence string
	}{
		"drained":           {command.NewestLevel, machine.FencePrefix + "1"},
		"drained version 7": {command.SeventhLevel, machine.FencePrefix + "1"},
		"read-only":         {command.NewestLevel, machine.ReadOnlyFencePrefix + "1"},
		"regional":          {level: command.NewestLevel},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, tt.level, func(t *testing.T, r *rig) {
				r.change(enableStream)
				r.fill(10, 0)
				if tt.fence != "" {
					fence := command.ConsumerChange{Op: command.Register, Name: tt.fence}
					if res := r.apply(&command.Command{Kind: command.Consumer, Consumer: fence}); res.Err != nil {
						t.Fatal(res.Err)
					}
				}
				r.change(deleteTable)
				r.until("an empty partition", func() bool { return r.meta().Items == 0 })
				r.staysIdle()
				if got := r.meta().Emptied; got != (tt.level >= command.LevelPurgeItems) {
					t.Errorf("Emptied = %t", got)
				}

				put := command.Command{Kind: command.Put, Key: []byte("0"), Item: item.Encode(item.Item{})}
				if res := r.apply(&put); res.Err == nil || res.Err.Kind != storage.ResourceNotFound {
					t.Errorf("a write returned %v, want ResourceNotFound", res.Err)
				}
				if _, err := r.partition.Get(put.Key); storage.KindOf(err) != storage.ResourceNotFound {
					t.Errorf("a read returned %v, want ResourceNotFound", err)
				}
			})
		})
	}
}
