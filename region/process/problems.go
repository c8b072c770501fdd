package process

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/region/admin/certificates"
	"github.com/roundtabledb/roundtable/region/backup"
	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/dynamodb/indexes"
	"github.com/roundtabledb/roundtable/region/monitoring/nodemetrics"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/jobs"
	"github.com/roundtabledb/roundtable/region/service/problem"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
)

type subject = problem.Subject

// rules decides what is wrong with a region. It reads nothing but a status and the nodes' reports.
type rules struct {
	problem.List
	s       *regionstatus.Status
	reports map[cluster.NodeID]report
	now     time.Time
	// silent has the problem that explains why a node did not respond, and lost that of each unreachable region.
	silent map[cluster.NodeID]*problem.Entry
	lost   map[string]*problem.Entry
	// links has the problem that names or explains each broken link.
	links map[linkEnds]*problem.Entry
}

// findProblems applies the rules to a status, and adds the problems that the nodes have reported themselves.
// Problems of the same severity keep the order of these calls.
func findProblems(s *regionstatus.Status, reports map[cluster.NodeID]report, now time.Time) []problem.Problem {
	r := rules{s: s, reports: reports, now: now, silent: map[cluster.NodeID]*problem.Entry{}, lost: map[string]*problem.Entry{}, links: map[linkEnds]*problem.Entry{}}
	var joining *problem.Entry
	if s.Waiting != "" {
		joining = r.Add(problem.NodeNotJoined, subject{Node: s.Node}, "node %s has not joined its region", s.Node).Detail(s.Waiting)
	}
	clusters := append([]status.Cluster{{Name: s.Region, Nodes: s.Nodes, ClusterVersion: s.ClusterVersion, Redundancy: s.Redundancy}}, s.StrongClusters...)
	r.checkRegionLinks(joining)
	for _, c := range clusters {
		r.checkNodeLinks(c)
		r.checkReachability(c, joining)
		r.checkLeaders(c, joining)
		r.checkRedundancy(c, joining)
		r.checkVersions(c)
		for _, n := range c.Nodes {
			r.checkNode(n)
			r.checkIntegrity(n)
		}
	}
	r.checkZones()
	r.checkTLS()
	certificates.FindProblems(&r.List, s)
	r.checkSettings()
	r.checkReplication()
	failover.FindProblems(&r.List, s, r.lost)
	r.checkClocks()
	r.checkTables()
	r.checkSplits()
	indexes.FindProblems(&r.List, s)
	backup.FindProblems(&r.List, s)
	destination.FindProblems(&r.List, s, new(Destinations).Drivers())
	jobs.FindProblems(&r.List, s)
	r.checkReports()
	return r.Problems()
}

// checkReports adds what the features of each node have found, and names the reports that are incomplete.
func (r *rules) checkReports() {
	for _, n := range r.s.Nodes {
		report, ok := r.reports[n.ID]
		if n.Reachable && (!ok || report.Incomplete) {
			r.Add(problem.StatusIncomplete, subject{Node: n.ID}, "the status of node %s is incomplete, so problems may be missing", n.ID)
		}
		for _, p := range report.Problems {
			r.Merge(p)
		}
	}
}

// scrapeProblems sends no requests of its own: it shares the cluster reports of the redundancy metrics.
func (p *Process) scrapeProblems(ctx context.Context) problem.Scrape {
	reports := service.Use[*nodemetrics.ClusterReports](&p.env).Latest(ctx)
	clusters := p.Clusters()
	statuses := make([]status.Cluster, len(clusters))
	for i, c := range clusters {
		statuses[i] = status.Cluster{Name: c.Name(), Regions: c.Regions()}
		if s, n := &statuses[i], c.Node(); n != nil {
			s.Nodes, s.Misplaced, s.ClusterVersion = []status.Node{n.StatusCollector.Local()}, n.StatusCollector.Misplaced(), n.Level()
			s.Redundancy = n.StatusCollector.Redundancy(s.Nodes)
		}
	}
	statuses[0].Nodes[0].PeerLimit.Reached = p.node.BlockedByPeerLimit() // a node's own report lacks its limit
	scrape := problem.Scrape{Region: p.node.Region(), Own: p.assembleStatus(clusters, statuses).Problems}
	for i := range statuses {
		if report, ok := reports[statuses[i].Name]; ok {
			statuses[i].Nodes, statuses[i].Redundancy = report.Nodes, report.Redundancy
			scrape.Clusters = append(scrape.Clusters, statuses[i].Name)
		}
	}
	if len(scrape.Clusters) > 0 {
		scrape.ClusterWide = p.assembleStatus(clusters, statuses).Problems
	}
	return scrape
}

func clockOffset(ahead time.Duration) string {
	if ahead < 0 {
		return (-ahead).String() + " behind"
	}
	return ahead.String() + " ahead"
}
