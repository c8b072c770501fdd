package jobs

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/internal/clustertest"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// stuck records each job and blocks it until its deadline.
type stuck struct{ ran []string }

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
func (s *stuck) AddPeers(ctx context.Context, _ *catalog.State) error   { return s.do(ctx, "add") }
func (s *stuck) Rebalance(ctx context.Context, _ *catalog.State) error  { return s.do(ctx, "move") }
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
		if got, want := strings.Join(s.ran, " "), "version orders streams add move"; got != want {
			t.Errorf("jobs = %q, want %q", got, want)
		}
		if got := strings.Count(log.String(), "job failed"); got != 5 {
			t.Errorf("warnings = %d, want 5", got)
		}
	})
}
