package insights

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/share"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/service/usage"
)

// maxHandlers bounds the calls from other nodes that run at once.
const maxHandlers = 64

// Service is one node's part of Contributor Insights. It is safe for concurrent use.
type Service struct {
	node    *node.Node
	log     *slog.Logger
	tracker tracker

	handlers errgroup.Group
	mu       struct {
		sync.Mutex
		// running is the context of Run, and nil whenever no handler may start.
		running context.Context
	}
}

// New returns a Service. It must be called before the node starts.
func New(n *node.Node, log *slog.Logger) *Service {
	s := &Service{node: n, log: log, tracker: tracker{samples: share.NewPool(sampleLimits)}}
	s.handlers.SetLimit(maxHandlers)
	method.Handle(n.Transport(), s.serve)
	return s
}

// Observer must be notified of the node's requests.
func (s *Service) Observer() usage.Observer { return &s.tracker }

// Run follows the catalog's settings and serves other nodes until ctx ends.
func (s *Service) Run(ctx context.Context) {
	s.mu.Lock()
	s.mu.running = ctx
	s.mu.Unlock()
	for ctx.Err() == nil {
		changed := s.node.Catalog().Changed()
		var nextMinute <-chan time.Time
		// Read before the update, so that a minute that ends during it is not skipped.
		now := s.node.Now()
		if s.update() > 0 {
			nextMinute = time.After(now.Truncate(time.Minute).Add(time.Minute).Sub(now))
		}
		select {
		case <-changed:
		case <-nextMinute:
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	s.mu.running = nil
	s.mu.Unlock()
	_ = s.handlers.Wait() // they send their errors to their callers
}

func (s *Service) update() (rules int) { return s.tracker.update(s.state, s.node.Now) }

func (s *Service) state() *catalog.State { return s.node.Catalog().State() }
