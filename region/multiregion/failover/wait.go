package failover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
)

// maxListed bounds the lines of a pendingError.
const maxListed = 10

// pendingError lists what was still being waited for when the time ran out.
type pendingError []string

func (e pendingError) Error() string {
	lines := slices.Compact(slices.Sorted(slices.Values(e)))
	if len(lines) > maxListed {
		lines = append(lines[:maxListed], fmt.Sprintf("and %d more", len(lines)-maxListed))
	}
	return strings.Join(lines, "\n")
}

// await repeats check until nothing is pending, or until the deadline. It does not interrupt a check.
func await(ctx context.Context, deadline time.Time, check func() (pending []string, err error)) error {
	for retry := (loop.Backoff{Min: 5 * time.Millisecond, Max: 250 * time.Millisecond}); ; {
		pending, err := check()
		if err != nil || len(pending) == 0 {
			return err
		}
		if !time.Now().Before(deadline) || !retry.Sleep(ctx) {
			return pendingError(pending)
		}
	}
}

// direction is the replication from one region to another.
type direction struct{ source, target string }

// waited is the response to a wait.
type waited struct {
	// Replicas are the regions that have the writes.
	Replicas  []string          `json:"replicas"`
	Unchecked []uncheckedSource `json:"unchecked,omitempty"`
}

// wait returns once the regions in to have every write to a table that those in from acknowledged
// before a time. An empty list means all replicas.
func (s *Service) wait(ctx context.Context, table string, from, to []string, before, deadline time.Time) (*waited, error) {
	t, err := s.table(ctx, table)
	if err != nil {
		return nil, err
	}
	if err := s.checkRegions(t, slices.Concat(from, to)); err != nil {
		return nil, err
	}
	result := &waited{Replicas: selected(s.replicas(t), to)}
	if t.Strong != nil || len(s.remotes(t)) == 0 {
		return result, nil
	}
	return result, s.awaitTransfers(ctx, []transfer{{t, selected(s.replicas(t), from), result.Replicas, &result.Unchecked}}, before, deadline)
}

// checkRegions refuses a wait unless this region and the named ones are replicas.
func (s *Service) checkRegions(t *catalog.Table, named []string) error {
	// A replica that has left has no remotes, and would pass for a regional table until it is deleted.
	if g, self := t.Global, s.env.Region; g != nil && g.Shared(self) && !g.Members[self].Present {
		return storage.Validationf("region %s is no longer a replica of table %s", self, t.Name)
	}
	for _, region := range named {
		if !slices.Contains(s.replicas(t), region) {
			return storage.Validationf("table %s has no replica in region %q", t.Name, region)
		}
	}
	return nil
}

// replicas returns the regions that have a table, in order.
func (s *Service) replicas(t *catalog.Table) []string {
	if t.Strong != nil {
		return t.Strong.Regions
	}
	return slices.Sorted(slices.Values(append(s.remotes(t), s.env.Region)))
}

// selected returns the regions that are named, or all if none is.
func selected(regions, named []string) []string {
	return slices.DeleteFunc(slices.Clone(regions), func(r string) bool { return len(named) > 0 && !slices.Contains(named, r) })
}

// awaitDelivery waits until the watermarks of tables have passed a time on the monotonic clock.
func (s *Service) awaitDelivery(ctx context.Context, pending map[direction][]*catalog.Table, before, deadline time.Time) error {
	var passed []delivered
	return await(ctx, deadline, func() (waits []string, _ error) {
		directions := slices.Collect(maps.Keys(pending))
		replies := loop.Map(directions, func(d direction) reply {
			q := link.WatermarkQuery{Target: d.target}
			if tables := pending[d]; len(tables) == 1 {
				q.Table = tables[0].Global.ID
			}
			return s.querySince(ctx, d.source, q, before)
		})
		for i, d := range directions {
			tables := pending[d]
			delete(pending, d)
			for _, was := range tables {
				t, ok := s.state().TableByID(was.ID)
				if !ok || t.Global == nil || len(selected(s.replicas(t), []string{d.source, d.target})) < 2 {
					return nil, storage.Validationf("table %s is no longer replicated from %s to %s", was.Name, d.source, d.target)
				}
				gap := knownGap(t.Global, d.source)
				if through, reason := replies[i].watermark(t); gap != "" || !through.After(before) {
					pending[d] = append(pending[d], t)
					waits = append(waits, fmt.Sprintf("%s, from %s to %s: %s", t.Name, d.source, d.target, cmp.Or(gap, reason, "changes are still being sent")))
				} else {
					passed = append(passed, delivered{d, t})
				}
			}
		}
		passed = slices.DeleteFunc(passed, func(d delivered) bool {
			if !d.outdated(s.state()) {
				return false
			}
			pending[d.direction] = append(pending[d.direction], d.table)
			waits = append(waits, fmt.Sprintf("%s, from %s to %s: a replica has rejoined", d.table.Name, d.source, d.target))
			return true
		})
		return waits, nil
	})
}
