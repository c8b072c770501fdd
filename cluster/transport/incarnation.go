package transport

import (
	"sync"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/proto/peer"
)

// Incarnation identifies an incarnation of a node's disk and its progress. It only increases. So a disk that is behind
// what its peers remember was rolled back to an earlier copy, and has lost the votes and acknowledgements that the
// node gave since.
type Incarnation struct {
	// Store identifies the disk, because a node's name may be reused with another disk.
	Store string `json:"store"`
	// Boot counts the starts from the disk, and Process is a random ID of the last one.
	Boot    uint64 `json:"boot"`
	Process uint64 `json:"process"`
	// Position is the position of the log on the disk, or 0 if it is unknown.
	Position uint64 `json:"position"`
}

// Before reports whether o is a later incarnation than l, or the same one at a later log position.
func (l Incarnation) Before(o Incarnation) bool {
	return l.Boot < o.Boot || l.Boot == o.Boot && l.Position < o.Position
}

// Latest returns the later of two incarnations of a disk. Incarnations of different disks are unordered, and it
// then returns a.
func Latest(a, b Incarnation) Incarnation {
	if (a.Store == b.Store || a.Store == "") && a.Before(b) {
		return b
	}
	return a
}

// record holds the latest incarnation of a node's disk that this process has seen.
type record struct {
	mu          sync.Mutex
	incarnation Incarnation
}

func (r *record) note(l Incarnation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.incarnation.Store != l.Store {
		r.incarnation = l
	}
	r.incarnation = Latest(r.incarnation, l)
}

func (t *Transport) record(id cluster.NodeID) *record {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.mu.records[id]
	if r == nil {
		r = new(record)
		t.mu.records[id] = r
	}
	return r
}

// LastIncarnation returns the latest incarnation of a node's disk that this process has seen. It covers every response from the
// node, because each frame carries the position of its log.
func (t *Transport) LastIncarnation(id cluster.NodeID) Incarnation {
	r := t.record(id)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.incarnation
}

// noteFrame records the sender's log position from a frame.
func (r *record) noteFrame(from Handshake, f *peer.Frame) {
	if f.Position > 0 {
		from.Position = f.Position
		r.note(from.incarnation())
	}
}

// incarnation returns the incarnation that the handshake describes.
func (g *Handshake) incarnation() Incarnation {
	return Incarnation{Store: g.Store, Boot: g.Boot, Process: g.Instance, Position: g.Position}
}

func incarnationOf(l *peer.Life) Incarnation {
	return Incarnation{Store: l.GetStore(), Boot: l.GetBoot(), Process: l.GetInstance(), Position: l.GetPosition()}
}

func (l Incarnation) message() *peer.Life {
	if l == (Incarnation{}) {
		return nil
	}
	return &peer.Life{Store: l.Store, Boot: l.Boot, Instance: l.Process, Position: l.Position}
}
