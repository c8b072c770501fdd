package quota

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/cluster"
)

// refreshInterval is how often the live nodes are read and unreachable ones probed, while there is traffic.
const refreshInterval = time.Second

// members is this node's view of who can own buckets.
type members struct {
	// self is the hash of this node's ID.
	self  uint64
	peers []*peer
	// epoch grows whenever owners may have changed.
	epoch     uint64
	refreshAt time.Duration
}

// peer is another live node.
type peer struct {
	id   cluster.NodeID
	hash uint64
	// unreachable says that the last message failed.
	unreachable bool
	// calling says that a message is in flight. queue holds the buckets for the next ones.
	calling bool
	queue   []*bucket
}

// reachable counts the nodes that can own buckets, including this one.
func (m *members) reachable() int {
	count := 1
	for _, p := range m.peers {
		if !p.unreachable {
			count++
		}
	}
	return count
}

func (m *members) setUnreachable(p *peer, unreachable bool) {
	if p.unreachable != unreachable {
		p.unreachable = unreachable
		m.epoch++
	}
}

// ownerOf returns the reachable node with the highest score for a key, or nil for this node. The
// scores must stay the same across releases.
func (m *members) ownerOf(key Key) *peer {
	hash := mix(xxhash.Sum64String(key.Table) ^ key.Partition)
	hash ^= uint64(key.Index) << 1
	if key.Write {
		hash ^= 1
	}
	var owner *peer
	best := mix(hash ^ m.self)
	for _, p := range m.peers {
		if score := mix(hash ^ p.hash); score > best && !p.unreachable {
			owner, best = p, score
		}
	}
	return owner
}

// mix is the finalizer of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// refreshMembers is driven by requests, so that an idle node does nothing.
func (l *Limiter) refreshMembers(now time.Duration) {
	m := &l.members
	if now < m.refreshAt || l.opts.Nodes == nil || l.closed {
		return
	}
	m.refreshAt = now + refreshInterval
	var peers []*peer
	for _, id := range l.opts.Nodes() {
		if id == l.opts.Self {
			continue
		}
		if i := slices.IndexFunc(m.peers, func(p *peer) bool { return p.id == id }); i >= 0 {
			peers = append(peers, m.peers[i])
		} else {
			peers = append(peers, &peer{id: id, hash: xxhash.Sum64String(string(id))})
		}
	}
	if !slices.Equal(peers, m.peers) {
		m.peers = peers
		m.epoch++
	}
	for _, p := range m.peers {
		if p.unreachable && !p.calling {
			l.call(p, nil, now)
		}
	}
}

// resolveOwner brings b.owner up to date.
func (l *Limiter) resolveOwner(b *bucket) {
	if b.epoch == l.members.epoch {
		return
	}
	owner := l.members.ownerOf(b.key)
	if b.epoch != 0 && owner != b.owner {
		// The new owner continues from the last known balance, or else each timeout would grant
		// a whole burst. A second of refill makes up for the leases that were lost.
		b.deposit(b.limit.Rate)
		b.handover = owner != nil
		b.lease = max(b.lease, 0)
		b.retryAt = 0
	}
	b.owner, b.epoch = owner, l.members.epoch
}
