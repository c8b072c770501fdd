package sim

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// mistakePatience is how soon after the faults replication must work again.
const mistakePatience = 2 * time.Minute

// mistake clones a region, starts an empty node under its name, or restores it from older disks, as
// Plan.Mistake says. It is not combined, because it takes over the schedule of the faults.
var mistake = &workloadKind{
	name: "mistake", needs: []*workloadKind{watermarks},
	build: func(s *simulation) workload {
		m := &mistakeRun{watermarkRun: s.watermarks, MistakePlan: *s.plan.Mistake}
		m.counters.sums = check.NewMerged()
		m.replicaSet.World, m.replicaSet.members = s.World, slices.Clone(s.Regions[:s.plan.Shared])
		w := workload{
			schema: s.withoutSortKey, setUp: m.setUp, faults: m.storm,
			beforeHealing: func(context.Context) error {
				m.healed = time.Now()
				if m.Misdirected {
					return errors.New("the impostor's clients have used the real region")
				}
				return s.Surprises() // such a run may never settle
			},
			recovered: m.resumed, check: m.checkEnd,
			report: func() int { return len(m.received) + m.isolatedIncrements + int(m.answered.Load()) },
		}
		if m.merges {
			w.define = s.enableMerge
			w.run = func(ctx context.Context) { s.inEachRegion(func(r *Region) { m.incrementCounters(ctx, r) }) }
		}
		return w
	},
	verdict: func(rec *Record) error { return check.Delivered(rec.Repaired) },
}

type mistakeRun struct {
	*watermarkRun
	MistakePlan

	replicaSet replicaRun
	counters   counterLog

	// pending is the faults that are yet to happen, timed from stormBegan.
	pending []Event
	// healed is when the faults ended.
	healed time.Time
	// keptDown is a region that the end of a fault must not start.
	keptDown *Region

	// received is the writes that a restore has undone, and that another region had.
	received []ack
	// isolatedIncrements counts those that the restored region acknowledged before it reconnected.
	isolatedIncrements int
	// answered counts the responses that an impostor's clients got.
	answered atomic.Int64
}

func (m *mistakeRun) setUp(ctx context.Context) error {
	for _, r := range m.Regions {
		r.member.Store(true) // the clients know nothing of replica changes
	}
	if err := m.eventually(ctx, func(context.Context) error { return m.replicaSet.agreed(nil) }); err != nil {
		return err
	}
	if err := m.putCanaries(ctx); err != nil {
		return err
	}
	if m.kind != restoredRegion {
		m.watchRealRegions(m.life)
	}
	return nil
}

// storm makes the mistake during the faults.
func (m *mistakeRun) storm(ctx context.Context) error {
	m.log.Notef("%s", m.plan.Scenario())
	m.pending = m.plan.Events
	mistake := m.runImpostor
	if m.kind == restoredRegion {
		mistake = m.restore
	}
	if err := inOrder(ctx, m.lasting(m.copyAt), mistake); err != nil {
		return err
	}
	return m.advance(ctx, m.plan.Storm-time.Since(m.stormBegan))
}

// advance lets time pass on the controller, and applies the faults that are due.
func (m *mistakeRun) advance(ctx context.Context, d time.Duration) error {
	end := time.Now().Add(max(d, 0))
	for ; len(m.pending) > 0 && !m.stormBegan.Add(m.pending[0].At).After(end); m.pending = m.pending[1:] {
		e := m.pending[0]
		if m.Regions[e.Region] == m.keptDown && (e.Kind == Boot || e.Kind == BootAll) {
			continue
		}
		if err := errors.Join(m.pause(ctx, time.Until(m.stormBegan.Add(e.At))), m.Apply(ctx, e)); err != nil {
			return err
		}
	}
	return m.pause(ctx, time.Until(end))
}

// lasting is advance as a step of inOrder.
func (m *mistakeRun) lasting(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error { return m.advance(ctx, d) }
}

// advanceUntil advances until a condition holds or the limit has passed. The latter is no error.
func (m *mistakeRun) advanceUntil(ctx context.Context, limit time.Duration, ok func() bool) error {
	for end := time.Now().Add(limit); !ok() && time.Now().Before(end); {
		if err := m.advance(ctx, glance); err != nil {
			return err
		}
	}
	return nil
}

// persist is retry for the controller, which must end the faults that an attempt waits for.
func (m *mistakeRun) persist(ctx context.Context, attempt func(context.Context) error) (last error) {
	err := m.advanceUntil(ctx, m.plan.Storm+mistakePatience, func() bool {
		last = attempt(ctx)
		return last == nil
	})
	return errors.Join(err, last)
}

func (m *mistakeRun) copyVictim(context.Context) error {
	m.log.Notef("the disks of %s are copied", regionNames[m.victim])
	for _, n := range m.Regions[m.victim].inService() {
		if err := n.Copy(); err != nil {
			return err
		}
	}
	return nil
}

func (m *mistakeRun) stopVictim(ctx context.Context) error {
	m.keptDown = m.Regions[m.victim]
	return m.applyToVictim(ctx, KillAll)
}

func (m *mistakeRun) startVictim(ctx context.Context) error {
	m.keptDown = nil
	return m.applyToVictim(ctx, BootAll)
}

func (m *mistakeRun) applyToVictim(ctx context.Context, kind Kind) error {
	return m.Apply(ctx, Event{At: time.Since(m.stormBegan), Kind: kind, Region: m.victim})
}
