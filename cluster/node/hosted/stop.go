package hosted

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/storage"
)

// Verdict says whether a node can be stopped.
type Verdict string

const (
	// Safe means that every group with a voter on the node has a quorum without it.
	Safe Verdict = "safe"
	// Unsafe means that at least one has none, or that the node could not rejoin.
	Unsafe Verdict = "unsafe"
	// Unknown means that none is known to lack a quorum, but not all could be checked.
	Unknown Verdict = "unknown"
)

// StopReport is the result of CheckStop.
type StopReport struct {
	Node    cluster.NodeID `json:"node"`
	Verdict Verdict        `json:"verdict"`
	// Clusters begins with the region's own. The others store strong tables.
	Clusters []ClusterStopCheck `json:"clusters"`
	// Certificates lists the certificate problems that would keep the node from rejoining. CheckStop
	// leaves it to its caller.
	Certificates []string `json:"certificates,omitempty"`
	// NextStart says why the node might not start again. CheckStop leaves it to its caller too.
	NextStart string `json:"nextStart,omitempty"`
}

// ClusterStopCheck is the part of a StopReport that concerns one cluster.
type ClusterStopCheck struct {
	Name    string   `json:"name"`
	Regions []string `json:"regions"`
	status.StopCheck
}

// notRunning explains why a cluster cannot be checked from this process.
const notRunning = "this node's member of the cluster is not running"

// refreshTimeout bounds the wait for a catalog that may have no leader.
const refreshTimeout = 5 * time.Second

// CheckStop finds out whether all clusters keep their quorums without a node of the region. It fails
// only if the region has no such node.
func (l List) CheckStop(ctx context.Context, id cluster.NodeID) (StopReport, error) {
	report := StopReport{Node: id, Verdict: Safe}
	report.Clusters = loop.Map(l, func(c Cluster) ClusterStopCheck {
		return ClusterStopCheck{c.Name(), c.Regions(), checkStop(ctx, c, id)}
	})
	if s := l.regionalNode().Catalog().State(); s.Nodes[id] == nil && report.Clusters[0].Unchecked == "" {
		return StopReport{}, storage.Errorf(storage.ResourceNotFound, "region %s has no node %q", l.regionalNode().Region(), id)
	}
	for _, c := range report.Clusters {
		if c.Unsafe.Count > 0 {
			report.Verdict = Unsafe
		} else if report.Verdict == Safe && (c.Unknown.Count > 0 || c.Unchecked != "") {
			report.Verdict = Unknown
		}
	}
	return report, nil
}

func checkStop(ctx context.Context, c Cluster, host cluster.NodeID) status.StopCheck {
	n := c.Node()
	if n == nil {
		return status.StopCheck{Unchecked: notRunning}
	}
	refresh, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	err := n.Catalog().Refresh(refresh)
	check := n.StatusCollector.CheckStop(ctx, c.MemberID(host))
	if err != nil {
		check.Unchecked = "the catalog may be out of date: " + err.Error()
	}
	return check
}
