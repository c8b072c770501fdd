package failover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
)

// A restored region's watermark does not cover the writes that it has lost. Only a region that holds
// them can tell: it checks the restored region, and sends them back.

// stuckAfter is how long a check without any result may delay a wait that has left its region out.
const stuckAfter = 10 * time.Second

// uncheckedSource says that region By has not confirmed that Source still has all its writes.
type uncheckedSource struct {
	Source string `json:"source"`
	By     string `json:"by"`
}

// transfer is the writes to a table that some regions have acknowledged, and that others must have.
type transfer struct {
	table    *catalog.Table
	from, to []string
	// unchecked receives the checks that could not be made.
	unchecked *[]uncheckedSource
}

// awaitTransfers waits for the writes that were acknowledged before a time, including those that their
// region has lost since.
func (s *Service) awaitTransfers(ctx context.Context, all []transfer, before, deadline time.Time) error {
	if err := s.awaitDelivery(ctx, directionsOf(all), before, deadline); err != nil {
		return err
	}
	var checks sourceChecks
	blocked := time.Now()
	err := await(ctx, deadline, func() (_ []string, err error) {
		if checks, err = s.checkSources(ctx, all, before); len(checks.waits) > 0 {
			blocked = time.Now()
		} else if time.Since(blocked) >= stuckAfter {
			return nil, err
		}
		return slices.Concat(checks.waits, checks.running), err
	})
	if err != nil || !checks.passed.After(before) {
		return err
	}
	// A source has yet to pass on the writes that it got back.
	return s.awaitDelivery(ctx, directionsOf(all), checks.passed, deadline)
}

func directionsOf(all []transfer) map[direction][]*catalog.Table {
	tables := map[direction][]*catalog.Table{}
	for _, x := range all {
		for _, source := range x.from {
			for _, target := range x.to {
				if d := (direction{source, target}); source != target {
					tables[d] = append(tables[d], x.table)
				}
			}
		}
	}
	return tables
}

// sourceChecks is one round of asking all replicas about the sources of some transfers.
type sourceChecks struct {
	replies map[direction]reply
	waits   []string
	// running has the waits that end after stuckAfter. Their sources are also listed as unchecked.
	running []string
	// passed is no earlier than the end of any check that has passed.
	passed time.Time
}

func (s *Service) checkSources(ctx context.Context, all []transfer, since time.Time) (sourceChecks, error) {
	requests, needed := queries{}, map[string]bool{}
	for _, x := range all {
		for _, region := range slices.Concat(x.from, x.to) {
			needed[region] = true
		}
		for _, source := range x.from {
			for _, by := range x.checkers(source) {
				requests.add(direction{by, source}, x.table)
				requests.add(direction{source, by}, x.table)
			}
		}
	}
	checks := sourceChecks{replies: s.queryAll(ctx, requests, needed, since)}
	for i := range all {
		x := &all[i]
		t, ok := s.state().TableByID(x.table.ID)
		if !ok || t.Global == nil {
			return checks, storage.Validationf("table %s is no longer replicated", x.table.Name)
		}
		if t.Global.ReplicaSetID() != x.table.Global.ReplicaSetID() {
			checks.waits = append(checks.waits, t.Name+": its replicas have changed")
		}
		x.table, *x.unchecked = t, nil
		for _, source := range x.from {
			checks.judge(*x, source)
		}
	}
	return checks, nil
}

// checkers returns the regions whose check of a source matters.
func (x transfer) checkers(source string) []string {
	others := x.table.Global.Others(source)
	if m := x.table.Global.Members[source]; !m.Present || m.Status == catalog.ReplicaCreating {
		return nil // a new replica has no writes, and knownGap covers any other
	}
	if len(others) == 1 && slices.Equal(x.to, others) {
		return nil
	}
	return others
}

// judge adds what the replies say about one source.
func (c *sourceChecks) judge(x transfer, source string) {
	if gap := knownGap(x.table.Global, source); gap != "" {
		c.waits = append(c.waits, x.table.Name+": "+gap)
		return
	}
	unchecked, soleTarget := len(*x.unchecked), ""
	for _, by := range x.checkers(source) {
		if slices.Equal(x.to, []string{by}) {
			soleTarget = by
		} else {
			c.require(x, source, by)
		}
	}
	// The only target has all that it could send back. But it may be about to detect a rollback that
	// an absent region cannot report.
	if soleTarget != "" && len(*x.unchecked) > unchecked {
		if w, _ := c.replies[direction{soleTarget, source}].of(x.table); w.Check != link.CheckResending {
			c.require(x, source, soleTarget)
		}
	}
}

// require waits for a region's check of a source, or records that none can be expected.
func (c *sourceChecks) require(x transfer, source, by string) {
	r, g := c.replies[direction{by, source}], x.table.Global
	w, agrees := r.of(x.table)
	reverse := c.replies[direction{source, by}]
	own, _ := reverse.of(x.table)
	// A region that has detected a rollback has a newer replica set. A new replica may have none yet.
	pending := w.Check.Pending() || r.err == nil && !agrees && g.Members[by].Status != catalog.ReplicaCreating
	included := slices.Contains(x.to, by) || slices.Contains(x.from, by) && slices.Contains(x.to, source)
	optional := w.Check == link.CheckRunning && !included
	_, reason := r.watermark(x.table)
	wait := fmt.Sprintf("%s: %s may have writes that %s has lost: %s", x.table.Name, by, source, cmp.Or(reason, "they are being sent back"))
	switch {
	case w.Check == link.CheckPassed:
		c.passedBy(r.received.Add(-w.CheckAge))
	case own.SourceIntact && (!pending || optional):
		c.passedBy(reverse.received.Add(-own.SourceIntactAge))
	case optional:
		c.running, *x.unchecked = append(c.running, wait), append(*x.unchecked, uncheckedSource{source, by})
	case pending, included:
		c.waits = append(c.waits, wait)
	default:
		*x.unchecked = append(*x.unchecked, uncheckedSource{source, by})
	}
}

func (c *sourceChecks) passedBy(at time.Time) {
	if at.After(c.passed) {
		c.passed = at
	}
}

// knownGap says why a source is known not to have all the writes that it has acknowledged, or "".
func knownGap(g *catalog.Global, source string) string {
	if holders := globaltable.AwaitedRefills(g, source); len(holders) > 0 {
		return fmt.Sprintf("%s has lost data, and some of its writes may be only in %s until it is backfilled from there", source, strings.Join(holders, ", "))
	}
	if globaltable.Refilling(g, source) {
		return source + " has lost data, and its backfill has not finished"
	}
	return ""
}

// delivered is a watermark that has passed, with the table as it was then.
type delivered struct {
	direction
	table *catalog.Table
}

// outdated reports whether either region has rejoined since, as it does after a rollback.
func (d delivered) outdated(state *catalog.State) bool {
	t, ok := state.TableByID(d.table.ID)
	if !ok || t.Global == nil {
		return false
	}
	source, target, was := t.Global.Members[d.source], t.Global.Members[d.target], d.table.Global.Members
	return source.Present && target.Present && (source.Version != was[d.source].Version || target.Version != was[d.target].Version)
}
