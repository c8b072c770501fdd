package leader

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clustertest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// stuck records each job and blocks it until its deadline.
type stuck struct {
	ran []string
	// rebalanced counts rounds of the rebalancer, which do not block.
	rebalanced atomic.Int64
}

func (s *stuck) do(ctx context.Context, job string) error {
	if ctx.Err() == nil {
		s.ran = append(s.ran, job)
	}
	<-ctx.Done()
	return ctx.Err()
}

func (s *stuck) TrackNodes(*catalog.State)                              {}
func (s *stuck) StartIdleStreams(context.Context, *catalog.State) error { return nil }
func (s *stuck) Raise(ctx context.Context, _ *catalog.State) error      { return s.do(ctx, "version") }
func (s *stuck) Rebalance(context.Context, *catalog.State) error        { s.rebalanced.Add(1); return nil }
func (s *stuck) Advance(ctx context.Context, t *catalog.Table) error    { return s.do(ctx, t.Name) }
func (s *stuck) DropExpiredStreams(ctx context.Context, _ *catalog.State) error {
	return s.do(ctx, "streams")
}

func TestStuckJobsAreLoggedAndBlockNoOthers(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		clustertest.Update(t, c, func(x *catalog.Txn) {
			x.PutTable(&catalog.Table{Table: schema.Table{Name: "orders", ID: "1"}})
		})
		var log strings.Builder
		s := new(stuck)
		New(Options{Versions: s, Rebalancer: s, Tables: s, Logger: slog.New(slog.NewTextHandler(&log, nil))}).round(t.Context(), c.State())
		if got, want := strings.Join(s.ran, " "), "version orders streams"; got != want {
			t.Errorf("jobs = %q, want %q", got, want)
		}
		if got := strings.Count(log.String(), "job failed"); got != 3 {
			t.Errorf("warnings = %d, want 3", got)
		}
	})
}

func TestStuckJobsDoNotDelayRepair(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*interval-time.Millisecond)
		defer cancel()
		s := new(stuck)
		New(Options{Catalog: c, Leads: func() bool { return true }, Versions: s, Rebalancer: s, Tables: s, Logger: clustertest.Logger}).Run(ctx)
		if got := s.rebalanced.Load(); got != 10 {
			t.Errorf("rounds of the rebalancer = %d, want 10", got)
		}
	})
}

func TestOnlyPlacementChangesWakeTheRebalancer(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, c *catalog.Catalog) {
		waited := func(change func(*catalog.Txn)) time.Duration {
			s, begin := c.State(), time.Now()
			clustertest.Update(t, c, change)
			New(Options{Catalog: c}).awaitPlacementChange(t.Context(), s, interval)
			return time.Since(begin)
		}
		table := waited(func(x *catalog.Txn) { x.PutTable(&catalog.Table{Table: schema.Table{Name: "orders", ID: "1"}}) })
		group := waited(func(x *catalog.Txn) { x.PutPartition(&catalog.Partition{Group: x.NewGroup(), TableID: "1"}) })
		node := waited(func(x *catalog.Txn) { x.PutNode(&catalog.Node{ID: "d"}) })
		if table != interval || group != 0 || node != 0 {
			t.Errorf("waited %v after a change of a table, %v of a group and %v of a node", table, group, node)
		}
	})
}
