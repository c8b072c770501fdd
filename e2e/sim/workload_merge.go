package sim

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic"
)

// NoFalseRollback is a guarantee that runs with attribute-level merge check.
const NoFalseRollback = "a region that has lost nothing is not backfilled again"

// Merge is one run in which the orders have attribute-level merge and counters. Its clients use the API.
type Merge struct {
	Plan Plan
	// LastWriterWins creates the table without its tags: a negative control.
	LastWriterWins bool

	*World
	app traffic.Merge

	mu sync.Mutex
	// acknowledged counts the requests that succeeded, by operation.
	acknowledged map[string]int
}

// DrawMerge makes the run of a seed: the faults and replica changes of Draw, with splits and
// continuous anti-entropy comparisons.
func DrawMerge(seed uint64, storm time.Duration) *Merge {
	p := Draw(seed, storm).withSplits(seed)
	p.Compare = true
	for i := range p.Events {
		if p.Events[i].Kind == Split {
			p.Events[i].Other = 1 // there is no ledger
		}
	}
	return &Merge{Plan: p, acknowledged: map[string]int{}}
}

// Twist makes Run carry out m.
func (m *Merge) Twist() Twist { return Twist{run: m.run} }

// Summary says how much work was checked.
func (m *Merge) Summary() string {
	if m.app.Writes == nil {
		return "no writes"
	}
	increments, attributes := m.app.Writes.Count(check.Done)
	unknown, _ := m.app.Writes.Count(check.Unknown)
	return fmt.Sprintf("%d increments and %d attribute writes acknowledged, %d increments unknown; %v", increments, attributes, unknown, m.acknowledged)
}

// Acknowledged counts the requests of an operation that succeeded. It may be called once the run has ended.
func (m *Merge) Acknowledged(operation string) int { return m.acknowledged[operation] }

func (m *Merge) run(w *World, rec *Record, twist Twist) error {
	m.World = w
	m.app = traffic.Merge{Table: Orders, Regions: regionNames[:m.Plan.Regions], Call: m.call}
	ctx, cancel := w.abortable(twist.Abort)
	defer w.tasks.Wait()
	defer cancel()
	ctx, stop := context.WithTimeout(ctx, m.Plan.Storm+patience)
	defer stop()
	if err := inOrder(ctx, w.Start, m.createTable); err != nil {
		return err
	}
	before := m.memberships()
	if err := inOrder(ctx, m.storm, w.Calm, m.settle); err != nil {
		return err
	}
	// A request that the storm has held back may still take effect, so the checks are repeated.
	checking, done := context.WithTimeout(ctx, 5*time.Second)
	defer done()
	err := errors.Join(m.app.Check(checking), poll(ctx, 5*time.Second, func() error { return m.converged(ctx, rec) }), m.checkMemberships(before))
	rec.Peers = w.ComparePeers(ctx)
	return err
}

func (m *Merge) call(ctx context.Context, region int, operation, body string, out any) (check.Outcome, error) {
	p := m.Regions[region].anyProcess()
	if p == nil {
		return check.Refused, errors.New("the region is down")
	}
	if m.LastWriterWins {
		body = strings.ReplaceAll(body, "roundtable:", "ignored:")
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	err := p.post(ctx, dynamoDB+operation, body, out)
	m.log.add(true, fmt.Sprintf("    client of %s: %s %s: %v", p.node.host, operation, body, err))
	response, _ := errors.AsType[*apiError](err)
	switch {
	case p.ctx.Err() != nil:
		return check.Unknown, fmt.Errorf("%s has died", p.node.host)
	case err == nil:
		m.mu.Lock()
		defer m.mu.Unlock()
		m.acknowledged[operation]++
		return check.Done, nil
	case response != nil && response.status == http.StatusBadRequest:
		return check.Refused, err
	}
	return check.Unknown, err
}

func (m *Merge) createTable(ctx context.Context) error {
	if err := m.app.CreateTable(ctx, m.Plan.Derive); err != nil {
		return err
	}
	for _, r := range m.Regions[1:m.Plan.Shared] {
		if err := m.Join(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// storm runs the faults. The clients know nothing of replica changes, and go on until those have finished.
func (m *Merge) storm(ctx context.Context) error {
	m.app.Start(ctx, m.Plan.Seed, m.Plan.Pause)
	defer m.app.Stop()
	m.log.Notef("the storm begins")
	end := time.Now().Add(m.Plan.Storm)
	if err := errors.Join(m.weather(ctx, m.Plan.Events), m.pause(ctx, time.Until(end))); err != nil {
		return err
	}
	m.log.Notef("the storm is over")
	if err := m.Calm(ctx); err != nil {
		return err
	}
	err := m.retry(ctx, func(ctx context.Context) error {
		if m.moving.Load() > 0 || slices.ContainsFunc(m.Regions, func(r *Region) bool { return !r.holds(Orders) }) {
			return errors.New("a split or a replica change has not finished")
		}
		return m.splitsEnded(ctx)
	})
	return errors.Join(err, m.pause(ctx, time.Second))
}

// settle waits for replication, TTL and tombstone GC, and then for a comparison of all regions.
func (m *Merge) settle(ctx context.Context) error {
	err := poll(ctx, patience, func() error {
		if err := errors.Join(m.unshipped(ctx), m.app.Expiring(ctx)); err != nil || !m.Plan.Forget {
			return err
		}
		return m.remembered()
	})
	if err != nil {
		return fmt.Errorf("after the last write: %w", err)
	}
	return m.pause(ctx, 2*compareEvery)
}

// converged compares the regions' items and tombstones, with their versions.
func (m *Merge) converged(ctx context.Context, rec *Record) error {
	rec.Held = map[string]Holding{}
	for _, r := range m.Regions {
		h := Holding{Exact: map[string]string{}, States: map[string]check.State{}, Numbers: map[string]int{}}
		if err := r.call(ctx, func(ctx context.Context, p *Process) error { return p.hold(ctx, Orders, &h) }); err != nil {
			return fmt.Errorf("scan in %s: %w", r.Name, err)
		}
		rec.Held[r.Name] = h
	}
	return rec.Converged()
}

// memberships returns the replica set as the first region knows it.
func (m *Merge) memberships() map[string]catalog.Member {
	all := map[string]catalog.Member{}
	_, t := m.Regions[0].catalogLeader()
	for _, r := range m.Regions {
		all[r.Name] = replicaIn(t, r)
	}
	return all
}

// checkMemberships finds false alarms of the rollback check, each of which makes a region join again.
func (m *Merge) checkMemberships(before map[string]catalog.Member) error {
	for name, now := range m.memberships() {
		leaves := slices.ContainsFunc(m.Plan.Events, func(e Event) bool { return e.Kind == Leave && regionNames[e.Region] == name })
		if was := before[name].Version; now.Again || !leaves && !was.IsZero() && now.Version != was {
			return &check.Violation{Promise: NoFalseRollback, Detail: fmt.Sprintf("%s was %+v, and is %+v", name, before[name], now)}
		}
	}
	return nil
}
