package process

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

// hostOf names this region's member of a multi-region cluster by its process, with which it shares
// its disk and clock. Other IDs stay as they are.
func (r *rules) hostOf(id cluster.NodeID) cluster.NodeID {
	return cluster.NodeID(strings.TrimSuffix(string(id), "@"+r.s.Region))
}

func (r *rules) checkNode(n status.Node) {
	id := r.hostOf(n.ID)
	at := subject{Node: id}
	if why := r.s.NotReady[id]; why != "" && (id != r.s.Node || r.s.Waiting == "") {
		r.Add(problem.NodeNotReady, at, "node %s is not ready", id).Detail(why)
	}
	for _, resource := range r.s.Exhausted[id] {
		r.Add(problem.NodeOverloaded, subject{Node: id, Resource: resource}, "node %s is overloaded (%s)", id, resource)
	}
	switch d := n.Disk; {
	case d.SpaceState == "low":
		r.Add(problem.DiskLow, at, "node %s is short of disk space", id)
	case d.SpaceState != "" && d.SpaceState != "roomy":
		r.Add(problem.DiskFull, at, "node %s is out of disk space", id)
	case float64(d.FreeBytes) < 0.1*float64(d.TotalBytes):
		r.Add(problem.DiskFilling, at, "less than 10%% of the disk of node %s is free", id)
	}
	if n.Disk.Slow {
		r.Add(problem.DiskSlow, at, "node %s has a slow disk", id).Detail(fmt.Sprintf("its latest fsync took %d ms", n.Disk.SyncMillis))
	}
	if n.Clock.Known && n.Clock.Offset.Abs() > 250*time.Millisecond {
		r.Add(problem.ClockWrong, at, "the clock of node %s is wrong", id).Detail(clockOffset(n.Clock.Offset.Round(time.Millisecond)))
	}
	if l := n.PeerLimit; l.Reached {
		r.Add(problem.PartitionLimit, at, "node %s holds %d partitions, and its memory allows %d", id, l.Used, l.Max)
	}
	if n.PeerLimitWait != "" {
		r.Add(problem.PartitionLimit, subject{}, "%s", n.PeerLimitWait)
	}
}

func (r *rules) checkIntegrity(n status.Node) {
	check := func(name string, c status.Check) {
		if at := (subject{Node: n.ID, Check: name}); c.Overdue(r.now) {
			r.Add(problem.IntegrityCheckOverdue, at, "the %s of node %s is overdue", name, n.ID).Detail(c.Incomplete)
		} else if c.Incomplete != "" {
			r.Add(problem.IntegrityCheckIncomplete, at, "the last %s of node %s was incomplete", name, n.ID).Detail(c.Incomplete)
		}
	}
	check("scrub", n.Integrity.Scrub)
	check("comparison", n.Integrity.Comparison)
	for _, f := range n.Integrity.Findings {
		at := subject{Node: cmp.Or(f.Node, n.ID)}
		what := strings.ReplaceAll(string(f.Kind), "-", " ") + " " + cmp.Or(f.File, "in partition "+f.Group.String())
		switch {
		case f.State == finding.Blocked: // each has its own remedy
			r.Add(problem.RepairBlocked, at, "%s on node %s (blocked)", what, at.Node).Detail(f.Detail).Remedy(f.Remedy)
		case f.State != finding.Repaired:
			r.Add(problem.DataDamaged, at, "damage on node %s is being repaired", at.Node).Detail(what + ": " + f.Detail).Remedy(f.Remedy)
		case r.now.Sub(f.Time) < 24*time.Hour:
			r.Add(problem.DataRepaired, at, "damage on node %s has been repaired", at.Node).Detail(what + ": " + f.Detail)
		}
	}
}

func (r *rules) checkTLS() {
	if len(r.s.Plain) > 0 {
		r.Add(problem.TLSDisabled, subject{Node: r.s.Node}, "node %s is reachable from other machines without TLS (%s)", r.s.Node, strings.Join(r.s.Plain, ", "))
	}
}

func (r *rules) checkVersions(c status.Cluster) {
	newest := c.ClusterVersion
	for _, n := range c.Nodes {
		newest = max(newest, n.MaxClusterVersion)
	}
	var held *problem.Entry
	if r.s.VersionHeld && c.Name == r.s.Region {
		code := problem.VersionHeld
		if newest > c.ClusterVersion {
			code = problem.UpgradeNotFinalized
		}
		held = r.Add(code, subject{}, "the cluster version is held at %d", c.ClusterVersion)
	}
	var outdated []string
	for _, n := range c.Nodes {
		if n.Reachable && n.MaxClusterVersion < newest {
			outdated = append(outdated, string(n.ID))
		}
	}
	if len(outdated) > 0 {
		r.Add(problem.UpgradeIncomplete, subject{Cluster: c.Name}, "some nodes run an older release, which may not report all problems").Detail(problem.Abridge(outdated, len(outdated))).EffectOf(held)
	}
}
