package antientropy

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// phase is the next step of a pass. Its values are stored.
type phase uint8

const (
	negotiating phase = iota
	comparingRange
	summingRemote
	summingLocal
	repairingRemote
	repairingLocal
	finished
)

// pass is the state of one comparison of a table with a region. It compares and repairs one range of keys
// after another.
type pass struct {
	// Run names the verification that the pass belongs to. It is empty for a scheduled pass.
	Run string `json:"run,omitempty"`
	// Replicas is the replicasOf the table. The pass is void once that changes.
	Replicas string `json:"replicas"`
	Phase    phase  `json:"phase"`
	// Whole says that the table is a single range, because the regions cannot agree on smaller ones.
	// Balance then collects its checksums.
	Whole   bool    `json:"whole,omitempty"`
	Balance balance `json:"balance,omitzero"`
	// Start and End are the cursors that bound the range, and Cursor is the position of the phase.
	Start  []byte `json:"start,omitempty"`
	End    []byte `json:"end,omitempty"`
	Cursor []byte `json:"cursor,omitempty"`
	// Until excludes newer versions from the range, and Wanted has its buckets that differ.
	Until  hlc.Timestamp   `json:"until"`
	Wanted machine.Buckets `json:"wanted,omitempty"`
	Result Result          `json:"result"`
	// Worked is the duration of the successful steps.
	Worked time.Duration `json:"worked"`

	// reads is the size of the next range.
	reads int
}

func newPass(t *catalog.Table, remote string) *pass {
	return &pass{Replicas: replicasOf(t), Result: Result{Region: remote}}
}

// replicasOf changes whenever a replica is added, removed or backfilled again.
func replicasOf(t *catalog.Table) string { return t.ID + "/" + t.Global.ReplicaSetID() }

// long reports whether the pass has taken too long to simply repeat it.
func (p *pass) long() bool { return p.Worked >= timeSlice }

// compareWhole starts over with the table as a single range.
func (p *pass) compareWhole(until hlc.Timestamp) {
	*p = pass{Run: p.Run, Replicas: p.Replicas, Phase: summingRemote, Whole: true, Until: until, Result: p.Result, Worked: p.Worked}
	p.Result.Items = 0
}

func (p *pass) beginRepair(differing machine.Buckets) {
	p.Phase, p.Cursor, p.Wanted, p.Balance = repairingRemote, p.Start, differing, balance{}
	if len(differing) == 0 {
		p.nextRange()
	}
}

func (p *pass) nextRange() {
	p.Phase, p.Start, p.Cursor, p.End, p.Wanted = comparingRange, p.End, p.End, nil, nil
	if len(p.Start) == 0 {
		p.Phase = finished
	}
}

// progress estimates the finished share, from 0 to 1.
func (p *pass) progress() float64 {
	switch {
	case p.Phase == finished:
		return 1
	case p.Whole:
		return (float64(p.Phase-summingRemote) + shareBefore(p.Cursor)) / float64(finished-summingRemote)
	}
	return shareBefore(p.Start)
}

// shareBefore returns the share of the key space that precedes a cursor. Keys begin with a hash.
func shareBefore(cursor []byte) float64 {
	var hash [8]byte
	copy(hash[:], cursorKey(cursor))
	return float64(binary.BigEndian.Uint64(hash[:])) / math.MaxUint64
}

// cursorKey returns the key of a cursor, or nil if it has none. See parseCursor.
func cursorKey(cursor []byte) []byte {
	if _, n := binary.Uvarint(cursor); n > 0 && n < len(cursor) {
		return cursor[n:]
	}
	return nil
}
