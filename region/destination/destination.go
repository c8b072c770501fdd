// Package destination is the common part of change delivery to Kafka, Kinesis, triggers and zero-ETL
// integrations: registration, life cycle, record format, lag reporting and the redaction of errors.
//
// Each kind of destination is a Driver, which region/process/features.go registers. The kinds that follow
// the journal, Kinesis and Kafka, also share the format of their records and a Manager. That runs the
// life cycle of a journal consumer that belongs to an entry in a table's record, and reports its
// progress. The catalog's leader carries out the changes of state.
package destination

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage"
)

// Linger is the least time between two batches of a partition.
const Linger = 100 * time.Millisecond

// ErrSuperseded ends a step whose destination or table has changed meanwhile.
var ErrSuperseded = errors.New("the destination has changed")

// Failure ends enabling at once. Callers see its text.
type Failure string

func (f Failure) Error() string { return string(f) }

// Kind is how one kind of destination differs from the others. The functions that take an ID get a
// record of the table that has that destination.
type Kind struct {
	// Consumer is the kind of the journal consumers, and Title the name in logs and errors.
	Consumer, Title string
	// List returns a table's destinations, in any state.
	List func(*catalog.Table) []catalog.Delivery
	// Put replaces a destination in a copy of a table's record, whose lists are still shared.
	Put func(*catalog.Table, catalog.Delivery)
	// Target names where the changes go, for logs.
	Target func(t *catalog.Table, id string) string
	// Explain tells callers why a destination could not be enabled in time, without naming any host.
	Explain func(cause error) string
	// Waiver tells callers how to give up a destination's backlog.
	Waiver func(t *catalog.Table, id string) string
	// Describe completes a destination's row of the status, and reports whether it is shown.
	Describe func(Status, *status.Destination) bool
	// NewSink completes the sink of one partition.
	NewSink func(*Sink) feed.Sink
	// BatchBytes bounds a batch of journal records, and MemoryBytes all batches of a node. A member account gets a quarter of that.
	BatchBytes, MemoryBytes int64

	// The others are optional.

	// Permits reports whether this node has the settings to enable a destination.
	Permits func(t *catalog.Table, id string) bool
	// Check precedes the registration of the consumer. Errors other than a Failure are retried.
	Check func(ctx context.Context, t *catalog.Table, id string) error
	// State returns the first state of the sinks.
	State func(t *catalog.Table, id string) []byte
	// Busy reports whether a sink with that state may be sending although it has no backlog.
	Busy func(state []byte) bool
	// GivesUp lets a destination end without a backlog that makes no progress. It is for a kind whose API
	// cannot discard a backlog.
	GivesUp bool
}

// Manager carries out the state changes of one kind of destination. It is safe for concurrent use.
type Manager struct {
	env      service.Env
	kind     Kind
	gaps     atomic.Int64
	attempts attempts
}

// NewManager returns a Manager, and lets env.Feed deliver to its sinks. Its own work starts with Run.
func NewManager(env service.Env, kind Kind) *Manager {
	m := &Manager{env: env, kind: kind}
	env.Feed.Handle(kind.Consumer, feed.Handler{
		Open: func(_ context.Context, src feed.Source) (feed.Sink, error) {
			return kind.NewSink(&Sink{Source: src, manager: m}), nil
		},
		Wanted: func(ctx context.Context, src feed.Source) (bool, error) {
			t, _, err := m.Of(ctx, src)
			return t != nil, err
		},
		Linger: Linger, Interval: time.Hour, BatchBytes: kind.BatchBytes, MemoryBytes: kind.MemoryBytes, MemberBytes: kind.MemoryBytes / 4,
	})
	return m
}

// Hooks returns the part of a kind's service that the Manager provides.
func (m *Manager) Hooks() service.Service {
	return service.Service{Run: m.Run, Destinations: m.Deliveries, CatchUp: m.CatchUp, HandOver: m.HandOver}
}

// Gaps counts the gaps that this node has recorded.
func (m *Manager) Gaps() int64 { return m.gaps.Load() }

// Consumer returns the name of a destination's journal consumer.
func (m *Manager) Consumer(id string) string { return m.kind.Consumer + "/" + id }

func (m *Manager) live(t *catalog.Table) []catalog.Delivery {
	return slices.DeleteFunc(m.kind.List(t), func(d catalog.Delivery) bool { return !d.Live() })
}

func (m *Manager) find(t *catalog.Table, id string) (catalog.Delivery, bool) {
	for _, d := range m.live(t) {
		if d.ID == id {
			return d, true
		}
	}
	return catalog.Delivery{}, false
}

// ChangeTable passes change a copy of a table's record, and stores it unless change fails.
func (m *Manager) ChangeTable(ctx context.Context, name string, change func(*catalog.State, *catalog.Table) error) error {
	// A refusal writes nothing, so nothing else would notice a stale catalog.
	if err := m.catalog().Refresh(ctx); err != nil {
		return err
	}
	return m.catalog().Update(ctx, func(txn *catalog.Txn) error {
		t, ok := txn.Table(name)
		if !ok {
			return storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", name)
		}
		if err := change(txn.State(), t); err != nil {
			return err
		}
		txn.PutTable(t)
		return nil
	})
}

// ChangeStored is ChangeTable for a table that may be deleted and held. It returns ErrSuperseded if that is gone.
func (m *Manager) ChangeStored(ctx context.Context, tableID string, change func(*catalog.Table) error) error {
	if err := m.catalog().Refresh(ctx); err != nil {
		return err
	}
	return m.catalog().Update(ctx, func(txn *catalog.Txn) error {
		t, ok := txn.State().Stored(tableID)
		if !ok {
			return ErrSuperseded
		}
		t = t.Clone()
		if err := change(t); err != nil {
			return err
		}
		if txn.State().Past[tableID] != nil {
			txn.RetireTable(t)
		} else {
			txn.PutTable(t)
		}
		return nil
	})
}

// Advance changes a destination if it is still live, or returns ErrSuperseded.
func (m *Manager) Advance(ctx context.Context, t *catalog.Table, id string, change func(*catalog.Table, *catalog.Delivery) error) error {
	return m.ChangeStored(ctx, t.ID, func(now *catalog.Table) error {
		d, live := m.find(now, id)
		if !live {
			return ErrSuperseded
		}
		if err := change(now, &d); err != nil {
			return err
		}
		m.kind.Put(now, d)
		return nil
	})
}

// Tables iterates over a region's tables, and the deleted ones that still have a destination.
func Tables(state *catalog.State) iter.Seq[*catalog.Table] {
	return func(yield func(*catalog.Table) bool) {
		for _, t := range state.Tables {
			if !yield(t) {
				return
			}
		}
		for _, t := range state.Past {
			if t.HasDestinations() && !yield(t) {
				return
			}
		}
	}
}

// Of returns the destination that a consumer belongs to, with the current record of its table. The
// table is nil unless the destination is live.
func (m *Manager) Of(ctx context.Context, src feed.Source) (*catalog.Table, catalog.Delivery, error) {
	for refreshed := false; ; refreshed = true {
		if t, ok := m.catalog().State().Stored(src.Table.ID); ok {
			for _, d := range m.live(t) {
				if m.Consumer(d.ID) == src.Consumer {
					return t, d, nil
				}
			}
		}
		if refreshed {
			return nil, catalog.Delivery{}, nil
		}
		// The consumer may be newer than this node's catalog.
		if err := m.catalog().Refresh(ctx); err != nil {
			return nil, catalog.Delivery{}, err
		}
	}
}

func (m *Manager) catalog() *catalog.Catalog { return m.env.Node().Catalog() }
func (m *Manager) nowMillis() int64          { return m.env.Node().Now().UnixMilli() }
