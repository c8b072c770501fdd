package catalog

import (
	"encoding/json"
	"slices"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// maxWritten bounds head.Written. Followers scan the catalog after a larger change.
const maxWritten = 32

// writtenBy returns head.Written for the revision that ops make of s.
func (s *State) writtenBy(ops []command.Command) []string {
	if s.Region.Level < command.SeventhLevel || len(ops) > maxWritten {
		return nil
	}
	keys := make([]string, len(ops))
	for i := range ops {
		keys[i] = string(ops[i].Key)
	}
	return keys
}

// readNext reads the revision directly after old, by the keys that its head record lists. It
// spares a scan of the whole catalog at every change. If it reports false, for whatever reason,
// the caller scans.
func readNext(p *machine.Partition, old *State, newest machine.Stored) (Delta, bool) {
	d := Delta{Changed: map[string]record{}}
	var h head
	if d.add(newest.Item, old.Revision) != nil || d.Revision != old.Revision+1 ||
		json.Unmarshal(d.Changed[headKey].Body, &h) != nil || len(h.Written) == 0 {
		return Delta{}, false
	}
	for _, key := range h.Written {
		stored, err := p.Get([]byte(key))
		if err != nil || stored.Exists && d.add(stored.Item, 0) != nil {
			return Delta{}, false
		}
	}
	// Every change writes the head, so the reads were of one revision if it is unchanged.
	if now, err := p.Get([]byte(headKey)); err != nil || now.Version != newest.Version {
		return Delta{}, false
	}
	for key := range old.records {
		if key != headKey && !slices.Contains(h.Written, key) {
			d.Keys = append(d.Keys, key)
		}
	}
	return d, true
}
