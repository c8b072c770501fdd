package machine

import (
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// HashAndCheck returns a hash of a snapshot that is equal on all healthy peers at its index, even
// if they have applied entries with different releases. Nodes exchange it, so it must not change.
// It does Snapshot.CheckCounts in the same pass. pause is called every millisecond or so, and ends
// the hash with its error.
func HashAndCheck(s *keyspace.Snapshot, pause func() error) (uint64, *layout.CountMismatch, error) {
	var tally layout.Tally
	sum, err := s.Hash(func(key, value []byte, add func(key, value []byte)) {
		tally.Add(key, value)
		withoutResults(key, value, add)
	}, pause)
	if err != nil {
		return 0, nil, err
	}
	return sum, tally.Check(new(s.Meta())), nil
}

// HashUnordered is HashAndCheck with Snapshot.HashUnordered. Nodes exchange this hash too.
func HashUnordered(s *keyspace.Snapshot, pause func() error) (uint64, *layout.CountMismatch, error) {
	return s.HashUnordered(withoutResults, pause)
}

// CountMismatch returns the last result passed to SetCountMismatch, or found by CountSplit.
func (p *Partition) CountMismatch() *layout.CountMismatch { return p.mismatch.Load() }

// SetCountMismatch keeps the result of a check of the counts in memory. It is nil if they match.
func (p *Partition) SetCountMismatch(m *layout.CountMismatch) { p.mismatch.Store(m) }

// CheckCopyable returns an error if the partition's items are known not to match their counts.
func (p *Partition) CheckCopyable() error {
	if m := p.mismatch.Load(); m != nil && !m.IndexOnly {
		return m
	}
	return nil
}

// withoutResults reduces a session record to the requests that it remembers. Their results contain
// error messages and usage figures that vary between releases, and their sizes decide how the
// requests of an entry are divided into parts.
func withoutResults(key, value []byte, add func(key, value []byte)) {
	const partSize = 2
	if key[0] != layout.Sessions || len(key) <= partSize || len(value) == 0 {
		add(key, value)
		return
	}
	for r := (codec.Reader{Rest: value[1:]}); len(r.Rest) > 0 && !r.Failed(); r.Bytes() {
		outcome := r.Rest
		for range 4 { // session, life, seq and low
			r.Uvarint()
		}
		add(key[:len(key)-partSize], outcome[:len(outcome)-len(r.Rest)])
	}
}
