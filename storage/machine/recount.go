package machine

import (
	"cmp"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Correction is what a partition's records exceed its counts by. Writes change both alike, so equal
// peers may add it at different log indexes, and end up equal.
type Correction struct {
	excess command.Totals
	// base is the state that was counted.
	base layout.Meta
}

// Recount derives a Correction from a snapshot's items. See HashAndCheck for pause.
func (p *Partition) Recount(s *keyspace.Snapshot, pause func() error) (*Correction, error) {
	m := s.Meta()
	found, counts := m.ZeroTotals(), m.Totals()
	if m.Counting() {
		found.Indexes, counts.Indexes = nil, nil // they cover only some of the items
	}
	var malformed error
	err := s.VisitItems(func(key, value []byte) {
		malformed = cmp.Or(malformed, p.countRecord(&m, key[1:], value, &found))
	}, pause)
	if err = cmp.Or(err, malformed); err != nil {
		return nil, err
	}
	found.Add(&counts, -1)
	return &Correction{excess: found, base: m}, nil
}

// CorrectCounts durably adds c to this peer's counts, outside the log. Every other peer must get
// the same correction, or be rebuilt.
func (p *Partition) CorrectCounts(c *Correction) error {
	if err := p.addCorrection(c); err != nil {
		return err
	}
	return p.engine.Checkpoint() // the log cannot replay it
}

func (p *Partition) addCorrection(c *Correction) error {
	p.applying.Lock()
	defer p.applying.Unlock()
	if err := p.serving(); err != nil {
		return err
	}
	a := &p.applier
	totals := a.meta.Totals()
	if n := len(c.excess.Indexes); n > 0 && (n != len(totals.Indexes) || a.meta.Counting() || a.meta.Settings.Epoch != c.base.Settings.Epoch) {
		return storage.Errorf(storage.Unavailable, "the table's settings have changed since its items were counted")
	}
	totals.Add(&c.excess, +1)
	a.meta.SetTotals(totals)
	a.batch.Put(layout.MetaKey(p.ks, p.group), a.meta.Append(nil)) // commit skips an empty batch
	if err := a.commit(); err != nil {
		p.stopped.CompareAndSwap(nil, &err)
		return err
	}
	p.SetCountMismatch(nil)
	return nil
}
