package transport

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/transport/wire"
	"github.com/roundtabledb/roundtable/storage"
)

// Raft takes an error for an answer: it tries again when there are new entries, or
// after its CommitTimeout, and waits longer with each error, up to 10 s. Neither is
// when the other node is back. So requests of a leader that may still get through
// end with an answer only: they are sent again as soon as there is a stream to the
// node, and given up when the leader, or the peer, is none any more.

const (
	// Attempts at a node that can be reached, but does not take the request, begin so
	// long after one another at first, and at most.
	firstPause = 20 * time.Millisecond
	lastPause  = 500 * time.Millisecond
)

// duties says which of a leader's requests are still to be carried out.
type duties struct {
	sync.Mutex
	// deposed is the last term in which this peer is known to lead no more, and removed
	// the peers that have gone since.
	deposed uint64
	removed []cluster.PeerID
	open    []*obligation
	// returned are peers that have just been reached again.
	returned map[cluster.PeerID]bool
}

// obligation is a request that is being repeated.
type obligation struct {
	term uint64
	to   cluster.PeerID
	over chan struct{}
}

// Deposed says that this peer leads no more, in no term up to this one.
func (g *GroupTransport) Deposed(term uint64) {
	// What this peer has removed may be undone by the next leader.
	g.duties.end(func() { g.duties.deposed, g.duties.removed = max(g.duties.deposed, term), nil })
}

// Removed says that a peer belongs to the group no more.
func (g *GroupTransport) Removed(peer cluster.PeerID) {
	g.duties.end(func() { g.duties.removed = append(g.duties.removed, peer) })
}

// Added undoes Removed. A leader with an outdated catalog can remove a new peer, and add it again in the same term.
func (g *GroupTransport) Added(peer cluster.PeerID) {
	g.duties.Lock()
	defer g.duties.Unlock()
	g.duties.removed = slices.DeleteFunc(g.duties.removed, func(p cluster.PeerID) bool { return p == peer })
}

// end ends what is over after a change.
func (d *duties) end(change func()) {
	d.Lock()
	defer d.Unlock()
	change()
	d.open = slices.DeleteFunc(d.open, func(one *obligation) bool {
		over := d.overLocked(one)
		if over {
			close(one.over)
		}
		return over
	})
}

func (d *duties) overLocked(one *obligation) bool {
	return one.term <= d.deposed || slices.Contains(d.removed, one.to)
}

// begin returns a channel that is closed when a request is no longer to be
// repeated, also by leave, which the caller must call.
func (d *duties) begin(term uint64, to cluster.PeerID) (over <-chan struct{}, leave func()) {
	one := &obligation{term: term, to: to, over: make(chan struct{})}
	d.Lock()
	defer d.Unlock()
	if d.overLocked(one) {
		close(one.over)
		return one.over, func() {}
	}
	d.open = append(d.open, one)
	return one.over, func() {
		d.Lock()
		defer d.Unlock()
		if i := slices.Index(d.open, one); i >= 0 {
			d.open = slices.Delete(d.open, i, i+1)
			close(one.over)
		}
	}
}

// persist repeats an attempt at a request that has failed with err, until it has an
// answer or over is closed. It returns the last outcome.
func (g *GroupTransport) persist(peer cluster.PeerID, lane Lane, err error, over <-chan struct{}, attempt func() error) error {
	pause := duty.Backoff{Min: firstPause, Max: lastPause}
	begun := time.Now()
	for mayPass(err) && g.await(peer, lane, err, begun.Add(pause.Next()), over) {
		begun = time.Now()
		err = attempt()
	}
	return err
}

// mayPass says whether the same request may have an answer later.
func mayPass(err error) bool {
	kind := storage.KindOf(err)
	return kind == storage.Unavailable || kind == storage.Ambiguous
}

// await returns when another attempt is of use, or false when none is: at the time
// given, but not before there is a stream, where that is what was missing.
func (g *GroupTransport) await(peer cluster.PeerID, lane Lane, err error, at time.Time, over <-chan struct{}) bool {
	if errors.Is(err, errNoStream) {
		up, leave := g.t.awaitStream(linkKey{peer.Node, lane})
		defer leave()
		select {
		case <-up:
			return true
		case <-over:
		case <-g.ctx.Done():
		}
		return false
	}
	timer := time.NewTimer(time.Until(at))
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-over:
	case <-g.ctx.Done():
	}
	return false
}

// persistAppend repeats an AppendEntries that has failed. A peer that did not take
// it is asked whether it is there, without entries: Raft sends them when it is, and
// they need not be kept until then.
func (g *GroupTransport) persistAppend(peer cluster.PeerID, lane Lane, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, err error) error {
	over, leave := g.duties.begin(args.Term, peer)
	defer leave()
	args.Entries = nil
	err = g.persist(peer, lane, err, over, func() error { return g.probe(peer, lane, args, resp) })
	if err == nil && !IsHeartbeat(args) {
		g.duties.setReturned(peer, true)
	}
	return err
}

// setReturned notes whether a peer has just been reached again, and says what was
// noted before. Such a peer must not have a pipeline at once: Raft sends it only as
// much as one request holds, and then waits for new entries. Outside of a pipeline it
// sends all that has come while the peer was away.
func (d *duties) setReturned(peer cluster.PeerID, returned bool) (before bool) {
	d.Lock()
	defer d.Unlock()
	before = d.returned[peer]
	if returned && d.returned == nil {
		d.returned = make(map[cluster.PeerID]bool)
	}
	if returned {
		d.returned[peer] = true
	} else {
		delete(d.returned, peer)
	}
	return before
}

// ErrSnapshotInterrupted marks the error of a SnapshotSender whose attempt got further than those
// before it, and can be resumed.
var ErrSnapshotInterrupted = errors.New("the transfer was interrupted")

// These bound how long a snapshot is retried, and so how long the leader keeps its view. Once a
// transfer has made progress, it waits long enough for the receiver to restart.
const (
	snapshotPatience = time.Minute
	resumePatience   = 5 * time.Minute
)

// persistSnapshot sends a snapshot and repeats it until it has arrived: the other node may be away,
// or busy with those of other groups. An attempt is canceled when the leader is deposed or the peer
// removed, so that it does not hold up the next leader's.
func (g *GroupTransport) persistSnapshot(peer cluster.PeerID, term uint64, attempt func(context.Context) error) error {
	over, leave := g.duties.begin(term, peer)
	ctx, cancel := context.WithCancel(g.ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		<-over
		cancel()
	})
	defer watching.Wait()
	defer leave()

	err := attempt(ctx)
	deadline := time.Now().Add(snapshotPatience)
	for pause := (duty.Backoff{Min: firstPause, Max: lastPause}); mayPass(err); {
		if errors.Is(err, ErrSnapshotInterrupted) {
			deadline = time.Now().Add(resumePatience)
		}
		patient, stop := context.WithDeadline(ctx, deadline)
		again := patient.Err() == nil && g.await(peer, Control, err, time.Now().Add(pause.Next()), patient.Done())
		stop()
		if !again {
			break
		}
		err = attempt(ctx)
	}
	return err
}

// probe sends an AppendEntries request without its entries.
func (g *GroupTransport) probe(peer cluster.PeerID, lane Lane, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	head := *args
	head.Entries = nil
	part := wire.SplitAppend(make([]wire.Part, 0, 1), &head, maxAppend)[0]
	body := wire.EncodeAppend(g.head(peer, args.RPCHeader), args.Term, part)
	return g.ask(peer, lane, g.appendTimeout(), &call{method: RaftIdle, body: body}, resp)
}
