package sender

import (
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Phase is what a sender is doing.
type Phase uint8

// The phases. Numbers are stored.
const (
	// Scan ships every state that the remote region may lack, in key order:
	// the region has joined, or has been away for too long.
	Scan Phase = 1
	// Sweep is a Scan of the states that were made in regions which have left
	// since. They may have left before they had shipped them to everybody. A region that
	// was put back, and has been filled again, also sweeps what a Scan would ship: it may
	// have items whose deletion all others had forgotten.
	Sweep Phase = 2
	// Feed ships changes as they happen.
	Feed Phase = 3
)

// String names the phase for status pages.
func (p Phase) String() string {
	switch p {
	case Scan:
		return "scan"
	case Sweep:
		return "sweep"
	case Feed:
		return "feed"
	}
	return fmt.Sprintf("phase %d", uint8(p))
}

// position is how far a sender has come: a part of its record. It is
// stored as
//
//	format    u8       1
//	phase     u8
//	joined    version  as package version writes it
//	covered   version
//	covering  version
//	after     the remaining bytes; of a Feed, held
//
// with the sequence number beside it.
type position struct {
	phase Phase
	// seq is the last change that the remote region needs no more, unless a
	// Scan or Sweep has yet to deliver it.
	seq uint64
	// joined is the version with which the remote region is a member. What was
	// shipped to an earlier member of its name counts for nothing.
	joined hlc.Version
	// covered is the newest departure of a region whose states have been swept;
	// covering is what it will be at the end of this Scan or Sweep.
	covered, covering hlc.Version
	// after is the last key that a Scan or Sweep has done; nil at its start.
	after string
	// held is the last states that the remote region must hold, as remember writes
	// them. It is stored with a Feed only.
	held string
}

const positionFormat = 1

// encode is the position without its sequence number.
func (p position) encode() []byte {
	b := []byte{positionFormat, byte(p.phase)}
	b = p.joined.Append(b)
	b = p.covered.Append(b)
	b = p.covering.Append(b)
	if p.phase == Feed {
		return append(b, p.held...)
	}
	return append(b, p.after...)
}

func decodePosition(seq uint64, b []byte) (position, error) {
	r := codec.Reader{Rest: b}
	if r.Byte() != positionFormat {
		return position{}, fmt.Errorf("sender: position of an unknown format")
	}
	p := position{seq: seq, phase: Phase(r.Byte()), joined: hlc.Read(&r), covered: hlc.Read(&r), covering: hlc.Read(&r)}
	if err := r.Err("sender: position"); err != nil {
		return position{}, err
	}
	switch p.phase {
	case Scan, Sweep:
		p.after = string(r.Rest)
	case Feed:
		p.held = string(r.Rest)
	default:
		return position{}, fmt.Errorf("sender: position in unknown phase %d", p.phase)
	}
	return p, nil
}

// Joined is the version with which the region was a member that a stored
// consumer was last used for; zero when that cannot be read.
func Joined(c machine.ConsumerState) hlc.Version {
	r, err := decodeRecord(c.Seq, c.State)
	if err != nil {
		return hlc.Version{}
	}
	return r.position.joined
}

// nextKey is the smallest key after p.after, nil at the start.
func (p position) nextKey() []byte {
	if p.after == "" {
		return nil
	}
	return append([]byte(p.after), 0)
}

// membership is the replica set of a table as one of its senders sees it.
type membership struct {
	self, remote string
	members      map[string]catalog.Member
}

// joined is the version with which a region is a member.
func (m membership) joined(region string) hlc.Version { return m.members[region].Version }

// departure is the newest version with which a region has left, or this one has come back.
// Departures can be learned out of order, and each needs a sweep. So every older one adds a
// suffix to the region's name, which makes the result newer without passing any real version.
func (m membership) departure() hlc.Version {
	var latest hlc.Version
	count := 0
	for region, member := range m.members {
		if member.Present && (region != m.self || !member.Again) {
			continue
		}
		if count++; member.Version.Newer(latest) {
			latest = member.Version
		}
	}
	latest.Region += strings.Repeat("+", max(count-1, 0))
	return latest
}

// ships reports whether a state made in region origin is this region's to
// ship. Every region ships what it made itself; what was made in a region that
// is no member is shipped by all who have it. A region that joins may have
// made states when it was a member before, and lacks them too. A deletion may be
// remembered by one region only, which need not be the one that made it.
func (m membership) ships(origin string, deleted bool, p position) bool {
	switch {
	case !m.members[origin].Present:
		return true
	case p.phase == Scan && m.members[m.remote].Again:
		return true // the origin may be rolled back too, and the backfill does not wait for it then
	case m.rescans(p):
		return origin == m.self || origin == m.remote || deleted
	default:
		return origin == m.self && p.phase == Feed
	}
}

// rescans reports whether a sender at p is scanning for the writes of both regions.
func (m membership) rescans(p position) bool {
	self := m.members[m.self]
	return p.phase == Scan || p.phase == Sweep && self.Again && self.Version.Newer(p.covered)
}

// turn is the last turn that a partition had begun when its states were read. What a member
// ships is newer than all turns before it joined.
func (m membership) turn(t layout.GCRounds) uint64 {
	return max(t.Last, uint64(m.joined(m.self).Time))
}

// begin is the position of a sender that has shipped nothing yet.
func (m membership) begin(seq uint64) position {
	return position{phase: Scan, seq: seq, joined: m.joined(m.remote), covering: m.departure()}
}

// resume is where a sender goes on that was at p. known is false when p is of
// no use any more, since the remote region has left and joined again.
func (m membership) resume(p position) (_ position, known bool) {
	if p.joined != m.joined(m.remote) {
		return position{}, false
	}
	latest := m.departure()
	if p.phase == Feed && latest.Newer(p.covered) || p.phase == Sweep && latest.Newer(p.covering) {
		p.phase, p.covering, p.after = Sweep, latest, ""
		if self := m.members[m.self]; self.Again && self.Version.Newer(p.covered) {
			p.held = "" // this region may have missed the deletion of its samples
		}
	}
	return p, true
}

// finish is where a sender goes on after it has scanned everything.
func (m membership) finish(p position) position {
	p.phase, p.covered, p.covering, p.after = Feed, p.covering, hlc.Version{}, ""
	p, _ = m.resume(p)
	return p
}
