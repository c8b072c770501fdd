package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// ErrMismatch matches an error of Open if the log and the state do not belong together, because one of
// them has lost data.
var ErrMismatch = errors.New("the log does not match the state")

func mismatch(format string, args ...any) error {
	return storage.Errorf(storage.Corrupt, "%w: %s", ErrMismatch, fmt.Sprintf(format, args...))
}

// peerStore manages what a node's disk holds of its peers: their logs and states. It prepares peers
// to start and destroys stopped ones, but runs none.
type peerStore struct {
	node        cluster.NodeID
	log         *wal.Log
	registry    *machine.Registry
	metas       *metaStore
	checkpoints *checkpointer
	sweeps      *sweeper
	// survive is Options.Survive.
	survive func([]Survivor) error
	logger  *slog.Logger
}

// load finds the peers that live on this node, finishes what a crash has
// interrupted, and checks that log and state belong together. It starts
// nothing. An error means that the node must not run: a peer that has forgotten
// a vote or an entry can undo what its group has promised.
func (st *peerStore) load() ([]prepared, error) {
	var errs []error
	var peers []prepared
	known := make(map[cluster.GroupID]bool)
	for _, peer := range st.registry.Peers() {
		id := cluster.GroupID(peer.Group)
		known[id] = true
		if st.log.Destroyed(id, st.self(peer)) {
			errs = append(errs, st.bury(id, st.self(peer)))
			continue
		}
		log, ok := st.log.Lookup(id)
		if !ok {
			var err error
			if log, err = st.createMissingLog(peer); err != nil {
				errs = append(errs, err)
				continue
			}
		}
		p, err := st.prepare(peer, log, nil)
		errs = append(errs, err)
		if err == nil {
			peers = append(peers, p)
		}
	}
	for _, log := range st.log.Groups() {
		if !known[log.ID()] {
			errs = append(errs, st.checkStray(log))
		}
	}
	return peers, errors.Join(errs...)
}

// checkStray looks at a log whose peer has no state here. That is right when
// the peer was never finished, or when it is being destroyed.
func (st *peerStore) checkStray(log *wal.GroupLog) error {
	id, self := log.ID(), log.Peer()
	if st.registry.Destroyed(uint64(id), self.Replica) {
		return st.log.Destroy(id, self)
	}
	_, begun, err := hardState(log)
	if err != nil {
		return err
	}
	if begun {
		return mismatch("group %v: peer %v has its log on this node, but no state", id, self)
	}
	return nil
}

// hardState reads the current term, and whether there is one.
func hardState(log *wal.GroupLog) (term uint64, ok bool, err error) {
	term, err = log.GetUint64(keyCurrentTerm)
	switch {
	case err == nil:
		return term, true, nil
	case errors.Is(err, wal.ErrNotFound):
		return 0, false, nil
	default:
		return 0, false, fmt.Errorf("group %v: read the hard state: %w", log.ID(), err)
	}
}

// prepare opens a peer's state and brings it to where it can be started. last is its previous
// partition, or nil.
func (st *peerStore) prepare(peer keyspace.Peer, log *wal.GroupLog, last *machine.Partition) (prepared, error) {
	p := prepared{id: cluster.GroupID(peer.Group), self: st.self(peer), log: log}
	if log.Peer() != p.self {
		return p, mismatch("group %v: the log belongs to peer %v, but the state belongs to %v", p.id, log.Peer(), p.self)
	}
	err := st.openState(&p, peer, last)
	if err != nil {
		return p, fmt.Errorf("group %v: open the state of peer %v: %w", p.id, p.self, err)
	}
	err = st.finishBirth(p)
	if err == nil {
		err = st.discardAtStart(p, peer.Installed)
	}
	if err == nil && peer.Installed {
		err = st.settle(p)
	}
	if err == nil {
		err = p.check()
	}
	if err != nil {
		p.partition.Close()
	}
	return p, err
}

// finishBirth writes the hard state of a peer that has none yet, once its
// state is durable.
func (st *peerStore) finishBirth(p prepared) error {
	_, begun, err := hardState(p.log)
	if err != nil || begun {
		return err
	}
	m := p.partition.Meta()
	if applied := m.AppliedIndex; applied > birthIndex {
		return mismatch("group %v: peer %v has applied entries up to %d, but has no hard state: it may have forgotten its votes", p.id, p.self, applied)
	}
	if !createdBySplit(m) { // a child has been loaded from a checkpoint, or has just had one
		if err := st.checkpoints.now(context.Background()); err != nil {
			return fmt.Errorf("group %v: persist the initial state of peer %v: %w", p.id, p.self, err)
		}
	}
	if err := st.markOrigin(p); err != nil {
		return err
	}
	if err := p.log.SetUint64(keyCurrentTerm, max(birthTerm, m.AppliedTerm)); err != nil {
		return fmt.Errorf("group %v: write the hard state of peer %v: %w", p.id, p.self, err)
	}
	return nil
}

// check refuses a peer whose log does not continue its state.
func (p *prepared) check() error {
	first, err := p.log.FirstIndex()
	if err != nil {
		return fmt.Errorf("group %v: %w", p.id, err)
	}
	last, err := p.log.LastIndex()
	if err != nil {
		return fmt.Errorf("group %v: %w", p.id, err)
	}
	applied := p.partition.Meta().AppliedIndex
	if first != 0 && (first > applied+1 || last < applied) {
		return mismatch("group %v: peer %v has applied entries up to %d, but its log holds %d to %d", p.id, p.self, applied, first, last)
	}
	return nil
}

// Groups start in bursts, so that a node with many does not load its disk and
// its neighbours with all their elections at once. The node serves nothing
// meanwhile, so all pauses together take at most maxStartPauses.
const (
	startBurst = 64
	startPause = 500 * time.Millisecond

	maxStartPauses = 4 * time.Second
)

func (h *Host) startAll(peers []prepared) error {
	h.guards.poller.paceFor(len(peers))
	pause := min(startPause, maxStartPauses/time.Duration(max(1, len(peers)/startBurst)))
	for i, p := range peers {
		if i > 0 && i%startBurst == 0 {
			time.Sleep(pause)
		}
		if err := h.startOne(p); err != nil {
			for _, rest := range peers[i+1:] {
				rest.partition.Close()
			}
			return err
		}
	}
	return nil
}

func (h *Host) startOne(p prepared) error {
	leave, err := h.peers.enter(p.id)
	if err != nil {
		return err
	}
	defer leave()
	h.guards.start(p.id)
	return h.start(p)
}
