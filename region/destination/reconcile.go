package destination

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	retryInterval = time.Second
	// stepTimeout bounds one attempt to change a destination's state.
	stepTimeout = time.Minute
	// takeOverAfter is when other nodes start to enable a destination, since the catalog's leader
	// may lack the configuration.
	takeOverAfter = 5 * time.Second
	// enableTimeout is how long a destination may be ENABLING.
	enableTimeout = time.Minute
	// verifyInterval is how often the partitions are checked for the consumer, which a forced
	// recovery can lose.
	verifyInterval = 10 * time.Minute
)

// task is the work on one live destination. Only its running step writes to it.
type task struct {
	// next is the earliest time of another attempt after a failure.
	next     time.Time
	verified time.Time
	ending   ending
}

// Run carries out the state changes of destinations until ctx ends. Every step is idempotent and
// ends in a conditional change of the catalog, so several nodes may attempt it.
func (m *Manager) Run(ctx context.Context) {
	var steps loop.Workers[string, struct{}]
	defer steps.Wait()
	for tasks := map[string]*task{}; ctx.Err() == nil; {
		changed, known := m.catalog().Changed(), tasks
		tasks = map[string]*task{}
		for t := range Tables(m.catalog().State()) {
			for _, d := range m.live(t) {
				k := known[d.ID]
				if k == nil {
					k = &task{verified: time.Now()}
				}
				tasks[d.ID] = k
				if _, running := steps.Get(d.ID); !running && m.due(t, d, k) {
					steps.Start(ctx, d.ID, struct{}{}, func(ctx context.Context) { m.step(ctx, t, d, k) })
				}
			}
		}
		var poll <-chan time.Time
		if len(tasks) > 0 {
			poll = time.After(retryInterval)
		}
		select {
		case <-changed:
		case <-poll:
		case <-ctx.Done():
		}
	}
}

// due reports whether this node should take a step now.
func (m *Manager) due(t *catalog.Table, d catalog.Delivery, k *task) bool {
	leads := m.env.LeadsCatalog()
	switch {
	case time.Now().Before(k.next):
		return false
	case t.Status == catalog.Deleting:
		return leads
	case t.CuttingOver():
		return false
	case d.Status == catalog.KinesisEnabling && (m.kind.Permits == nil || m.kind.Permits(t, d.ID)):
		return leads || m.age(d) > takeOverAfter
	case d.Status == catalog.KinesisEnabling:
		return leads && m.age(d) > 2*enableTimeout // no other node has enabled it
	case d.Status == catalog.KinesisActive:
		return leads && (d.Placement != placementOf(t) || time.Since(k.verified) > verifyInterval)
	}
	return leads
}

func (m *Manager) age(d catalog.Delivery) time.Duration {
	return time.Duration(m.nowMillis()-d.RequestedMillis) * time.Millisecond
}

func (m *Manager) step(ctx context.Context, t *catalog.Table, d catalog.Delivery, k *task) {
	attempt, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var err error
	switch {
	case t.Status == catalog.Deleting || d.Status == catalog.KinesisDisabling:
		err = m.disable(attempt, t, d, &k.ending)
	case d.Status == catalog.KinesisEnabling:
		if err = m.enable(attempt, t, d); err != nil && !errors.Is(err, ErrSuperseded) {
			err = m.failEnabling(ctx, t, d, err)
		}
	default:
		err = m.verify(attempt, t, d)
	}
	if err == nil || errors.Is(err, ErrSuperseded) || ctx.Err() != nil {
		if k.next = (time.Time{}); err == nil {
			k.verified = time.Now()
		}
		return
	}
	switch {
	case !k.next.IsZero():
	case errors.Is(err, errBacklog):
		m.env.Logger.Info("a "+m.kind.Title+" destination ends once its backlog is sent", "table", t.Name, "target", m.kind.Target(t, d.ID))
	default:
		m.env.Logger.Warn("failed to update a "+m.kind.Title+" destination, will retry", "table", t.Name, "status", d.Status, "error", err)
	}
	k.next = time.Now().Add(retryInterval)
}

func (m *Manager) enable(ctx context.Context, t *catalog.Table, d catalog.Delivery) error {
	if m.kind.Check != nil {
		if err := m.kind.Check(ctx, t, d.ID); err != nil {
			return err
		}
	}
	_, err := m.env.Feed.Register(ctx, t, m.registration(t, d, 0))
	if kind := storage.KindOf(err); kind == storage.Full || kind == storage.Validation {
		return Failure(err.Error())
	} else if err != nil {
		return err
	}
	return m.confirmPlacement(ctx, t, d)
}

// failEnabling returns cause if it is worth another attempt. Callers are not shown its text, which
// may name the operator's hosts. A consumer that was registered is collected as unwanted.
func (m *Manager) failEnabling(ctx context.Context, t *catalog.Table, d catalog.Delivery, cause error) error {
	failure, final := errors.AsType[Failure](cause)
	switch {
	case final:
	case m.age(d) < enableTimeout:
		return cause
	default:
		failure = Failure(m.kind.Explain(cause))
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	err := m.Advance(ctx, t, d.ID, func(_ *catalog.Table, now *catalog.Delivery) error {
		if now.Status != catalog.KinesisEnabling {
			return ErrSuperseded
		}
		now.Status, now.Failure = catalog.KinesisEnableFailed, string(failure)
		return nil
	})
	if err == nil {
		m.env.Logger.Warn("failed to enable a "+m.kind.Title+" destination", "table", t.Name, "target", m.kind.Target(t, d.ID), "error", cause)
	}
	return err
}

func (m *Manager) registration(t *catalog.Table, d catalog.Delivery, afterMillis int64) feed.Registration {
	r := feed.Registration{Name: m.Consumer(d.ID), OldImages: true, AfterMillis: afterMillis}
	if m.kind.State != nil {
		r.State = m.kind.State(t, d.ID)
	}
	return r
}
