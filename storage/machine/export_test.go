package machine

import "github.com/roundtabledb/roundtable/storage/keyspace"

// ComparisonHash is HashAndCheck without the check of the counts.
func ComparisonHash(s *keyspace.Snapshot, pause func() error) (uint64, error) {
	return s.Hash(withoutResults, pause)
}
