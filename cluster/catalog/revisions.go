package catalog

import "github.com/roundtabledb/roundtable/cluster"

// GroupRevision returns the revision that last wrote a group's record, or 0 if there is none. A node
// at that revision or a later one knows the record, whatever else has changed since.
func (s *State) GroupRevision(id cluster.GroupID) uint64 { return s.writtenAt(groupKey(id)) }

// DepartureRevision is GroupRevision for a disk's Departure record.
func (s *State) DepartureRevision(store string) uint64 { return s.writtenAt(leavingKey(store)) }

func (s *State) writtenAt(key string) uint64 {
	rec, _ := s.records.get(key)
	return rec.Revision
}
