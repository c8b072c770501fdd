package host

import (
	"context"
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
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A withheld peer runs on its log alone, so that it can still vote. Either it is marked and waits for a
// snapshot (outvoted.go), or it is suspended: a read has failed while it opened its state or applied an
// entry. The error may pass, or be in a neighbor's keys, so a suspended peer tries its stored state again.

const (
	// The pause before a suspended peer resumes doubles from minSuspension to maxSuspension, and starts
	// over after suspensionMemory without one.
	minSuspension    = 200 * time.Millisecond
	maxSuspension    = 10 * time.Second
	suspensionMemory = time.Minute
)

var errSuspended = storage.Errorf(storage.Unavailable, "%w", clientError(`a file with the table's data cannot be read; see "roundtable status"`))

// openState opens a peer's partition, or only its metadata if the peer has to be withheld. last is its
// previous partition, or nil.
func (st *peerStore) openState(p *prepared, peer keyspace.Peer, last *machine.Partition) (err error) {
	// A forced recovery reinstates marked peers.
	if !isOutvoted(p.log) || peer.Installed || st.survive != nil {
		p.partition, err = st.registry.Open(peer.Group)
		if p.suspended = errors.Is(err, engine.ErrDamagePending); !p.suspended {
			return err
		}
	}
	var m layout.Meta
	if last != nil && last.Keyspace() == peer.Keyspace {
		m = last.Meta()
	} else if m, err = st.metas.storedMeta(peer); err != nil {
		return err
	}
	p.partition = st.registry.Closed(peer.Keyspace, m)
	return nil
}

// damage returns a peer's group.Options.Damage.
func (p *prepared) damage() error {
	switch {
	case isQuarantined(p.log):
		return ErrQuarantined
	case p.suspended && !isOutvoted(p.log):
		return errSuspended
	}
	return nil
}

// onFailure returns a peer's group.Options.Fatal.
func (h *Host) onFailure(p prepared) func(error) {
	return func(err error) {
		if !errors.Is(err, engine.ErrDamagePending) {
			h.opts.Fatal(err)
			return
		}
		h.adoptions.wg.Go(func() { h.suspend(p) })
	}
}

// suspend restarts a peer that has failed to apply an entry, on its log alone.
func (h *Host) suspend(p prepared) {
	h.peers.ifCurrent(p, func(g *group.Group) {
		h.opts.Logger.Warn("suspended a peer that cannot read its state; it keeps voting and will retry", "group", p.id)
		h.peers.remove(p.id)
		err := stop(g)
		p.suspended, p.partition = true, h.registry.Closed(p.partition.Keyspace(), p.partition.Meta())
		if err = errors.Join(err, h.start(p)); err != nil {
			h.opts.Fatal(fmt.Errorf("host: suspend the peer of group %v: %w", p.id, err))
		}
	})
}

// resume restarts a suspended peer if its state opens.
func (h *Host) resume(p prepared) {
	h.peers.ifCurrent(p, func(g *group.Group) {
		partition, err := h.registry.Open(uint64(p.id))
		if errors.Is(err, engine.ErrDamagePending) {
			return
		}
		if err == nil {
			h.peers.remove(p.id)
			p.suspended, p.partition = false, partition
			err = errors.Join(g.Close(), h.start(p))
		}
		if err != nil {
			h.opts.Fatal(fmt.Errorf("host: resume the peer of group %v: %w", p.id, err))
			return
		}
		h.opts.Logger.Info("resumed a suspended peer", "group", p.id)
		if g, ok := h.Group(p.id); ok && soleVoter(g) {
			_ = g.Campaign() // on failure, Raft campaigns after its timeout
		}
	})
}

// watchWithheld starts the goroutines of a withheld peer, which end with it.
func (h *Host) watchWithheld(p prepared, g *group.Group, guard *rollbackGuard) {
	ctx := h.background.ctx
	repeat := func(pause func() time.Duration, step func()) {
		h.background.wg.Go(func() {
			for loop.Wait(ctx, pause(), g.Done()) && !stopped(g) {
				step()
			}
		})
	}
	if g.Damage() == errSuspended {
		repeat(guard.nextSuspension, func() { h.resume(p) })
	}
	repeat(func() time.Duration { return h.opts.Tuning.HeartbeatTimeoutOf(p.id) }, func() { h.relay(ctx, g, guard) })
}

func stopped(g *group.Group) bool {
	select {
	case <-g.Done():
		return true
	default:
		return false
	}
}

// nextSuspension returns how long the peer stays suspended this time.
func (p *rollbackGuard) nextSuspension() time.Duration {
	now := time.Now()
	if last := p.suspendedAt.Swap(&now); last == nil || now.Sub(*last) > suspensionMemory {
		p.suspensions.Store(0)
	}
	return loop.Backoff{Min: minSuspension, Max: maxSuspension}.Delay(int(p.suspensions.Add(1)) - 1)
}

// relay resolves the deadlock in which every voter with a state lacks entries of a withheld peer, and so
// cannot get its vote. The withheld peer then campaigns, replicates its log, and hands over.
func (h *Host) relay(ctx context.Context, g *group.Group, guard *rollbackGuard) {
	if known(g) && !g.Relays() {
		guard.mayRelay.Store(false)
		return
	}
	others := slices.DeleteFunc(h.pollVoters(ctx, g, []byte{askLogged}), func(r report) bool { return r.stateless })
	end, ok := g.End()
	electable := slices.IndexFunc(others, func(r report) bool { return !r.end.Before(end) })
	guard.mayRelay.Store(ok && len(others) > 0 && electable < 0)
	if g.Relays() && electable >= 0 {
		ctx, cancel := context.WithTimeout(ctx, h.opts.Tuning.HeartbeatTimeoutOf(g.ID()))
		defer cancel()
		_ = g.EndRelay(ctx, others[electable].peer) // the next call tries again
	}
}

// pollVoters returns the reports of the other voters that answer.
func (h *Host) pollVoters(ctx context.Context, g *group.Group, question []byte) []report {
	ctx, cancel := context.WithTimeout(ctx, h.opts.Tuning.HeartbeatTimeoutOf(g.ID()))
	defer cancel()
	v, _ := votersOf(g)
	reports := loop.Map(v.except(g.Peer()), func(peer cluster.PeerID) report { return h.askReport(ctx, g.ID(), peer, question) })
	return slices.DeleteFunc(reports, func(r report) bool { return r.err != nil || !r.tells })
}

// soleVoter reports whether a peer is the only voter of its group. Unlike alone, it is false for an empty peer.
func soleVoter(g *group.Group) bool {
	v, _ := votersOf(g)
	return len(v.peers) == 1 && v.peers[0] == g.Peer()
}
