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
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/group"
	"github.com/roundtabledb/roundtable/cluster/internal/checkresult"
)

// This file is the leader's part in a comparison.

const (
	// In a busy group, the index lies minAhead entries beyond the log. The distance grows each time
	// that a peer has passed it before it got the request.
	minAhead = 4
	maxAhead = 1024
	// busyFor is how long a comparison waits for peers that take part in others.
	busyFor = time.Hour
)

const (
	remedyAbsent = "Make the other peers available, then run roundtable verify: they decide which copy is rebuilt."
	remedyDiffer = "Restore the table from a backup. Or keep the leader's copy: stop a node that holds one of the other copies, " +
		"set its data directory aside, start it with an empty one, and run roundtable verify once it is ready."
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
	deadline := time.Now().Add(busyFor)
	for ahead := uint64(0); ctx.Err() == nil; {
		g, ok := c.led(r.group)
		if !ok {
			break
		}
		cmp, err := c.newComparison(g, ahead)
		if err != nil {
			return outcome{Incomplete: err.Error()}
		}
		if len(cmp.voters) == 1 {
			out := outcome{Majority: []cluster.NodeID{c.opts.ID}, Retired: g.Machine().Retired()}
			c.noteOutcome(r.group, c.opts.Now(), &out, c.opts.ID)
			return out
		}
		err = cmp.collect(ctx, r.allVoters)
		if err == nil {
			return cmp.conclude(ctx)
		}
		each(cmp.voters, func(v *voter) { _, _ = cmp.tell(ctx, v, nil) }) // or else the lease ends the hash
		switch {
		case errors.Is(err, group.ErrPassed) && ahead < maxAhead:
			ahead = max(minAhead, 4*ahead)
		case errors.Is(err, errBusy) && time.Now().Before(deadline):
			duty.Sleep(ctx, pollFor+rand.N(2*pollFor))
		default:
			return outcome{Incomplete: err.Error()}
		}
	}
	return outcome{NotLeader: true}
}

var errBusy = errors.New("its peers are busy with other comparisons")

// comparison is one attempt to compare a group's voters at one index.
type comparison struct {
	*Checker
	group  *group.Group
	id     uint64
	index  uint64
	config uint64
	voters []*voter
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

// collect returns nil once at least two voters have sent their digests and the others have failed.
func (c *comparison) collect(ctx context.Context, allVoters bool) error {
	if err := c.obstacle(allVoters); err != nil {
		return err
	}
	c.ask(func(v *voter) {
		v.response, v.err = c.call(ctx, v.peer.Node, c.group.ID(), request{Op: opHash, ID: c.id, Replica: v.peer.Replica, Index: c.index})
		v.started = v.err == nil && !v.Busy
	})
	for padded := false; ; padded = true {
		if err := c.obstacle(allVoters); err != nil {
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
	return nil
}

// present returns the voters that have not failed.
func (c *comparison) present() []*voter {
	return slices.DeleteFunc(slices.Clone(c.voters), func(v *voter) bool { return v.err != nil })
}

func (c *comparison) ask(f func(*voter)) { each(c.present(), f) }

// obstacle returns why the attempt cannot go on.
func (c *comparison) obstacle(allVoters bool) error {
	present := c.present()
	switch {
	case len(present) < 2 || allVoters && len(present) < len(c.voters):
		return errors.New(c.absences())
	case slices.ContainsFunc(present, func(v *voter) bool { return v.Busy }):
		return errBusy
	case slices.ContainsFunc(present, func(v *voter) bool { return v.Passed }):
		return group.ErrPassed
	}
	return nil
}

// absences says why voters have failed.
func (c *comparison) absences() string {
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
	out := outcome{Hashed: true, Incomplete: c.absences(), Retired: meta.Retired()}
	bySum := map[uint64][]cluster.NodeID{}
	var states []string
	for _, v := range c.present() {
		bySum[v.Digest.Sum] = append(bySum[v.Digest.Sum], v.peer.Node)
		if nodes := bySum[v.Digest.Sum]; 2*len(nodes) > len(c.voters) {
			out.Majority = nodes
		}
		states = append(states, fmt.Sprintf("node %s has %d items and hash %016x", v.peer.Node, v.Digest.Items, v.Digest.Sum))
	}
	finding := checkresult.Finding{
		Time: c.opts.Now(), Group: c.group.ID(), TableID: meta.Table,
		Detail: fmt.Sprintf("at index %d, %s", c.index, strings.Join(states, ", ")),
	}
	switch {
	case len(bySum) == 1:
	case out.Majority == nil:
		finding.Kind, finding.State, finding.Remedy = checkresult.NoMajority, checkresult.Blocked, remedyDiffer
		if out.Incomplete != "" {
			finding.Detail, finding.Remedy = finding.Detail+"; "+out.Incomplete, remedyAbsent
		}
		out.Findings = append(out.Findings, finding)
	default:
		for _, v := range c.present() {
			if !slices.Contains(out.Majority, v.peer.Node) {
				finding.Kind, finding.State, finding.Node = checkresult.DivergentPeer, checkresult.Repairing, v.peer.Node
				out.Findings = append(out.Findings, finding)
			}
		}
	}
	return out
}

// conclude tells the voters the outcome. The outvoted go first: if one cannot be taken out of
// service, the others must not count the comparison as complete.
func (c *comparison) conclude(ctx context.Context) outcome {
	out := c.judge()
	for i, f := range out.Findings {
		at := slices.IndexFunc(c.voters, func(v *voter) bool { return v.peer.Node == f.Node && v.err == nil })
		if at < 0 {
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
