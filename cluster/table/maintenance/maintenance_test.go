package maintenance

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func TestTTLChangeStopsExpiryWithinAStep(t *testing.T) {
	for name, tt := range map[string]struct {
		attribute            string
		items, padding, step int
	}{
		"disabled":        {"", 3 * stepItems, 0, stepItems},
		"other attribute": {"other", 3 * stepItems, 0, stepItems},
		"large items":     {"", 60, stepBytes / 10, 10},
	} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.change(enableTTL)
				r.fill(tt.items, tt.padding)
				r.until("expiry", func() bool { return r.meta().Items < int64(tt.items) })
				before := r.meta().Items
				r.change(func(t *catalog.Table) { t.Expires = tt.attribute })
				r.staysIdle()
				if deleted := before - r.meta().Items; deleted > int64(tt.step) {
					t.Errorf("%d items expired after the change, want at most %d", deleted, tt.step)
				}
			})
		})
	}
}

func TestNothingExpiresAfterApplySettings(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.fill(stepItems, 0)
		r.change(enableTTL)
		r.until("expiry", func() bool { return r.meta().Items < stepItems })
		disabled := *r.table() // the leader's catalog never learns of this
		disabled.Epoch, disabled.Expires = 2, ""
		r.down.Store(true)
		if err := r.ApplySettings(t.Context(), &disabled); err == nil {
			t.Error("settings were confirmed without a leader")
		}
		r.down.Store(false)
		if err := r.ApplySettings(t.Context(), &disabled); err != nil {
			t.Fatal(err)
		}
		before := r.meta().Items
		r.staysIdle()
		if after := r.meta().Items; after != before || after == 0 {
			t.Errorf("%d of %d items are left", after, before)
		}
		r.down.Store(true)
		r.remote.Store(true)
		if err := r.ApplySettings(t.Context(), &disabled); err != nil {
			t.Errorf("confirmed settings were sent again: %v", err)
		}
	})
}

func TestStreamDoesNotWaitForOrRestartABackfill(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		const items = 3 * stepItems
		r.fill(items, 0)
		r.change(addIndex)
		r.change(enableStream)
		if m := r.meta(); r.tended.Load() >= items || r.BackfillRemaining(&m) != items-stepItems {
			t.Errorf("the stream was enabled after %d items, with %d remaining", r.tended.Load(), r.BackfillRemaining(&m))
		}
		r.staysIdle()
		page, err := r.partition.Scan(machine.PageRequest{Index: r.table().Index("x").ID, CountOnly: true})
		if counted := r.meta().Counts.Indexes[0].Items; err != nil || page.Count != items || counted != items || r.tended.Load() != items {
			t.Errorf("indexed %d, counted %d and visited %d of %d items: %v", page.Count, counted, r.tended.Load(), items, err)
		}
		r.change(func(t *catalog.Table) { t.DropIndex("x") })
		r.staysIdle()
		if left, err := r.partition.StaleIndexEntries(1); err != nil || len(left) > 0 || !r.meta().Settings.Backfilled {
			t.Errorf("the index was not removed: %v", err)
		}
	})
}

func TestBackfillRestarts(t *testing.T) {
	for name, next := range map[string]command.Settings{
		"skipped epoch": {Epoch: 3},
		"TTL":           {Epoch: 2, TTLAttribute: "ttl"},
		"new index":     {Epoch: 2, Indexes: []index.Definition{{ID: 1}}},
	} {
		b := backfill{settings: command.Settings{Epoch: 1}, items: cursor{done: true}}
		if !b.retarget(next) || b.items.done {
			t.Errorf("%s: the backfill did not restart", name)
		}
	}
}

func TestEnablingAStreamTouchesNoItem(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.fill(10, 0)
		complete := func() bool { return r.meta().Settings.Backfilled }
		r.change(enableStream)
		if r.until("the stream", complete); r.tended.Load() != 0 {
			t.Errorf("%d items were backfilled for a stream", r.tended.Load())
		}
		r.change(addIndex)
		if r.until("the index", complete); r.tended.Load() != 10 {
			t.Errorf("%d of 10 items were backfilled for an index", r.tended.Load())
		}
	})
}

func TestIndexBackfillWaitsForDiskSpace(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.fill(10, 0)
		r.full.Store(true)
		r.change(addIndex)
		if r.staysIdle(); r.tended.Load() != 0 {
			t.Error("an index was built on a full disk")
		}
		r.full.Store(false)
		r.until("the index", func() bool { return r.meta().Settings.Backfilled })
	})
}

func TestLockedItemDoesNotBlockMaintenance(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.fill(3*stepItems, 0)
		txn := &command.Txn{ID: command.NewTxnID(r.now().UnixMilli(), [8]byte{})}
		if res := r.apply(&command.Command{Kind: command.Check, Key: []byte("0"), Txn: txn}); res.Err != nil {
			t.Fatal(res.Err)
		}
		r.change(enableTTL)
		before := r.resolved.Load()
		if r.until("lock resolution", func() bool { return r.resolved.Load() > before }); r.meta().Items == 1 {
			t.Error("lock resolution waited for expiry")
		}
		if r.staysIdle(); r.meta().Items != 1 {
			t.Errorf("%d items are left, want the locked one", r.meta().Items)
		}
		r.apply(&command.Command{Kind: command.Finish, Key: []byte("0"), Txn: &command.Txn{ID: txn.ID, Decision: command.Aborted}})
		r.until("expiry of the released item", func() bool { return r.meta().Items == 0 })
	})
}

func TestIdleStreamsAreTrimmedOnAFullDisk(t *testing.T) {
	for name, edit := range map[string]func(*catalog.Table){"enabled": func(*catalog.Table) {}, "disabled": disableStream, "deleted": deleteTable} {
		t.Run(name, func(t *testing.T) {
			withRig(t, func(t *testing.T, r *rig) {
				r.change(enableStream)
				r.fill(3000, 0)
				r.full.Store(true)
				r.change(edit)
				r.ahead.Store(int64(23 * time.Hour))
				if r.staysIdle(); r.streamRecords() != 3000 {
					t.Errorf("%d of 3000 records were retained", r.streamRecords())
				}
				r.ahead.Store(int64(24 * time.Hour))
				if r.staysIdle(); r.streamRecords() != 0 {
					t.Errorf("%d records outlived their retention", r.streamRecords())
				}
			})
		})
	}
}

func TestOnlyDeletedStreamsOnFullDisksAreEvicted(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.change(enableStream)
		r.fill(64, evictBytes/64)
		expect := func(when string, full bool, d time.Duration, want uint64) {
			r.full.Store(full)
			if time.Sleep(d); r.streamRecords() != want {
				t.Fatalf("%s: %d records, want %d", when, r.streamRecords(), want)
			}
		}
		expect("existing table", true, time.Minute, 64)
		r.change(deleteTable)
		expect("enough space", false, time.Minute, 64)
		r.waiting.Store(true)
		expect("a peer with space is down", false, time.Minute, 64)
		expect("briefly full", true, evictAfter/2, 64)
		expect("full", true, evictAfter, 0)
		r.staysIdle()
	})
}

func TestPurgeResumesAfterItsDeadline(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.change(enableStream)
		r.fill(5000, 0)
		req := command.TrimRequest{Target: command.PurgeStream}
		first, more, err := r.Purge(t.Context(), r.table(), req, time.Now())
		if err != nil || first == 0 || !more {
			t.Fatalf("first call: %d, %v, %v", first, more, err)
		}
		rest, more, err := r.Purge(t.Context(), r.table(), req, time.Now().Add(time.Minute))
		if err != nil || first+rest != 5000 || more || r.meta().Items != 5000 {
			t.Errorf("second call: %d, %v, %v", rest, more, err)
		}
	})
}

// fillUnexpired enables TTL and writes items that expire in an hour.
func (r *rig) fillUnexpired(n int) {
	r.change(enableTTL)
	it := item.Encode(item.NewItem().With("ttl", item.Num(item.NumberFromInt(r.now().Unix()+3600))))
	for i := range n {
		r.apply(&command.Command{Kind: command.Put, Key: fmt.Append(nil, i), Item: it})
	}
}

func TestDeletedTableIsNotRewritten(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.change(enableStream)
		r.fillUnexpired(3 * stepItems)
		r.change(func(t *catalog.Table) {
			deleteTable(t)
			t.Expires = ""
		})
		if r.staysIdle(); r.tended.Load() != 0 || r.meta().Items != 0 {
			t.Errorf("%d items were rewritten, and %d are left", r.tended.Load(), r.meta().Items)
		}
	})
}

func TestOnlyEnablingTTLBackfillsOnAFullDisk(t *testing.T) {
	withRig(t, func(t *testing.T, r *rig) {
		r.fillUnexpired(10)
		r.full.Store(true)
		r.change(func(t *catalog.Table) { t.Expires = "" })
		r.ahead.Store(int64(2 * time.Hour))
		if r.staysIdle(); r.tended.Load() != 0 || r.meta().Items != 10 {
			t.Errorf("%d items were rewritten, and %d of 10 are left", r.tended.Load(), r.meta().Items)
		}
		r.fill(20, 0)
		r.change(enableTTL)
		r.until("expiry", func() bool { return r.meta().Items == 0 })
	})
}
