package transport

import (
	"sync"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/proto/peer"
)

// Life is how far a node's disk has come. It only grows, so a disk that is behind
// what others remember was put back to an earlier copy of itself, and has forgotten
// what the node had promised since.
type Life struct {
	// Store names the disk: a node's name may be given to another one.
	Store string `json:"store"`
	// Boot counts the starts from the disk, and Process is a random number of the last.
	Boot    uint64 `json:"boot"`
	Process uint64 `json:"process"`
	// Position is how far the log on the disk had come, 0 if that is not known.
	Position uint64 `json:"position"`
}

// Before reports whether a disk has come further in another life, or in this one.
func (l Life) Before(o Life) bool {
	return l.Boot < o.Boot || l.Boot == o.Boot && l.Position < o.Position
}

// Latest is the later of two lives of a disk. Those of two disks have no order, and it is a then.
func Latest(a, b Life) Life {
	if (a.Store == b.Store || a.Store == "") && a.Before(b) {
		return b
	}
	return a
}

// record is the latest life of a node's disk that this process has met.
type record struct {
	mu   sync.Mutex
	life Life
}

func (r *record) note(l Life) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.life.Store != l.Store {
		r.life = l
	}
	r.life = Latest(r.life, l)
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

// Met is the latest life of a node's disk that this process has met. It covers
// whatever the node has answered: each frame tells the position of its log.
func (t *Transport) Met(id cluster.NodeID) Life {
	r := t.record(id)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.life
}

// noteFrame notes what a frame says of the disk of the node that has sent it.
func (r *record) noteFrame(from Greeting, f *peer.Frame) {
	if f.Position > 0 {
		from.Position = f.Position
		r.note(from.life())
	}
}

// life is how far the disk of the node that greets has come.
func (g *Greeting) life() Life {
	return Life{Store: g.Store, Boot: g.Boot, Process: g.Instance, Position: g.Position}
}

func lifeOf(l *peer.Life) Life {
	return Life{Store: l.GetStore(), Boot: l.GetBoot(), Process: l.GetInstance(), Position: l.GetPosition()}
}

func (l Life) message() *peer.Life {
	if l == (Life{}) {
		return nil
	}
	return &peer.Life{Store: l.Store, Boot: l.Boot, Instance: l.Process, Position: l.Position}
}
