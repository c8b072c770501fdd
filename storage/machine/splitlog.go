package machine

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/storage/layout"
)

// Limits on the part of the change log that children inherit. They are rules of apply.
const (
	inheritedLogBytes   = 8 << 20
	inheritedLogRecords = 1 << 15
)

func (a *applier) consumerNames() []string { return slices.Sorted(maps.Keys(a.consumers)) }

// copyChangeLog gives both children the consumers and the newest changes that these still need,
// under the same numbers. It returns the first number copied.
//
// A consumer whose backlog exceeds the limits keeps its cursor, so it gets ErrTrimmed and rescans.
// A region that is unreachable for long can therefore not block a split.
func (a *applier) copyChangeLog(children [2]uint64) (firstSeq uint64, err error) {
	a.flushChanges()
	ks := a.p.ks
	needed := a.meta.NextSeq
	for _, name := range a.consumerNames() {
		c := a.consumers[name]
		if !isFence(name) {
			needed = min(needed, max(c.Seq+1, a.meta.FirstSeq))
		}
		for _, child := range children {
			a.batch.Put(layout.ConsumerKey(ks, child, name), binary.BigEndian.AppendUint64(nil, c.Seq), c.State)
		}
	}
	firstSeq = a.meta.NextSeq
	records, size := 0, 0
	copyRecord := func(first uint64, record []byte) (copied bool) {
		records, size = records+1, size+len(record)
		if firstSeq <= needed || records > inheritedLogRecords || size > inheritedLogBytes {
			return false
		}
		for _, child := range children {
			a.batch.Put(layout.ChangeKey(ks, child, first), record)
		}
		firstSeq = first
		return true
	}
	for _, r := range slices.Backward(a.fresh) {
		if record, _ := a.batch.Value(r.write); !copyRecord(r.first, record) {
			return firstSeq, nil
		}
	}
	view := a.p.engine.View()
	defer view.Close()
	it := view.Iterate(layout.ChangeKey(ks, a.p.group, a.meta.FirstSeq), layout.ChangeKey(ks, a.p.group, firstSeq), true)
	defer it.Close()
	for it.Next() {
		record, err := it.Value()
		if err != nil {
			return 0, err
		}
		if !copyRecord(layout.Sequence(it.Key()), record) {
			break
		}
	}
	return firstSeq, it.Err()
}
