package integrity

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// This file is a peer's part in a comparison.

const (
	// maxHashes bounds the views that a node holds open for comparisons. Each retains overwritten data.
	maxHashes = 4
	// hashLease is how long a hash goes on without a poll from the leader.
	hashLease = 45 * time.Second
	// yieldAfter replaces hashLease once another leader wants to compare the group.
	yieldAfter = 5 * time.Second
	// catchUpFor is how long a peer may take to reach the index of a comparison.
	catchUpFor = 15 * time.Second
)

var (
	errNoPeer     = errors.New("its peer is not running")
	errRebuilding = errors.New("its peer is waiting to be rebuilt")
	errNoSpace    = errors.New("its disk is nearly full")
	errLagging    = errors.New("its peer lags behind the leader")
)

// digest describes a peer's state at the index of a comparison.
type digest struct {
	Term  uint64 `json:"term"`
	Sum   uint64 `json:"sum"`
	Items int64  `json:"items"`
	Bytes int64  `json:"bytes,omitempty"`
	// Counted is always set, because 1.0.0 requires it. Mismatch says how the peer's records differ from its counts.
	Counted  bool                  `json:"counted,omitempty"`
	Mismatch *layout.CountMismatch `json:"mismatch,omitempty"`
	// Independent is host.Host.Independent.
	Independent bool `json:"independent,omitempty"`
}

// hashJob is one peer's hash. It lasts until the leader concludes it or its lease ends.
type hashJob struct {
	id    uint64
	peer  *group.Group
	began time.Time
	// since and opened are the arguments of ShareScans.
	since, opened time.Time
	polled        time.Time
	lease         *time.Timer
	cancel        context.CancelFunc
	// done is closed once the view is released, and digest or err is set.
	done   chan struct{}
	digest digest
	err    error
	// scanAge is a time.Duration.
	scanAge atomic.Int64
	// correction is set if the operator may accept this copy despite its counts. It is used once.
	correction atomic.Pointer[machine.Correction]
}

func (c *Checker) startHash(id cluster.GroupID, req request) (response, error) {
	g, ok := c.opts.Peer(id)
	switch {
	case !ok || g.Peer().Replica != req.PeerNumber:
		return response{}, errNoPeer
	case g.Withheld() || c.opts.Host.Diverged(id):
		return response{}, errRebuilding
	}
	job := &hashJob{id: req.ID, peer: g, began: c.opts.Now(), since: req.since(), opened: time.Now(), polled: time.Now(), done: make(chan struct{})}
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.hashes[id]; other != nil || len(c.hashes) >= maxHashes {
		if other != nil && time.Since(other.polled) > yieldAfter {
			other.cancel()
		}
		return response{Busy: other == nil || other.id != req.ID}, nil
	}
	pin, err := g.Pin(req.Index)
	if err != nil {
		return response{}, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	job.cancel, job.lease = cancel, time.AfterFunc(hashLease, cancel)
	c.hashes[id] = job
	c.opts.Go(func(node context.Context) {
		defer context.AfterFunc(node, cancel)()
		job.digest, job.err = c.hash(ctx, job, pin, req.Keep != "")
		close(job.done)
		<-ctx.Done()
		c.endHash(id, job)
	})
	return response{Unordered: req.Age > 0}, nil
}

func (c *Checker) hash(ctx context.Context, job *hashJob, pin *group.Pin, recount bool) (digest, error) {
	g := job.peer
	waiting, cancel := context.WithTimeoutCause(ctx, catchUpFor, errLagging)
	defer cancel()
	snapshot, err := pin.Wait(waiting)
	if err != nil {
		return digest{}, err
	}
	defer snapshot.Close()
	pause := c.pace(ctx, g)
	snapshot.ShareScans(job.since, job.opened)
	hashAndCheck := machine.HashAndCheck
	if !job.since.IsZero() {
		hashAndCheck = machine.HashUnordered
	}
	sum, mismatch, err := hashAndCheck(snapshot, c.whileViewAllowed(g, pause))
	job.scanAge.Store(int64(scanAge(snapshot, job.opened)))
	if err == nil {
		c.noteCounts(g, mismatch)
		err = pause() // charges the rest, which is all of a small partition
	}
	if err == nil && mismatch != nil && recount {
		var correction *machine.Correction
		correction, err = g.Machine().Recount(snapshot, c.whileViewAllowed(g, pause))
		job.correction.Store(correction)
	}
	meta := snapshot.Meta()
	return digest{
		Term: meta.AppliedTerm, Sum: sum, Items: meta.Items, Bytes: meta.Bytes,
		Counted: true, Mismatch: mismatch, Independent: c.opts.Host.Independent(g),
	}, err
}

// whileViewAllowed extends pause to fail once a view of the peer should be released.
func (c *Checker) whileViewAllowed(g *group.Group, pause func() error) func() error {
	return func() error {
		if closed(g.Done()) {
			return errNoPeer
		}
		if _, spaceState := c.opts.Host.Space(); spaceState >= engine.Tight {
			return errNoSpace // the view keeps deleted data on disk
		}
		return pause()
	}
}

// endHash stops a job and frees its place.
func (c *Checker) endHash(id cluster.GroupID, job *hashJob) {
	job.lease.Stop()
	job.cancel()
	<-job.done
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hashes[id] == job {
		delete(c.hashes, id)
	}
}

// renew extends the lease of the job that a request names, and returns the job.
func (c *Checker) renew(id cluster.GroupID, req request) (*hashJob, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	job := c.hashes[id]
	if job == nil || job.id != req.ID {
		return nil, errForgotten
	}
	job.polled = time.Now()
	job.lease.Reset(hashLease)
	return job, nil
}

func (c *Checker) pollHash(ctx context.Context, id cluster.GroupID, req request) (response, error) {
	job, err := c.renew(id, req)
	if err != nil {
		return response{}, err
	}
	loop.Wait(ctx, pollFor, job.done)
	switch {
	case !closed(job.done):
		return response{}, nil
	case errors.Is(job.err, group.ErrPassed):
		return response{Passed: true}, nil
	}
	return response{Digest: &job.digest}, job.err
}

// conclude ends a job and acts on the outcome of its comparison. An outcome counts only while its job
// lasts, so a late one cannot take a peer out of service that has been rebuilt since.
func (c *Checker) conclude(ctx context.Context, leader cluster.NodeID, id cluster.GroupID, req request) (resp response, err error) {
	job, err := c.renew(id, req)
	if err != nil {
		return resp, err
	}
	defer c.endHash(id, job)
	if req.Outcome == nil {
		return resp, nil
	}
	for _, f := range req.Outcome.Findings {
		if f.Node == c.opts.ID && f.Kind == finding.DivergentPeer {
			if f, err = c.outvote(ctx, job.peer, f); err != nil {
				return resp, err
			}
			resp.Findings = append(resp.Findings, f)
		}
	}
	c.noteOutcome(job.peer, job.began.Add(-time.Duration(job.scanAge.Load())), req.Outcome, leader)
	return resp, nil
}
