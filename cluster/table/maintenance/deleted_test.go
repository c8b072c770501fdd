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
	for name, held := range map[string]string{"drained": machine.FencePrefix + "1", "read-only": machine.ReadOnlyFencePrefix + "1", "regional": ""} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.change(enableStream)
				r.fill(10, 0)
				if held != "" {
					fence := command.ConsumerChange{Op: command.Register, Name: held}
					if res := r.apply(&command.Command{Kind: command.Consumer, Consumer: fence}); res.Err != nil {
						t.Fatal(res.Err)
					}
				}
				r.change(deleteTable)
				r.until("an empty partition", func() bool { return r.meta().Items == 0 })
				r.staysIdle()
				if !r.meta().Emptied {
					t.Error("the partition is not marked as emptied")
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
