package host

import (
	"context"
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage/keyspace"
)

// replace does steps 2 to 5 of receiving a snapshot (see install.go). The
// caller has entered the slot. Once the peer has been stopped it is started
// again in every case, unless the disk has failed.
func (h *Host) replace(o offer, g *group.Group, log *wal.GroupLog, installer *keyspace.Installer) ([]byte, error) {
	if now, ok := h.Group(o.group); !ok || now != g {
		return nil, errors.New("the peer was stopped meanwhile")
	}
	h.peers.remove(o.group)
	err := g.Close()
	if err != nil {
		return nil, errors.Join(err, h.restart(o.group, g))
	}
	needed, answer, err := h.receiver.judge(o, installer.Meta(), g, log)
	surrendered := h.Diverged(o.group) && needed
	rebuilt := surrendered || g.Withheld()
	if rebuilt {
		installer.Force()
	}
	if err == nil && needed {
		answer, err = h.swap(o, g, log, installer)
	}
	if surrendered && err == nil {
		h.guards.start(o.group) // the state may lack entries that the peer has acknowledged
	}
	err = errors.Join(err, h.restart(o.group, g))
	if rebuilt && needed && err == nil {
		cause := "divergent"
		if g.Damage() != nil {
			cause = "damaged"
		}
		h.opts.Events.Emit(cluster.Event{Kind: cluster.RepairEvent, Group: o.group},
			"The %s peer of partition %v on node %s was rebuilt from the leader.", cause, o.group, h.opts.Node)
	}
	if surrendered && err == nil {
		h.opts.Logger.Info("replaced the diverged state of a peer with the leader's snapshot", "group", o.group)
		h.opts.Replaced(o.group)
	}
	return answer, err
}

// swap puts the received state in place. Its errors are those of the disk.
func (h *Host) swap(o offer, g *group.Group, log *wal.GroupLog, installer *keyspace.Installer) ([]byte, error) {
	term, err := log.GetUint64(keyCurrentTerm)
	if err == nil && o.term > term {
		term = o.term
		err = log.SetUint64(keyCurrentTerm, term)
	}
	if err != nil {
		return nil, fmt.Errorf("persist the term: %w", err)
	}
	g.Machine().Close()
	if err := installer.Finish(); err != nil {
		return nil, fmt.Errorf("swap the state: %w", err)
	}
	if peer, ok := h.registry.Peer(uint64(o.group)); ok && len(o.history) > 0 {
		if err := o.history.Store(log, peer.Keyspace); err != nil {
			return nil, fmt.Errorf("persist the term history: %w", err)
		}
	}
	return appendInstallReply(term, true), nil
}

// restart starts a peer that was stopped for a snapshot, on whatever state is
// in place. Where it cannot, the node cannot go on.
func (h *Host) restart(id cluster.GroupID, old *group.Group) error {
	old.Machine().Close()
	err := func() error {
		peer, ok := h.registry.Peer(uint64(id))
		if !ok {
			return fmt.Errorf("group %v: the peer is gone", id)
		}
		log, err := h.opts.Log.Group(id, h.store.self(peer))
		if err != nil {
			return err
		}
		p, err := h.store.prepare(peer, log, old.Machine())
		if err != nil {
			return err
		}
		return h.start(p)
	}()
	if err != nil {
		err = fmt.Errorf("host: restart after a snapshot: %w", err)
		h.opts.Fatal(err)
	}
	return err
}

// settle is step 5 for a peer whose state was replaced: it makes the log
// continue the state. It may be repeated.
func (st *peerStore) settle(p prepared) error {
	if err := st.checkpoints.now(context.Background()); err != nil {
		return err
	}
	// An outvoted peer may have acknowledged entries beyond its snapshot.
	state, outvoted := p.partition.Meta(), isOutvoted(p.log)
	keep, err := continues(p.log, state)
	if err == nil && !(outvoted && keep) {
		err = p.log.Reset(state.AppliedIndex + 1)
	}
	if err != nil {
		return fmt.Errorf("group %v: reset the log of peer %v: %w", p.id, p.self, err)
	}
	if err := st.registry.ClearInstalled(uint64(p.id)); err != nil {
		return fmt.Errorf("group %v: finish the snapshot installation of peer %v: %w", p.id, p.self, err)
	}
	if err := st.checkpoints.now(context.Background()); err != nil || !outvoted {
		return err
	}
	return p.log.SetUint64(keyOutvoted, 0)
}
