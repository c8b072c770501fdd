package damage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/repair/integrity"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

func giveUp(format string, args ...any) error {
	return &local.GiveUp{Reason: fmt.Sprintf(format, args...)}
}

// until waits for a check to pass. It backs off, because polling takes CPU time from the nodes.
func until(ctx context.Context, what string, check func(context.Context) error) error {
	var last error
	retries := 0
	return local.Until(ctx, what, func(ctx context.Context) (bool, error) {
		err := check(ctx)
		if err == nil {
			return true, nil
		}
		if ctx.Err() == nil { // the deadline's own error would hide the reason
			last = err
		}
		loop.Sleep(ctx, loop.Backoff{Min: 50 * time.Millisecond, Max: 400 * time.Millisecond}.Delay(retries))
		retries++
		return false, last
	})
}

// supervise does what a service manager and an operator would do.
func (r *Region) supervise(ctx context.Context) error {
	for _, v := range r.victims {
		if err := v.keepRunning(ctx); err != nil {
			return err
		}
	}
	return r.unblock(ctx)
}

// awaitHealthy waits until all nodes are ready and no repair is in progress. It attributes a new finding to cause.
func (r *Region) awaitHealthy(ctx context.Context, cause string) error {
	return until(ctx, "a healthy region after "+cause, func(ctx context.Context) error {
		if err := r.supervise(ctx); err != nil {
			return err
		}
		return r.health(ctx, cause)
	})
}

// health returns an error unless all nodes are ready and have all their peers.
func (r *Region) health(ctx context.Context, cause string) error {
	for _, v := range r.victims {
		if _, err := v.Ask(ctx, "/readyz"); err != nil {
			return fmt.Errorf("%s: %w", v.Name(), err)
		}
	}
	status, err := r.victims[0].Status(ctx)
	if err != nil {
		return err
	}
	if len(status.Nodes) != len(r.region.Nodes) || len(status.NotReady) > 0 {
		return fmt.Errorf("the status lists %d nodes, of which these are not ready: %v", len(status.Nodes), status.NotReady)
	}
	for _, n := range status.Nodes {
		if err := r.checkFindings(n.ID, n.Integrity.Findings, cause); err != nil {
			return err
		}
		if !n.Reachable || len(n.Peers) < n.Assigned {
			return fmt.Errorf("node %s reports %d of its %d peers", n.ID, len(n.Peers), n.Assigned)
		}
		for _, p := range n.Peers {
			// After a recovery, groups regain their voters one by one.
			if p.Changing || p.Leader == "" || r.recovered && p.Leads && len(p.Voters) < len(status.Nodes) {
				return fmt.Errorf("%v is changing its members or has no leader", p.Group)
			}
		}
	}
	return nil
}

// checkFindings returns an error unless a node's findings of this case are expected and repaired.
func (r *Region) checkFindings(id cluster.NodeID, findings []finding.Finding, cause string) error {
	i := slices.IndexFunc(r.victims, func(v *victim) bool { return v.ID == string(id) })
	for _, f := range findings {
		switch {
		case f.Time.Before(r.since):
		case f.Kind != finding.DamagedFile || i < 0:
			return giveUp("the damage has spread: node %s reports %+v", id, f)
		case f.State != finding.Repaired:
			return fmt.Errorf("the repair is incomplete: %+v", f)
		case r.victims[i].foundBy == "":
			r.victims[i].foundBy = cause
		}
	}
	return nil
}

// awaitCaughtUp waits until all peers have applied what any of them has now.
func (r *Region) awaitCaughtUp(ctx context.Context) error {
	var want map[cluster.GroupID]uint64
	return until(ctx, "all peers to catch up", func(ctx context.Context) error {
		status, err := r.undamaged().Status(ctx)
		if err != nil {
			return err
		}
		highest := map[cluster.GroupID]uint64{}
		for _, n := range status.Nodes {
			if !n.Reachable {
				return fmt.Errorf("node %s is unreachable", n.ID)
			}
			for _, p := range n.Peers {
				highest[p.Group] = max(highest[p.Group], p.Applied)
				if want == nil || p.Applied < want[p.Group] {
					err = fmt.Errorf("%v is at entry %d on node %s", p.Group, p.Applied, n.ID)
				}
			}
		}
		if want == nil {
			want = highest
		}
		return err
	})
}

// checkIntact checks that all files are intact, that all peers are equal, and that they match the model.
func (r *Region) checkIntact(ctx context.Context) error {
	v, err := r.verify(ctx, true)
	if err != nil {
		return err
	}
	if len(v.Findings) > 0 {
		return fmt.Errorf("after the repair, verify finds %+v", v.Findings)
	}
	return r.scan(ctx)
}

// verify runs `roundtable verify` through a healthy node until it has a finding or has checked
// everything. Unless the run must be complete, it also ends when a damaged node is not ready.
func (r *Region) verify(ctx context.Context, complete bool) (v integrity.Verification, _ error) {
	through := r.undamaged()
	err := local.Until(ctx, "a complete run of verify", func(ctx context.Context) (bool, error) {
		out, exit := exec.CommandContext(ctx, through.Binary, "verify", "--json", "--endpoint", "http://"+through.Operations).Output()
		v = integrity.Verification{}
		if err := json.Unmarshal(out, &v); err != nil {
			if failed, ok := errors.AsType[*exec.ExitError](exit); ok {
				out = failed.Stderr
			}
			return false, giveUp("roundtable verify: %v: %s", errors.Join(exit, err), out)
		}
		clean := len(v.Findings) == 0 && len(v.Unchecked) == 0
		if clean != (exit == nil) || clean && (v.NodesScrubbed < len(r.region.Nodes) || v.GroupsCompared == 0) {
			return false, giveUp("roundtable verify ended with %v after %s", exit, out)
		}
		down := func(v *victim) bool {
			_, err := v.Ask(ctx, "/readyz")
			return err != nil
		}
		return clean || len(v.Findings) > 0 || !complete && slices.ContainsFunc(r.victims, down), fmt.Errorf("not checked: %v", v.Unchecked)
	})
	return v, err
}
