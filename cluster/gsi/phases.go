package gsi

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// stepTimeout bounds a step, so that an unavailable partition cannot keep an index from being
	// turned off.
	stepTimeout = 30 * time.Second
	// switchGrace is how long the former entries outlive a switch. A router that is even further
	// behind is refused, and refreshes its catalog.
	switchGrace = 3 * time.Second
	// auditInterval is the time between audits while no node restarts.
	auditInterval = 10 * time.Minute
	// secondAuditAfter follows the audit after a restart, which misses the receipts that sources have yet to commit.
	// A delivery can delay their commit.
	secondAuditAfter = 2 * requestTimeout
	// samplePages is how many pages of each partition are verified before the switch.
	samplePages = 10
	// percentStep limits the catalog changes that report progress.
	percentStep = 5
)

// migration drives one index while this node leads the catalog. Every step is idempotent, and every
// change of phase is a compare-and-set, so a deposed leader does no harm.
type migration struct {
	*Service
	// id is that of the hidden table.
	id string

	// phase is the one that was seen last, and since when.
	phase catalog.IndexPhase
	since time.Time
	// unverified is what remains of the verification. It is nil until that starts.
	unverified []sample
	// audited is the nodes as of the last audit.
	audited   incarnations
	nextAudit time.Time
}

// sample is a part of a table or its index that has yet to be verified.
type sample struct {
	side   side
	lo, hi []byte
	pages  int
}

// run returns when the index is gone, or this node no longer leads.
func (m *migration) run(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var x partitionedIndex
	var wait time.Duration
	schedule := loop.PacedWakeups(ctx, m.node.Catalog().Changed, func() (_, _ time.Duration) { return 0, wait })
	leader.Loop{Leads: m.node.LeadsCatalog, Schedule: schedule, Reset: stop}.Retry(ctx, func(ctx context.Context) error {
		state := m.state()
		var ok bool
		if x, ok = lookup(state, m.id); !ok {
			stop()
			return nil
		}
		if x.Phase != m.phase {
			m.phase, m.since = x.Phase, time.Now()
		}
		stepCtx, cancel := context.WithTimeout(ctx, stepTimeout)
		err := m.step(stepCtx, state, x)
		cancel()
		if d, ok := errors.AsType[damage](err); ok {
			err = m.discard(ctx, m.id, d)
		}
		wait = pollInterval
		if err == nil && x.Phase == catalog.IndexVerifying && x.base.Strong == nil && x.base.Status != catalog.Deleting {
			wait = 0
		}
		return err
	}, func(err error) {
		m.opts.Logger.Info("partitioned index is waiting; will retry", "table", x.hidden.Name, "state", x.Phase, "error", err)
	})
}

func (m *migration) step(ctx context.Context, state *catalog.State, x partitionedIndex) error {
	switch {
	case x.Phase == catalog.IndexDeleting:
		return m.delete(ctx, x)
	case x.RegionID != state.Region.ID:
		return damage("the region was recovered by force")
	case x.base.Strong != nil || x.base.Status == catalog.Deleting:
		return nil // the hidden table goes with the base table's partitions
	case x.definition == nil:
		return m.advance(ctx, x, catalog.IndexDeleting)
	case x.Phase == catalog.IndexReverting:
		return errors.Join(m.revert(ctx, x), m.auditIfDue(ctx, state, x))
	case modeOf(state, x.base) == off:
		return m.advance(ctx, x, wayBack(x.Phase))
	case x.Phase == catalog.IndexCreating:
		return m.register(ctx, x)
	}
	if err := m.auditIfDue(ctx, state, x); err != nil {
		return err
	}
	switch {
	case x.Phase == catalog.IndexBackfilling:
		return m.awaitBackfill(ctx, x)
	case x.Phase == catalog.IndexVerifying:
		return m.verify(ctx, x)
	case x.Phase == catalog.IndexSwitching && time.Since(m.since) >= switchGrace:
		return m.advance(ctx, x, catalog.IndexActive)
	}
	return nil
}

// wayBack returns the next phase of an index that returns to co-located entries.
func wayBack(phase catalog.IndexPhase) catalog.IndexPhase {
	if phase == catalog.IndexActive || phase == catalog.IndexReverting {
		return catalog.IndexReverting
	}
	return catalog.IndexDeleting
}

func (m *migration) auditIfDue(ctx context.Context, state *catalog.State, x partitionedIndex) error {
	nodes := incarnationsOf(state)
	if maps.Equal(nodes, m.audited) && time.Now().Before(m.nextAudit) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout/3)
	defer cancel()
	if err := m.audit(ctx, x); err != nil {
		return fmt.Errorf("audit: %w", err)
	}
	next := auditInterval
	if !maps.Equal(nodes, m.audited) {
		next = secondAuditAfter
	}
	m.audited, m.nextAudit = nodes, time.Now().Add(next)
	return nil
}

func (m *migration) register(ctx context.Context, x partitionedIndex) error {
	// Deliveries would fail until the new groups have leaders.
	err := eachPartition(ctx, x.hidden, func(ctx context.Context, _ int, p *catalog.Partition) error {
		_, err := m.node.GroupClient(p.Group).IndexState(ctx)
		return err
	})
	if err != nil {
		return err
	}
	if _, err := m.journals(x.base).Register(ctx, x.base, feed.Registration{Name: x.consumer(), OldImages: true}); err != nil {
		return err
	}
	return m.advance(ctx, x, catalog.IndexBackfilling)
}

func (m *migration) awaitBackfill(ctx context.Context, x partitionedIndex) error {
	sources, err := m.journals(x.base).Status(ctx, x.base, x.consumer())
	if err != nil {
		return err
	}
	complete, share := true, 0.0
	for _, s := range sources {
		done, err := decodeProgress(s.State, s.Partition.Group)
		if err != nil {
			return err
		}
		if !s.Partition.Retired() {
			complete, share = complete && done.backfilled, share+done.scanned(s.Partition)
		}
	}
	if complete {
		return m.advance(ctx, x, catalog.IndexVerifying)
	}
	if percent := min(int(100*share), 99); percent >= x.Percent+percentStep {
		return m.change(ctx, x, func(of *catalog.IndexOf) { of.Percent = percent })
	}
	return nil
}

// verify compares samples for a second, or switches reads once none is left. Keys are ordered by
// hash, so the start of a partition is a fair sample, and a small table is compared in full.
func (m *migration) verify(ctx context.Context, x partitionedIndex) error {
	if m.unverified == nil {
		if err := m.catchUp(ctx, x); err != nil {
			return err
		}
		m.unverified = append(samplesOf(x.base, tableSide), samplesOf(x.hidden, indexSide)...)
	}
	pause := m.node.BackgroundBudget().Start(ctx, background.Indexes, background.RemoteSlice)
	for end := time.Now().Add(verifyDuration); len(m.unverified) > 0; _ = pause() {
		if time.Now().After(end) {
			return nil
		}
		next := &m.unverified[0]
		found, err := m.compare(ctx, x, next.side, next.lo, next.hi)
		if err != nil {
			return err
		}
		if d := differences(found); d != "" {
			return d
		}
		next.lo = found.Next
		if next.pages--; next.pages == 0 || next.lo == nil {
			m.unverified = m.unverified[1:]
		}
	}
	return m.switchReads(ctx, x)
}

func samplesOf(t *catalog.Table, s side) (samples []sample) {
	for _, p := range t.Partitions {
		samples = append(samples, sample{side: s, lo: p.Lo, hi: p.Hi, pages: samplePages})
	}
	return samples
}

func (m *migration) switchReads(ctx context.Context, x partitionedIndex) error {
	// A peer that has applied this also has everything that was delivered before.
	err := eachPartition(ctx, x.hidden, func(ctx context.Context, _ int, p *catalog.Partition) error {
		_, err := m.groups.update(ctx, p.Group, &command.IndexUpdate{Complete: true})
		return err
	})
	if err == nil {
		err = m.catchUp(ctx, x)
	}
	if err != nil {
		return err
	}
	return m.advance(ctx, x, catalog.IndexSwitching)
}

// revert switches reads back once every partition of the table has rebuilt its entries.
func (m *migration) revert(ctx context.Context, x partitionedIndex) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout/2)
	defer cancel()
	// Otherwise a partition could pass the probe, and then receive the settings that remove its entries.
	if err := m.node.Maintenance.ApplySettings(ctx, x.base); err != nil {
		return err
	}
	err := eachPartition(ctx, x.base, func(ctx context.Context, _ int, p *catalog.Partition) error {
		return m.node.GroupClient(p.Group).ProbeIndex(ctx, x.IndexID)
	})
	if storage.KindOf(err) == storage.Unavailable {
		return nil // still building
	}
	if err != nil {
		return err
	}
	return m.advance(ctx, x, catalog.IndexDeleting)
}

func (m *migration) delete(ctx context.Context, x partitionedIndex) error {
	if time.Since(m.since) < switchGrace && x.Damage == "" && x.definition != nil {
		return nil
	}
	if err := m.journals(x.base).Remove(ctx, x.base, x.consumer()); err != nil {
		return err
	}
	return m.update(ctx, func(txn *catalog.Txn) error {
		if hidden := txn.State().IndexTables[m.id]; hidden != nil {
			txn.DeleteIndexTable(hidden)
		}
		return nil
	})
}

func (m *migration) advance(ctx context.Context, x partitionedIndex, next catalog.IndexPhase) error {
	err := m.change(ctx, x, func(of *catalog.IndexOf) { of.Phase, of.Percent = next, 0 })
	if now := m.state().IndexTables[m.id]; err == nil && now != nil && now.IndexOf.Phase == next {
		m.opts.Logger.Info("partitioned index entered a new phase", "table", x.hidden.Name, "state", next)
	}
	return err
}

// change edits the record of an index, unless it has left the phase of x.
func (m *migration) change(ctx context.Context, x partitionedIndex, edit func(*catalog.IndexOf)) error {
	return m.update(ctx, func(txn *catalog.Txn) error {
		if now, ok := lookup(txn.State(), m.id); ok && now.Phase == x.Phase && now.base.Strong == nil {
			of := *now.IndexOf
			edit(&of)
			putIndex(txn, now.hidden, of)
		}
		return nil
	})
}

func putIndex(txn *catalog.Txn, hidden *catalog.Table, of catalog.IndexOf) {
	hidden = hidden.Clone()
	hidden.IndexOf = &of
	txn.PutIndexTable(hidden)
}
