package globaltable

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// view is a request or a reply of the metadata exchange. The caller first lists the digests of
// the callee's global tables, then sends its records of those that differ, and gets the merged
// records back. Both steps are paged.
type view struct {
	Tables []record `json:"tables"`
	// ClusterVersion is the sender's cluster version. Package link reads it too.
	ClusterVersion command.ClusterVersion `json:"level,omitempty"`

	// ListAfter asks for the digests of the tables with greater global IDs.
	ListAfter *string `json:"listAfter,omitempty"`
	// Want asks for records, by global ID, besides those in Tables.
	Want []string `json:"want,omitempty"`

	// Digests is the response to ListAfter, in order of ID. More says that another page follows.
	Digests []digest `json:"digests,omitempty"`
	More    bool     `json:"more,omitempty"`
	// Failed has the records that the callee could not merge.
	Failed []tableError `json:"failed,omitempty"`
}

// tableError is why a table's record could not be merged.
type tableError struct {
	Table string `json:"table"`
	Cause string `json:"cause"`
	err   error  // nil if another region has failed
}

func (e tableError) Unwrap() error { return e.err }

func (e tableError) Error() string { return "table " + e.Table + ": " + e.Cause }

// digest identifies a region's state of one global table.
type digest struct {
	ID  string `json:"id"`
	Sum string `json:"sum"`
	// Member says that the caller should have a replica.
	Member bool `json:"member,omitempty"`
}

const (
	// digestsPerPage allows 256 bytes for each.
	digestsPerPage = limits.MetadataPageBytes / 256
	// recordsPerPage bounds the catalog transactions that one request causes.
	recordsPerPage = 32
)

// digestOf hashes what merge compares. A setting's version determines its value.
func digestOf(g *catalog.Global, each map[string]catalog.Setting, caller string) digest {
	h := sha256.New()
	h.Write(encode(g))
	for _, name := range slices.Sorted(maps.Keys(each)) {
		fmt.Fprintf(h, "%s %d %s\n", name, uint64(each[name].Version.Time), each[name].Version.Region)
	}
	return digest{ID: g.ID, Sum: hex.EncodeToString(h.Sum(nil)[:16]), Member: g.Members[caller].Present}
}

// listDigests includes tables of which the caller is no member here: it may have joined while
// this region was unreachable.
func (m *Manager) listDigests(caller, after string) (page []digest, more bool) {
	for _, t := range m.local.globalTables() {
		if t.Global.ID <= after {
			continue
		}
		if len(page) == digestsPerPage {
			return page, true
		}
		page = append(page, digestOf(t.Global, t.Global.Each, caller))
	}
	return page, false
}

// replyRecords returns the records for the response to a request, as far as they fit a message. Those
// left out still differ afterwards, so a later exchange carries them.
func (m *Manager) replyRecords(caller string, request view, strangers []record) []record {
	ids := slices.Clone(request.Want)
	for _, r := range request.Tables {
		ids = append(ids, r.Global.ID)
	}
	records, seen := strangers, map[string]bool{}
	for _, id := range ids {
		if t, ok := m.Table(id); ok && !seen[id] {
			seen[id] = true
			if _, ok := t.Global.Members[caller]; ok {
				records = append(records, m.recordFor(t, caller))
			}
		}
	}
	return firstRecords(records, limits.MaxRegionMessageBytes/2)
}

// firstRecords returns records up to and including the one that reaches a size.
func firstRecords(records []record, size int) []record {
	for i := range records {
		if size -= len(encode(&records[i])); size <= 0 {
			return records[:i+1]
		}
	}
	return records
}
