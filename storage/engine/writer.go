package engine

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/dgraph-io/badger/v4"

	"github.com/roundtabledb/roundtable/storage/engine/internal/lsm"
)

const (
	// writerBytes is the size of a transaction. It is far below Badger's limit, because Badger
	// forgets the order of the keys within one.
	writerBytes = 64 << 10
	// tableOverhead is about what an SSTable needs per key, beside the key and its value.
	tableOverhead = 20
	// writeOverhead is the cost of flushing a write, beyond its key and value, in bytes.
	writeOverhead = 160
)

// writer writes to Badger in commits of bounded size, each at the next timestamp. It belongs to the
// flusher's goroutine.
type writer struct {
	engine *Engine
	// tableBytes, unless 0, makes each commit an SSTable of that size instead of a transaction.
	// The keys must then ascend, and the memtable must be empty.
	tableBytes int

	txn   *badger.Txn
	table *lsm.TableBuilder
	bytes int
}

func (o *writer) begin() (err error) {
	switch {
	case o.txn != nil || o.table != nil:
	case o.tableBytes > 0:
		o.table, err = o.engine.tree.NewTable(o.engine.next, o.tableBytes)
	default:
		o.txn = o.engine.db.NewTransactionAt(math.MaxUint64, true)
	}
	return err
}

func (o *writer) write(w *write) error {
	if err := o.begin(); err != nil {
		return err
	}
	o.engine.reclaimer.written += int64(len(w.key) + len(w.value) + writeOverhead)
	o.engine.estimator.writes++
	o.engine.collector.retire(w.key)
	if err := o.set(w); err != nil {
		return err
	}
	if o.bytes >= cmp.Or(o.tableBytes, writerBytes) {
		return o.commit()
	}
	if e := o.engine; o.table != nil && o.table.SpillDue() {
		return e.timed(func() error { return e.tree.Spill(o.table, e.pause) })
	}
	return nil
}

func (o *writer) set(w *write) (err error) {
	o.engine.memValues.retire(w.key, o.engine.next)
	value, meta := w.value, byte(0)
	if w.encoding != 0 || len(value) >= o.engine.opts.large && w.key[0] != reserved {
		meta = pointerMeta
		if value, err = o.engine.appendValue(w); err != nil {
			return err
		}
	}
	if o.table == nil {
		o.bytes += len(w.key) + len(w.value) + writeOverhead
		if w.deleted {
			return o.txn.Delete([]byte(w.key))
		}
		return o.txn.SetEntry(badger.NewEntry([]byte(w.key), value).WithMeta(meta))
	}
	o.bytes += len(w.key) + len(value) + tableOverhead
	if w.deleted {
		o.table.Delete(w.key)
	} else {
		o.table.Set(w.key, value, meta)
	}
	return nil
}

// commit commits what was written, with its timestamp under witnessKey.
func (o *writer) commit() error {
	e := o.engine
	if o.txn == nil && o.table == nil {
		return nil
	}
	if err := o.set(&write{key: witnessKey, value: binary.BigEndian.AppendUint64(nil, e.next)}); err != nil {
		return err
	}
	var err error
	if o.table != nil {
		e.flusher.lastTable = e.next
		err = e.addToLevel0(func() error { return e.tree.AddToLevel0(o.table, e.pause) })
	} else {
		if e.tree != nil && e.tree.MemtableFull() {
			err = e.replaceMemtable()
		}
		if err == nil {
			err = e.timed(func() error { return o.txn.CommitAt(e.next, nil) })
		}
	}
	e.next++
	o.discard()
	return err
}

func (o *writer) discard() {
	if o.txn != nil {
		o.txn.Discard()
	}
	if o.table != nil {
		o.table.Close()
	}
	o.txn, o.table, o.bytes = nil, nil, 0
}
