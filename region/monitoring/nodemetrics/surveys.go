package nodemetrics

import (
	"context"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
)

const (
	// surveyTTL is how long scrapes share a survey.
	surveyTTL = 10 * time.Second
	// A scrape waits for a new survey for surveyWait. Then it uses the previous one, up to maxSurveyAge.
	surveyWait   = 250 * time.Millisecond
	maxSurveyAge = 5 * time.Minute
)

// Survey is the reports of a cluster's nodes. It must not be changed.
type Survey struct {
	Nodes      []status.Node
	Redundancy status.Redundancy
}

// Surveys asks the nodes of the clusters whose catalog this process leads, so that each cluster is surveyed
// by one node, however many are scraped. It does nothing between scrapes, and is safe for concurrent use.
type Surveys struct {
	clusters func() hosted.List
	ctx      context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu               sync.Mutex
	newest, previous map[string]*surveyRun // by cluster; the maps are replaced, never changed
}

type surveyRun struct {
	began  time.Time
	done   chan struct{}
	result Survey
}

func (r *surveyRun) finished() bool {
	select {
	case <-r.done:
		return true
	default:
		return false
	}
}

func newSurveys(clusters func() hosted.List) *Surveys {
	ctx, cancel := context.WithCancel(context.Background())
	return &Surveys{clusters: clusters, ctx: ctx, cancel: cancel}
}

// Latest returns the surveys by the name of their cluster.
func (s *Surveys) Latest(ctx context.Context) map[string]Survey {
	all := map[string]Survey{}
	newest, previous := s.refresh()
	for name, run := range newest {
		select {
		case <-run.done:
		case <-time.After(time.Until(run.began.Add(surveyWait))):
		case <-ctx.Done():
		}
		if !run.finished() {
			run = previous[name]
		}
		if run != nil && time.Since(run.began) < maxSurveyAge {
			all[name] = run.result
		}
	}
	return all
}

// refresh starts the surveys that are due.
func (s *Surveys) refresh() (newest, previous map[string]*surveyRun) {
	clusters := s.clusters()
	s.mu.Lock()
	defer s.mu.Unlock()
	newest, previous = map[string]*surveyRun{}, map[string]*surveyRun{}
	for _, c := range clusters {
		n, name := c.Node(), c.Name()
		if n == nil || s.ctx.Err() != nil {
			continue
		}
		if !n.LeadsCatalog() {
			continue
		}
		newest[name], previous[name] = s.newest[name], s.previous[name]
		if last := newest[name]; last == nil || last.finished() && time.Since(last.began) >= surveyTTL {
			run := &surveyRun{began: time.Now(), done: make(chan struct{})}
			newest[name], previous[name] = run, last
			s.running.Go(func() {
				defer close(run.done)
				nodes := n.StatusCollector.RegionWithUsage(s.ctx) // it has its own timeout
				run.result = Survey{nodes, n.StatusCollector.Redundancy(nodes)}
			})
		}
	}
	s.newest, s.previous = newest, previous
	return newest, previous
}

func (s *Surveys) close() error {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.running.Wait()
	return nil
}
