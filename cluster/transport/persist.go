package transport

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/wire"
	"github.com/roundtabledb/roundtable/storage"
)

// After a transport error, Raft retries only when there are new entries or after its CommitTimeout, and backs off
// further with each error, up to 10 s. So it does not notice promptly that a node is back. The transport therefore
// retries a leader's requests itself, for as long as they may succeed. It resends them as soon as there is a stream
// to the node, and gives up when the leader is deposed or the peer is removed.

const (
	// The minimum and maximum backoff between attempts, if a node is reachable but does not accept the request.
	firstPause = 20 * time.Millisecond
	lastPause  = 500 * time.Millisecond
)

// retries tracks which of a leader's requests must still be retried.
type retries struct {
	sync.Mutex
	// deposed is the latest term in which this peer is known to have lost leadership. removed lists the peers that
	// were removed since.
	deposed uint64
	removed []cluster.PeerID
	open    []*obligation
	// returned holds the peers that have just become reachable again.
	returned map[cluster.PeerID]bool
}

// obligation is a request that is being retried.
type obligation struct {
	term uint64
	to   cluster.PeerID
	over chan struct{}
}

// Deposed records that this peer is no longer the leader of term, or of any earlier one.
func (g *GroupTransport) Deposed(term uint64) {
	// The next leader may undo this peer's removals.
	g.duties.end(func() { g.duties.deposed, g.duties.removed = max(g.duties.deposed, term), nil })
}

// Removed records that a peer is no longer a member of the group.
func (g *GroupTransport) Removed(peer cluster.PeerID) {
	g.duties.end(func() { g.duties.removed = append(g.duties.removed, peer) })
}

// Added undoes Removed. A leader with an outdated catalog can remove a new peer, and add it again in the same term.
func (g *GroupTransport) Added(peer cluster.PeerID) {
	g.duties.Lock()
	defer g.duties.Unlock()
	g.duties.removed = slices.DeleteFunc(g.duties.removed, func(p cluster.PeerID) bool { return p == peer })
}

// end applies a change, and cancels the retries that it makes obsolete.
func (d *retries) end(change func()) {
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

func (d *retries) overLocked(one *obligation) bool {
	return one.term <= d.deposed || slices.Contains(d.removed, one.to)
}

// begin registers a request. over is closed when retries must stop, or by leave, which the caller must call.
func (d *retries) begin(term uint64, to cluster.PeerID) (over <-chan struct{}, leave func()) {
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

// persist retries a request that has failed with err, until it gets a response or over is closed. It returns the
// last result.
func (g *GroupTransport) persist(peer cluster.PeerID, lane Lane, err error, over <-chan struct{}, attempt func() error) error {
	pause := loop.Backoff{Min: firstPause, Max: lastPause}
	begun := time.Now()
	for mayPass(err) && g.await(peer, lane, err, begun.Add(pause.Next()), over) {
		begun = time.Now()
		err = attempt()
	}
	return err
}

// mayPass reports whether an error is transient, so that a retry may succeed.
func mayPass(err error) bool {
	kind := storage.KindOf(err)
	return kind == storage.Unavailable || kind == storage.Ambiguous
}

// await waits until a retry is worthwhile: until there is a stream if err was the lack of one, and otherwise until
// at. It returns false if retries must stop.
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

// persistAppend retries a failed AppendEntries as a probe without entries. Raft resends the entries once the peer
// responds, so they need not stay in memory meanwhile.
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

// setReturned records whether a peer has just become reachable again, and returns the previous value. Such a peer
// must not be pipelined immediately. In a pipeline, Raft sends it one request's worth of entries and then waits for
// new ones. Outside a pipeline, Raft sends the whole backlog.
func (d *retries) setReturned(peer cluster.PeerID, returned bool) (before bool) {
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
	snapshotRetryTimeout = time.Minute
	resumeRetryTimeout   = 5 * time.Minute
)

// persistSnapshot sends a snapshot and retries until it has arrived: the other node may be unreachable, or busy
// with the snapshots of other groups. An attempt is canceled when the leader is deposed or the peer removed, so
// that it does not hold up the next leader's.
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
	deadline := time.Now().Add(snapshotRetryTimeout)
	for pause := (loop.Backoff{Min: firstPause, Max: lastPause}); mayPass(err); {
		if errors.Is(err, ErrSnapshotInterrupted) {
			deadline = time.Now().Add(resumeRetryTimeout)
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
