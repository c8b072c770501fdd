package nodemetrics

import (
	"context"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
)

const (
	// reportTTL is how long scrapes share a ClusterReport.
	reportTTL = 10 * time.Second
	// A scrape waits for a new report for reportWait. Then it uses the previous one, up to maxReportAge.
	reportWait   = 250 * time.Millisecond
	maxReportAge = 5 * time.Minute
)

// ClusterReport is the reports of a cluster's nodes. It must not be changed.
type ClusterReport struct {
	Nodes      []status.Node
	Redundancy status.Redundancy
}

// ClusterReports asks the nodes of the clusters whose catalog this process leads, so that each cluster's reports are
// collected by one node, however many are scraped. It does nothing between scrapes, and is safe for concurrent use.
type ClusterReports struct {
	clusters func() hosted.List
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu               sync.Mutex
	newest, previous map[string]*reportRun // by cluster; the maps are replaced, never changed
}

type reportRun struct {
	began  time.Time
	done   chan struct{}
	result ClusterReport
}

func (r *reportRun) finished() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

func newClusterReports(clusters func() hosted.List) *ClusterReports {
	ctx, cancel := context.WithCancel(context.Background())
	return &ClusterReports{clusters: clusters, ctx: ctx, cancel: cancel}
}

// Latest returns the reports by the name of their cluster.
func (s *ClusterReports) Latest(ctx context.Context) map[string]ClusterReport {
	all := map[string]ClusterReport{}
	newest, previous := s.refresh()
	for name, run := range newest {
		select {
		case <-run.done:
		case <-time.After(time.Until(run.began.Add(reportWait))):
		case <-ctx.Done():
		}
		if !run.finished() {
			run = previous[name]
		}
		if run != nil && time.Since(run.began) < maxReportAge {
			all[name] = run.result
		}
	}
	return all
}

// refresh starts the collections that are due.
func (s *ClusterReports) refresh() (newest, previous map[string]*reportRun) {
	clusters := s.clusters()
	s.mu.Lock()
	defer s.mu.Unlock()
	newest, previous = map[string]*reportRun{}, map[string]*reportRun{}
	for _, c := range clusters {
		n, name := c.Node(), c.Name()
		if n == nil || s.ctx.Err() != nil {
			continue
		}
		if !n.LeadsCatalog() {
			continue
		}
		newest[name], previous[name] = s.newest[name], s.previous[name]
		if last := newest[name]; last == nil || last.finished() && time.Since(last.began) >= reportTTL {
			run := &reportRun{began: time.Now(), done: make(chan struct{})}
			newest[name], previous[name] = run, last
			s.running.Go(func() {
				defer close(run.done)
				nodes := n.StatusCollector.RegionWithUsage(s.ctx) // it has its own timeout
				run.result = ClusterReport{nodes, n.StatusCollector.Redundancy(nodes)}
			})
		}
	}
	s.newest, s.previous = newest, previous
	return newest, previous
}

func (s *ClusterReports) close() error {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.running.Wait()
	return nil
}
