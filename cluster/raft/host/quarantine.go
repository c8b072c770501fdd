package host

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A quarantined peer has lost keys to a damaged file. It is marked and rebuilt like an outvoted one.

// ErrQuarantined is the group.Group.Damage of a quarantined peer.
var ErrQuarantined = storage.Errorf(storage.Unavailable, "%w", clientError(`the table's data is damaged; "roundtable status" names the file and the remedy`))

// clientError is a cause that the API shows instead of its generic message.
type clientError string

func (e clientError) Error() string { return string(e) }

// ClientMessage is the text for clients.
func (e clientError) ClientMessage() string { return string(e) }

var errPeersChanged = storage.Errorf(storage.Unavailable, "host: an affected peer is being created, split or replaced")

// Copy describes a local peer for the repair of damaged files.
type Copy struct {
	Group    cluster.GroupID
	Keyspace layout.Keyspace
	Table    string
	// Sole is set if the group has no other voter, and Empty if the peer has not received a state yet.
	Sole, Empty bool
	Quarantined bool
	// Receiving is set while a snapshot arrives.
	Receiving bool
	// DamagedSender is set if the last complete snapshot was refused, because it did not match its counts.
	DamagedSender cluster.NodeID
}

// NextKeyspace returns the lowest keyspace that this node has never used.
func (h *Host) NextKeyspace() layout.Keyspace { return h.registry.NextKeyspace() }

// Copy describes the local peer of a group, and reports whether there is one. It waits for a restart of the peer.
func (h *Host) Copy(id cluster.GroupID) (c Copy, ok bool, err error) {
	c, m, err := h.inspect(id)
	return c, m != nil, err
}

// inspect returns a nil Meta if there is no peer.
func (h *Host) inspect(id cluster.GroupID) (Copy, *layout.Meta, error) {
	s, err := h.peers.slot(id)
	if err != nil {
		return Copy{}, nil, err
	}
	s.lifecycle.Lock()
	defer s.lifecycle.Unlock()
	peer, ok := h.registry.Peer(uint64(id))
	if !ok {
		return Copy{}, nil, nil
	}
	c := Copy{Group: id, Keyspace: peer.Keyspace, Receiving: s.filling.Load()}
	if from := s.damagedSender.Load(); from != nil {
		c.DamagedSender = *from
	}
	var m layout.Meta
	if g, running := h.Group(id); running {
		m, c.Sole = g.Machine().Meta(), soleVoter(g)
	} else if m, err = h.metas.storedMeta(peer); err != nil {
		return Copy{}, nil, err
	}
	log, ok := h.opts.Log.Lookup(id)
	c.Table, c.Empty, c.Quarantined = m.Table, m.ConfigIndex == 0, ok && isQuarantined(log)
	return c, &m, nil
}

// retryRead gets past a transient error in a read without which no peer can even vote.
func retryRead[T any](read func() (T, error)) (result T, err error) {
	const attempts = 3
	for range attempts {
		if result, err = read(); !errors.Is(err, engine.ErrDamagePending) {
			break
		}
	}
	return result, err
}

// Affected returns the peers that may own lost keys. The error matches engine.ErrDamagePending if a peer
// cannot start because its Meta is unreadable.
func (h *Host) Affected(l keyspace.Loss) ([]Copy, error) {
	touched := func() []keyspace.Peer {
		return slices.DeleteFunc(h.registry.Peers(), func(p keyspace.Peer) bool { return !l.Touches(p.Keyspace) })
	}
	for {
		var affected []Copy
		peers := touched()
		for _, peer := range peers {
			c, m, err := h.inspect(cluster.GroupID(peer.Group))
			if err != nil {
				return nil, err
			}
			if m != nil && l.Affects(c.Keyspace, m) {
				affected = append(affected, c)
			}
		}
		// A split may have passed keys to children that were not listed.
		if slices.Equal(peers, touched()) {
			return affected, nil
		}
	}
}

// Unreadable reports whether the local peer of a group has keys in a file that cannot be read.
func (h *Host) Unreadable(id cluster.GroupID) bool {
	return h.opts.Suspect != nil && h.opts.Suspect(id)
}

// HealthyElsewhere reports whether another voter confirms that it has every entry that the local peer
// has applied, and that it has read its whole state without an error since the given time. The first
// call only starts those reads, so the caller must poll.
func (h *Host) HealthyElsewhere(ctx context.Context, id cluster.GroupID, since time.Time) bool {
	g, ok := h.Group(id)
	if !ok {
		return false
	}
	m := g.Machine().Meta()
	question := binary.AppendUvarint([]byte{askVerified}, uint64(time.Since(since).Milliseconds()))
	return slices.ContainsFunc(h.pollVoters(ctx, g, question), func(r report) bool {
		return r.verified && !r.stateless && !r.suspect && !r.end.Before(group.End{Term: m.AppliedTerm, Index: m.AppliedIndex})
	})
}

// Quarantine durably takes the given affected peers out of service, and rewrites what a restart needs.
// If nothing else depends on the lost keys by then, it calls discard. It may be repeated after an error.
func (h *Host) Quarantine(ctx context.Context, l keyspace.Loss, peers []Copy, discard func() error) error {
	if err := errors.Join(loop.Map(peers, func(c Copy) error { return h.quarantine(ctx, c) })...); err != nil {
		return err
	}
	defer h.sweeps.wake()
	// Installations come before the second look at the peers, because they turn into peers.
	if active := h.registry.DiscardAffected(l); len(active) > 0 {
		for _, id := range active {
			if s, err := h.peers.slot(cluster.GroupID(id)); err == nil {
				s.spoiled.Store(true)
			}
		}
		return errPeersChanged
	}
	now, err := h.Affected(l)
	if err != nil {
		return err
	}
	for _, c := range now {
		if !c.Quarantined || !slices.ContainsFunc(peers, func(done Copy) bool { return done.Group == c.Group }) {
			return errPeersChanged
		}
	}
	h.sweeps.paused.Lock()
	defer h.sweeps.paused.Unlock()
	if err := h.registry.PrepareLoss(l); err != nil {
		return fmt.Errorf("host: rewrite the registry: %w", err)
	}
	return discard()
}

func (h *Host) quarantine(ctx context.Context, c Copy) error {
	leave, err := h.peers.enter(c.Group)
	if err != nil {
		return err
	}
	defer leave()
	g, running := h.Group(c.Group)
	log, hasLog := h.opts.Log.Lookup(c.Group)
	if !running || !hasLog || g.Machine().Keyspace() != c.Keyspace {
		return errPeersChanged
	}
	if !isQuarantined(log) {
		if err := h.mark(ctx, g, log, markQuarantined); err != nil {
			return err
		}
	}
	m := g.Machine().Meta()
	// The peer may have started from an older copy, while its Meta could not be read.
	if stored, err := h.metas.storedMeta(keyspace.Peer{Group: m.Group, Keyspace: c.Keyspace}); err == nil && stored.AppliedIndex > m.AppliedIndex {
		m = stored
	}
	return h.registry.RewriteMeta(c.Keyspace, m)
}
