package strong

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// A table that was global keeps its tombstones for a while. A conversion would drop an item that they hide.
func TestEmptinessCheckReadsPastTombstones(t *testing.T) {
	const tombstones = 10_000 // a full page
	f := new(fleet)
	f.run(t, func(t *testing.T, a, _, _ *fleetHost) {
		ctx, pk := t.Context(), schema.KeyAttribute{Name: "pk", Kind: item.S}
		sk := schema.KeyAttribute{Name: "sk", Kind: item.S}
		_, err := a.regional.CreateTable(ctx, schema.Table{Name: "orders", Partition: pk, Sort: &sk, Attributes: []schema.KeyAttribute{pk, sk}}, nil)
		f.must(err)
		f.await("the table", func() bool { return a.state().Tables["orders"].Status == catalog.Active })
		table := a.state().Tables["orders"]

		var writes []router.TableCommand
		remote := hlc.Version{Time: hlc.FromMillis(time.Now().UnixMilli()), Region: "eu"}
		for i := range tombstones + 1 {
			it := item.Encode(item.NewItem(
				item.Attribute{Name: "pk", Value: item.String("k")}, item.Attribute{Name: "sk", Value: item.String(fmt.Sprintf("%05d", i))}))
			key, err := table.EncodeKeyOf(it)
			f.must(err)
			cmd := &command.Command{Kind: command.Merge, Key: key, Version: remote}
			if i == tombstones {
				cmd.Item = it
			}
			writes = append(writes, router.TableCommand{Table: table, Command: cmd})
		}
		for some := range slices.Chunk(writes[:tombstones], 500) {
			f.must(firstFailure(a.regional.Router().ExecuteAll(ctx, some)))
		}
		check := fences{a.regional}
		if err := check.requireEmpty(ctx, table); err != nil {
			t.Errorf("only tombstones: %v", err)
		}

		f.must(firstFailure(a.regional.Router().ExecuteAll(ctx, writes[tombstones:])))
		page, err := a.regional.Router().Page(ctx, table, machine.PageRequest{Limit: 1}, true)
		if err != nil || !bytes.Equal(page.Last, writes[tombstones-1].Command.Key) {
			t.Fatalf("the first page does not end at the last tombstone: %+v, %v", page, err)
		}
		if err := check.requireEmpty(ctx, table); storage.KindOf(err) != storage.Validation {
			t.Errorf("an item after the tombstones: got %v, want a refusal", err)
		}
	})
}
