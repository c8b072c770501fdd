package integrity

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
)

// This file is the leader's part in a comparison.

const (
	// In a busy group, the index lies minAhead entries beyond the log. The distance grows each time
	// that a peer has passed it before it got the request.
	minAhead = 4
	maxAhead = 1024
	// busyFor is how long a comparison waits for peers that take part in others. Beside clients, a node
	// can take an hour for maxHashes partitions of 10 GB.
	busyFor = 6 * time.Hour
)

// compareAtLeader has a group compared by whichever node leads it.
func (c *Checker) compareAtLeader(ctx context.Context, p *catalog.Partition, req request) outcome {
	nodes := p.Nodes()
	if g, ok := c.opts.Peer(p.Group); ok {
		if leader, ok := g.Leader(); ok {
			nodes = slices.Insert(slices.DeleteFunc(nodes, func(n cluster.NodeID) bool { return n == leader.Node }), 0, leader.Node)
		}
	}
	req.Op = opCompare
	reasons := []string{"no leader could compare it"}
	for _, node := range nodes {
		out, err := outcome{}, errUnreachable
		if !c.opts.Transport.Away(node) {
			out, err = c.await(ctx, node, p.Group, req, nil)
		}
		if err != nil {
			reasons = append(reasons, fmt.Sprintf("node %s: %v", node, err))
		} else if !out.NotLeader {
			return out
		}
	}
	return outcome{NotLeader: true, Incomplete: strings.Join(reasons, "; ")}
}

// led returns the local peer of a group if it leads.
func (c *Checker) led(id cluster.GroupID) (*group.Group, bool) {
	g, ok := c.opts.Peer(id)
	return g, ok && g.IsLeader() && !g.Withheld()
}

// runComparison compares the voters of a group that this node leads.
func (c *Checker) runComparison(ctx context.Context, r *run) outcome {
	deadline, since := time.Now().Add(busyFor), r.since
	for ahead := uint64(0); ctx.Err() == nil; {
		g, ok := c.led(r.group)
		if !ok {
			break
		}
		cmp, err := c.newComparison(g, ahead)
		if err != nil {
			return outcome{Incomplete: err.Error()}
		}
		if meta := g.Machine().Meta(); meta.Parent != 0 && !meta.Retired() && r.keep == "" {
			cmp.since = since
		}
		if cmp.keep = r.keep; len(cmp.voters) == 1 {
			return cmp.checkAlone(ctx)
		}
		err = cmp.collect(ctx, r.allVoters)
		if err == nil {
			return cmp.conclude(ctx)
		}
		each(cmp.voters, func(v *voter) { _, _ = cmp.tell(ctx, v, nil) }) // or else the lease ends the hash
		switch {
		case errors.Is(err, group.ErrPassed) && ahead < maxAhead:
			ahead = max(minAhead, 4*ahead)
		case errors.Is(err, errInconclusive):
			since = time.Time{}
		case errors.Is(err, errBusy) && time.Now().Before(deadline):
			loop.Sleep(ctx, pollFor+rand.N(2*pollFor))
		default:
			return outcome{Incomplete: err.Error()}
		}
	}
	return outcome{NotLeader: true}
}

var errBusy = errors.New("its peers are busy with other comparisons")

// errInconclusive repeats a comparison with the hash that reads every entry.
var errInconclusive = errors.New("its peers did not agree on an unordered hash")

// comparison is one attempt to compare a group's voters at one index.
type comparison struct {
	*Checker
	group  *group.Group
	id     uint64
	index  uint64
	config uint64
	voters []*voter
	keep   cluster.NodeID
	// since is zero unless the voters may share scans with their siblings.
	since time.Time
}

// voter is what one peer has answered so far.
type voter struct {
	peer    cluster.PeerID
	started bool
	response
	err error
}

func (c *Checker) newComparison(g *group.Group, ahead uint64) (*comparison, error) {
	config, err := g.Configuration()
	cmp := &comparison{Checker: c, group: g, id: rand.Uint64(), config: config.Index, index: g.Machine().Meta().AppliedIndex}
	if last := g.LastIndex(); ahead > 0 || last != cmp.index {
		cmp.index = last + max(ahead, minAhead)
	}
	for _, m := range config.Members {
		if !m.Voter {
			continue
		}
		v := &voter{peer: m.Peer}
		if c.opts.Transport.Away(m.Peer.Node) {
			v.err = errUnreachable
		}
		cmp.voters = append(cmp.voters, v)
	}
	return cmp, err
}

// collect returns nil once at least two voters, or the one to keep, have sent their digests and the others have failed.
func (c *comparison) collect(ctx context.Context, allVoters bool) error {
	if err := c.blocker(allVoters); err != nil {
		return err
	}
	c.start(ctx)
	for padded := false; ; padded = true {
		if err := c.blocker(allVoters); err != nil {
			return err
		}
		if !slices.ContainsFunc(c.voters, func(v *voter) bool { return v.err == nil && v.Digest == nil }) {
			break
		}
		if !padded {
			c.group.PadTo(c.index)
		}
		// Voters that have finished are polled too, to renew their leases.
		c.ask(func(v *voter) {
			v.response, v.err = c.poll(ctx, v.peer.Node, c.group.ID(), request{Op: opPollHash, ID: c.id})
		})
	}
	if c.group.Machine().Meta().ConfigIndex != c.config {
		return errors.New("its members changed during the comparison")
	}
	hashed := c.present()
	if slices.ContainsFunc(hashed, func(v *voter) bool { return v.Digest.Term != hashed[0].Digest.Term }) {
		return fmt.Errorf("its peers have entries of different terms at index %d, as after a disk rollback", c.index)
	}
	if !c.since.IsZero() && slices.ContainsFunc(hashed, func(v *voter) bool { return v.Digest.Sum != hashed[0].Digest.Sum || v.Digest.Mismatch != nil }) {
		return errInconclusive
	}
	return nil
}

// start asks the voters to begin their hashes.
func (c *comparison) start(ctx context.Context) {
	c.ask(func(v *voter) {
		req := request{Op: opHash, ID: c.id, PeerNumber: v.peer.Replica, Index: c.index, Counted: true, Keep: c.keep}
		if !c.since.IsZero() {
			req.Age = ageOf(c.since)
		}
		v.response, v.err = c.call(ctx, v.peer.Node, c.group.ID(), req)
		v.started = v.err == nil && !v.Busy
	})
}

// present returns the voters that have not failed.
func (c *comparison) present() []*voter {
	return slices.DeleteFunc(slices.Clone(c.voters), func(v *voter) bool { return v.err != nil })
}

func (c *comparison) ask(f func(*voter)) { each(c.present(), f) }

// blocker returns why the attempt cannot go on.
func (c *comparison) blocker(allVoters bool) error {
	present := c.present()
	// The others may be waiting for a snapshot that the chosen copy cannot send until it is accepted.
	chosen := len(present) == 1 && present[0].peer.Node == c.keep
	switch {
	case len(present) < 2 && !chosen || allVoters && len(present) < len(c.voters):
		return errors.New(c.failures())
	case slices.ContainsFunc(present, func(v *voter) bool { return v.Busy }):
		return errBusy
	case slices.ContainsFunc(present, func(v *voter) bool { return v.Passed }):
		return group.ErrPassed
	}
	return nil
}

// failures says why voters have failed.
func (c *comparison) failures() string {
	var reasons []string
	for _, v := range c.voters {
		if v.err != nil {
			reasons = append(reasons, fmt.Sprintf("node %s was not compared: %v", v.peer.Node, v.err))
		}
	}
	return strings.Join(reasons, "; ")
}

// judge derives the outcome from the digests.
func (c *comparison) judge() outcome {
	meta := c.group.Machine().Meta()
	b := ballot{present: c.present(), size: len(c.voters), failures: c.failures(), inherited: meta.Parent != 0, keep: c.keep}
	f := finding.Finding{Time: c.opts.Now(), Group: c.group.ID(), TableID: meta.Table}
	if t, ok := c.opts.Catalog.State().TableByID(meta.Table); ok {
		f.Detail = fmt.Sprintf("in table %s, ", t.Name)
	}
	if b.size > 1 {
		f.Detail += fmt.Sprintf("at index %d, ", c.index)
	}
	out := b.judge(f)
	out.Retired = meta.Retired()
	return out
}

// checkAlone is the comparison of a group's only voter, which has just its counts to go by.
func (c *comparison) checkAlone(ctx context.Context) outcome {
	began := c.opts.Now()
	mismatch, age, err := c.count(c.group, c.since, c.whileViewAllowed(c.group, c.pace(ctx, c.group)))
	if err != nil {
		return outcome{Incomplete: fmt.Sprintf("node %s has not checked its counts: %v", c.opts.ID, err)}
	}
	meta := c.group.Machine().Meta()
	c.voters[0].Digest, c.voters[0].err = &digest{Items: meta.Items, Bytes: meta.Bytes, Counted: true, Mismatch: mismatch}, nil
	out := c.judge()
	if mismatch != nil && out.Majority != nil {
		if err := c.correctAlone(ctx); err != nil {
			return outcome{Incomplete: fmt.Sprintf("node %s has not corrected its counts: %v", c.opts.ID, err)}
		}
	}
	c.noteOutcome(c.group, began.Add(-age), &out, c.opts.ID)
	return out
}

// handOver makes a winner the leader if the winners are a minority. Otherwise it might lack the newest
// entries when all others stop campaigning, and the group could elect nobody.
func (c *comparison) handOver(ctx context.Context, winners []cluster.NodeID) error {
	switch {
	case winners == nil || 2*len(winners) > len(c.voters):
		return nil
	case !c.group.IsLeader():
		return c.group.ErrNotLeader()
	case slices.Contains(winners, c.opts.ID):
		return nil
	}
	at := slices.IndexFunc(c.voters, func(v *voter) bool { return v.peer.Node == winners[0] && v.err == nil })
	return c.group.TransferLeadership(ctx, c.voters[at].peer)
}

// conclude tells the voters the outcome. The outvoted go first: if one cannot be taken out of
// service, the others must not count the comparison as complete.
func (c *comparison) conclude(ctx context.Context) outcome {
	out := c.judge()
	if err := c.handOver(ctx, out.Majority); err != nil {
		out = outcome{Incomplete: fmt.Sprintf("node %s has the copy to keep, but could not be made the leader: %v", out.Majority[0], err)}
	} else if err := c.correctWinners(ctx, out.Majority); err != nil {
		out = outcome{Incomplete: err.Error()}
	}
	for i, f := range out.Findings {
		at := slices.IndexFunc(c.voters, func(v *voter) bool { return v.peer.Node == f.Node && v.err == nil })
		if at < 0 || f.Kind != finding.DivergentPeer {
			continue
		}
		resp, err := c.tell(ctx, c.voters[at], &out)
		if err != nil {
			out.Incomplete = fmt.Sprintf("node %s has not taken its outvoted peer out of service: %v", f.Node, err)
			c.opts.Logger.Error("failed to take an outvoted peer out of service; the comparison will be repeated",
				"group", f.Group, "peer_node", f.Node, "detail", f.Detail, "error", err)
		} else if len(resp.Findings) > 0 {
			out.Findings[i] = resp.Findings[0]
		}
	}
	each(c.voters, func(v *voter) { _, _ = c.tell(ctx, v, &out) }) // a peer that misses it asks again
	return out
}

// tell ends a voter's hash, once. out is nil if the attempt was abandoned.
func (c *comparison) tell(ctx context.Context, v *voter, out *outcome) (response, error) {
	if !v.started || errors.Is(v.err, errUnreachable) {
		return response{}, nil
	}
	v.started = false
	return c.call(ctx, v.peer.Node, c.group.ID(), request{Op: opConclude, ID: c.id, Outcome: out})
}
