package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cmd/chaos/check"
	"github.com/roundtabledb/roundtable/region/process"
)

// mistakePatience bounds each wait of a run with a mistake, once the faults have ended.
const mistakePatience = 2 * time.Minute

// Mistake is one run in which an operator clones a region, starts an empty node under its name, or
// restores it from older disks. It has the writers of Failover, and its checks of waits and watermarks.
type Mistake struct {
	Failover
	mistakePlan
	// Harmless leaves the trigger out: an impostor reaches nobody, and a restore is only a restart.
	Harmless bool
	// Misdirected sends an impostor's clients to the real region, and then ends the run: a negative control.
	Misdirected bool

	replicaSet replicaRun
	counters   counterLog
	strong     *strongTraffic
	workers    sync.WaitGroup

	// pending is the faults that are yet to happen, timed from stormBegan.
	pending    []Event
	stormBegan time.Time
	// keptDown is a region that the end of a fault must not start.
	keptDown *Region

	// received is the writes that a restore has undone, and that another region had.
	received []ack
	// isolatedIncrements counts those that the restored region acknowledged before it reconnected.
	isolatedIncrements int
	// answered and accepted count the requests of an impostor's clients.
	answered, accepted atomic.Int64
}

// Twist makes Run carry out m.
func (m *Mistake) Twist() Twist { return Twist{run: m.run} }

// Summary says how much work was checked.
func (m *Mistake) Summary() string {
	s := fmt.Sprintf("%d watermarks, %d waits", m.watermarks.Load(), m.waits.Load())
	if m.kind == restoredRegion {
		return fmt.Sprintf("%s, %d writes to recover, %d increments before reconnecting", s, len(m.received), m.isolatedIncrements)
	}
	return fmt.Sprintf("%s, the impostor accepted %d of %d requests", s, m.accepted.Load(), m.answered.Load())
}

// Check reports every guarantee that the run saw broken.
func (m *Mistake) Check(rec *Record) error {
	if m.Plan.Strong != nil {
		return errors.Join(rec.checkStrong(), check.Delivered(rec.Repaired))
	}
	return errors.Join(rec.Err, rec.Peers, check.Delivered(rec.Repaired))
}

func (m *Mistake) run(w *World, rec *Record, twist Twist) error {
	m.World, m.counters.sums = w, check.NewMerged()
	m.replicaSet.World, m.replicaSet.members = w, slices.Clone(w.Regions[:m.Plan.Shared])
	w.configure = func(_ *Process, c *process.Config) { c.OperationsOnAPI, c.Tuning.WatermarkInterval = true, 0 }
	ctx, cancel := w.abortable(twist.Abort)
	defer w.tasks.Wait()
	defer cancel()
	ctx, stop := context.WithTimeout(ctx, m.Plan.Storm+patience)
	defer stop()
	start := w.Start
	if m.Plan.Strong != nil {
		start = func(ctx context.Context) error { return w.createStrong(ctx, nil) }
		m.strong = newStrongTraffic(w)
		defer func() {
			rec.Kept, rec.Histories[Accounts] = m.strong.Kept, m.strong.journal.Linear.Operations()
			rec.Synced, rec.Durability = w.durability.result()
		}()
	}
	if err := inOrder(ctx, start, m.createOrders, m.putCanaries); err != nil {
		return err
	}
	if m.kind != restoredRegion {
		m.watchRealRegions(ctx)
	}
	if err := m.storm(ctx); err != nil || m.Misdirected {
		return err
	}
	return m.checkEnd(ctx, rec)
}

func createTableBody(name, tags string) string {
	return fmt.Sprintf(`{"TableName": %q, "BillingMode": "PAY_PER_REQUEST", "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
		"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]%s}`, name, tags)
}

func (m *Mistake) createOrders(ctx context.Context) error {
	tags := ""
	if m.merges {
		tags = fmt.Sprintf(`, "Tags": [{"Key": %q, "Value": %q}, {"Key": %q, "Value": %q}]`,
			catalog.ConflictResolutionTag, catalog.ResolveByAttribute, catalog.CountersTag, attributeNumber)
	}
	if err := m.post(ctx, 0, dynamoDB+"CreateTable", createTableBody(Orders, tags), nil); err != nil {
		return err
	}
	for _, r := range m.Regions[1:m.Plan.Shared] {
		if err := m.Join(ctx, r); err != nil {
			return err
		}
	}
	return m.eventually(ctx, func(context.Context) error { return m.replicaSet.agreed(nil) })
}

// storm makes the mistake during the faults. The clients continue until replication works again.
func (m *Mistake) storm(ctx context.Context) error {
	working, stop := context.WithCancel(ctx)
	defer m.workers.Wait()
	defer stop()
	m.startClients(working)
	m.log.Notef("the storm begins: %s", m.Scenario())
	m.pending, m.stormBegan = m.Plan.Events, time.Now()
	mistake := m.runImpostor
	if m.kind == restoredRegion {
		mistake = m.restore
	}
	if err := inOrder(ctx, m.lasting(m.copyAt), mistake); err != nil || m.Misdirected {
		return err
	}
	if err := m.advance(ctx, m.Plan.Storm-time.Since(m.stormBegan)); err != nil {
		return err
	}
	m.log.Notef("the storm is over")
	healed := time.Now()
	limit := mistakePatience
	if m.Surprises() != nil {
		limit = 20 * time.Second // the run has failed, and may never settle
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := m.Calm(ctx); err != nil {
		return err
	}
	if err := m.retry(ctx, func(ctx context.Context) error { return m.resumed(ctx, healed) }); err != nil {
		return &check.Violation{Promise: ReplicationResumes, Detail: fmt.Sprintf("after %v: %v", limit, err)}
	}
	return nil
}

func (m *Mistake) startClients(ctx context.Context) {
	for _, r := range m.Regions {
		r.member.Store(true) // the clients know nothing of replica changes
		m.workers.Go(func() { m.write(ctx, r) })
		m.workers.Go(func() { m.checkWaits(ctx, r) })
		if m.merges {
			m.workers.Go(func() { m.incrementCounters(ctx, r) })
		}
		for _, n := range r.inService() {
			m.workers.Go(func() { m.checkWatermarks(ctx, n) })
		}
	}
	if m.strong != nil {
		m.strong.start(ctx, m.Plan)
		m.workers.Go(m.strong.running.Wait)
	}
}

// advance lets time pass on the controller, and applies the faults that are due.
func (m *Mistake) advance(ctx context.Context, d time.Duration) error {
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
func (m *Mistake) lasting(d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error { return m.advance(ctx, d) }
}

// advanceUntil advances until a condition holds or the limit has passed. The latter is no error.
func (m *Mistake) advanceUntil(ctx context.Context, limit time.Duration, ok func() bool) error {
	for end := time.Now().Add(limit); !ok() && time.Now().Before(end); {
		if err := m.advance(ctx, glance); err != nil {
			return err
		}
	}
	return nil
}

// persist is retry for the controller, which must end the faults that an attempt waits for.
func (m *Mistake) persist(ctx context.Context, attempt func(context.Context) error) (last error) {
	err := m.advanceUntil(ctx, m.Plan.Storm+mistakePatience, func() bool {
		last = attempt(ctx)
		return last == nil
	})
	return errors.Join(err, last)
}

func (m *Mistake) copyVictim(context.Context) error {
	m.log.Notef("the disks of %s are copied", regionNames[m.victim])
	for _, n := range m.Regions[m.victim].inService() {
		if err := n.Copy(); err != nil {
			return err
		}
	}
	return nil
}

func (m *Mistake) stopVictim(ctx context.Context) error {
	m.keptDown = m.Regions[m.victim]
	return m.applyToVictim(ctx, KillAll)
}

func (m *Mistake) startVictim(ctx context.Context) error {
	m.keptDown = nil
	return m.applyToVictim(ctx, BootAll)
}

func (m *Mistake) applyToVictim(ctx context.Context, kind Kind) error {
	return m.Apply(ctx, Event{At: time.Since(m.stormBegan), Kind: kind, Region: m.victim})
}
