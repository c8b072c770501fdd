package integrity

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage"
)

// The operations of Method.
const (
	// opScrub and opCompare queue a check and return its ID. With that ID, they poll it.
	opScrub   = "scrub"
	opCompare = "compare"
	// opHash starts a peer's hash, opPollHash polls it, and opConclude ends it with an outcome, if any.
	opHash     = "hash"
	opPollHash = "poll-hash"
	opConclude = "conclude"
	// opCorrect makes the counts of a hashed peer match its items.
	opCorrect = "correct"
	// opFindings lists the node's findings.
	opFindings = "findings"
	// opReloadCatalog replaces the node's cached catalog.
	opReloadCatalog = "reload-catalog"
)

const (
	// pollFor is how long a poll waits for its result before it reports progress.
	pollFor = time.Second
	// A poll is sent up to pollAttempts times, so that a lost connection does not end a long check.
	pollAttempts = 3
	callTimeout  = 5 * time.Second
)

type request struct {
	Op         string `json:"op"`
	ID         uint64 `json:"id,omitempty"`
	PeerNumber uint64 `json:"replica,omitempty"`
	Index      uint64 `json:"index,omitempty"`
	// Scheduled lets a comparison that has already begun answer the request.
	Scheduled bool `json:"scheduled,omitempty"`
	// AllVoters skips the comparison if a voter cannot take part.
	AllVoters bool     `json:"allVoters,omitempty"`
	Outcome   *outcome `json:"outcome,omitempty"`
	// Keep is the node whose copy wins a comparison that has no other winner.
	Keep cluster.NodeID `json:"keep,omitempty"`
	// Counted is always set with opHash, or 1.0.0 would withhold a digest with a Mismatch.
	Counted bool `json:"counted,omitempty"`
	// Age is how long ago the pass or the call of Verify began. If it is set, the children of a split may
	// share the scans since then, and opHash asks for machine.HashUnordered.
	Age time.Duration `json:"age,omitempty"`
	// Verifier identifies the call of Verify that asks for a scrub.
	Verifier uint64 `json:"verifier,omitempty"`
}

// ageOf returns a request's Age, which is never 0.
func ageOf(began time.Time) time.Duration { return max(1, time.Since(began)) }

// since converts Age to local time, or returns zero. The request's delay only makes the result later.
func (r *request) since() time.Time {
	if r.Age <= 0 {
		return time.Time{}
	}
	return time.Now().Add(-r.Age)
}

type response struct {
	ID uint64 `json:"id,omitempty"`
	// Failure is why the node cannot do what was asked.
	Failure string `json:"failure,omitempty"`
	// Busy and Passed ask the leader to start the comparison again: later, or at a higher index.
	Busy   bool    `json:"busy,omitempty"`
	Passed bool    `json:"passed,omitempty"`
	Digest *digest `json:"digest,omitempty"`
	// Unordered confirms that a hash heeds the request's Age. Only 1.0.0 reads it.
	Unordered bool `json:"unordered,omitempty"`
	// Peers and PeersCounted are those of status.Check.
	Peers        int `json:"peers,omitempty"`
	PeersCounted int `json:"peersCounted,omitempty"`
	// Read of about Total bytes have been scrubbed.
	Read     int64             `json:"read,omitempty"`
	Total    int64             `json:"total,omitempty"`
	Outcome  *outcome          `json:"outcome,omitempty"`
	Findings []finding.Finding `json:"findings,omitempty"`
}

// outcome is the result of a scrub or a comparison.
type outcome struct {
	Findings []finding.Finding `json:"findings,omitempty"`
	// Incomplete is why not everything was checked.
	Incomplete string `json:"incomplete,omitempty"`
	// Refused says that Incomplete is why the request's Keep was not honored.
	Refused bool `json:"refused,omitempty"`
	// NotLeader says that no leader took the request.
	NotLeader bool `json:"notLeader,omitempty"`
	// Hashed says that at least two peers were compared. Majority lists the nodes of those that agree,
	// if they are a majority of the voters. If the peers differ, it lists those of the winner.
	Hashed   bool             `json:"hashed,omitempty"`
	Majority []cluster.NodeID `json:"majority,omitempty"`
	// Counted says that the check has covered the counts. Only 1.0.0 reads it.
	Counted bool `json:"counted,omitempty"`
	// Retired says that the group has split, so its children have the items.
	Retired bool `json:"retired,omitempty"`
}

var (
	errUnreachable = errors.New("it is unreachable")
	errStarting    = errors.New("it is still starting")
	errForgotten   = errors.New("it has restarted or abandoned the check")
)

// Method carries all operations. Their failures are in the response.
var Method = rpc.Method[request, response]{
	Number: transport.Integrity, Lane: transport.Control,
	Malformed: func(err error) error { return storage.Errorf(storage.Corrupt, "integrity: malformed request: %w", err) },
}

// Serve answers Method.
func (c *Checker) Serve(from cluster.NodeID, id cluster.GroupID, req request, reply rpc.Reply[response]) {
	c.opts.Go(func(ctx context.Context) {
		resp, err := c.handle(ctx, from, id, req)
		if err != nil {
			resp = response{Failure: err.Error()}
		}
		reply(resp, nil)
	})
}

func (c *Checker) handle(ctx context.Context, from cluster.NodeID, id cluster.GroupID, req request) (response, error) {
	if (req.Op == opScrub || req.Op == opCompare) && !c.running() {
		return response{}, errStarting
	}
	switch req.Op {
	case opScrub:
		resp, err := c.scrubs.poll(ctx, 0, req)
		c.mu.Lock()
		defer c.mu.Unlock()
		resp.Read, resp.Total = c.scrub.Done, c.scrub.Total
		resp.Peers, resp.PeersCounted = c.scrub.Peers, c.scrub.PeersCounted
		return resp, err
	case opCompare:
		if _, leads := c.led(id); !leads && req.ID == 0 {
			return response{Outcome: &outcome{NotLeader: true}}, nil
		}
		return c.comparisons.poll(ctx, id, req)
	case opHash:
		return c.startHash(id, req)
	case opPollHash:
		return c.pollHash(ctx, id, req)
	case opCorrect:
		return response{}, c.correct(id, req)
	case opConclude:
		return c.conclude(ctx, from, id, req)
	case opFindings:
		return response{Findings: c.findings()}, nil
	case opReloadCatalog:
		c.opts.Go(func(ctx context.Context) { c.reloadCatalog(ctx) })
		return response{}, nil
	}
	return response{}, fmt.Errorf("its release does not know the operation %q", req.Op)
}

// call sends one request. Its errors complete a sentence that names the node.
func (c *Checker) call(ctx context.Context, to cluster.NodeID, id cluster.GroupID, req request) (response, error) {
	timeout := callTimeout
	if req.Op == opConclude || req.Op == opCorrect {
		timeout = hashLease / 2 // an outvoted leader first hands over its group, and a correction takes a checkpoint
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	resp, err := Method.For(id).Call(ctx, c.opts.Transport, to, req)
	if err != nil && !rpc.IsMalformed(err) {
		return resp, fmt.Errorf("%w: %s", errUnreachable, transport.OutageReason(err))
	}
	if resp.Failure != "" {
		err = errors.New(resp.Failure)
	}
	return resp, err
}

// poll is call for a request that may be repeated.
func (c *Checker) poll(ctx context.Context, to cluster.NodeID, id cluster.GroupID, req request) (response, error) {
	for attempt := 1; ; attempt++ {
		resp, err := c.call(ctx, to, id, req)
		if !errors.Is(err, errUnreachable) || attempt == pollAttempts || ctx.Err() != nil {
			return resp, err
		}
		loop.Sleep(ctx, pollFor)
	}
}

// await queues a check on a node and waits for its outcome. progress may be nil.
func (c *Checker) await(ctx context.Context, node cluster.NodeID, id cluster.GroupID, req request, progress func(response)) (outcome, error) {
	for resp, err := c.call(ctx, node, id, req); ; resp, err = c.poll(ctx, node, id, req) {
		if err != nil {
			return outcome{}, err
		}
		if progress != nil {
			progress(resp)
		}
		if resp.Outcome != nil {
			return *resp.Outcome, nil
		}
		req.ID = resp.ID
	}
}

// each calls f for all elements concurrently, and waits.
func each[T any](all []T, f func(T)) {
	var wg sync.WaitGroup
	for _, one := range all {
		wg.Go(func() { f(one) })
	}
	wg.Wait()
}

// closed reports whether a channel that carries no values is closed.
func closed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
