package vector

import (
	"bytes"

	"github.com/roundtabledb/roundtable/storage/layout"
)

// This file replaces the short labels that older releases wrote with long ones. Searches accept both
// meanwhile, so the index stays in service.

// upgrading reports whether the index may have short labels.
func (x *derived) upgrading() bool { return !x.upgraded && len(x.def.Filters) > 0 }

// skipEmptyUpgrade marks an index without entries as upgraded.
func (w *worker) skipEmptyUpgrade() {
	if !w.upgrading() || w.index.Stats().Entries > 0 {
		return
	}
	w.service.mu.Lock()
	defer w.service.mu.Unlock()
	w.upgraded, w.unsaved = true, true
}

// upgrade takes one step. The position is not saved: after a restart, upgraded entries are only compared.
func (w *worker) upgrade() (err error) {
	var next []byte
	if keyspace, rest, ok := w.nextToUpgrade(); ok {
		if next, err = w.reconcile(keyspace, rest); err != nil {
			return err
		}
		if next == nil {
			next = rest.hi
		}
	}
	if w.upgradeFrom = next; len(next) == 0 {
		w.service.mu.Lock()
		w.upgraded = true
		w.service.mu.Unlock()
		w.logger.Info("upgraded a vector index for range filters")
	}
	w.noteChange()
	return nil
}

// nextToUpgrade returns the rest of the first part that has keys from upgradeFrom on. Parts that
// overlap are left out, because each gets a pass afterwards.
func (w *worker) nextToUpgrade() (keyspace layout.Keyspace, rest keyRange, ok bool) {
	w.service.mu.Lock()
	defer w.service.mu.Unlock()
	for _, p := range w.parts {
		if p.overlaps == 0 && p.peer.endsAfter(w.upgradeFrom) && (!ok || bytes.Compare(p.peer.lo, rest.lo) < 0) {
			keyspace, rest, ok = p.peer.keyspace, p.peer.keyRange, true
		}
	}
	if bytes.Compare(w.upgradeFrom, rest.lo) > 0 {
		rest.lo = w.upgradeFrom
	}
	return keyspace, rest, ok
}
