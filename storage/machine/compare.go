package machine

import (
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// ComparisonHash returns a hash of a snapshot that is equal on all healthy peers at its index, even
// if they have applied entries with different releases. Nodes exchange it, so it must not change.
// pause is called every millisecond or so, and ends the hash with its error.
func ComparisonHash(s *Snapshot, pause func() error) (uint64, error) {
	return s.Hash(withoutResults, pause)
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
