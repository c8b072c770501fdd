package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	maxIDBytes = 512
	// maxListed limits the history that List returns.
	maxListed = 2000
)

// Options configures a Manager.
type Options struct {
	// Node is the member of the region's own cluster. It must not have started yet.
	Node  *node.Node
	Table *systable.Table
	// Concurrency limits the steps that run on this node. The default is 2 to 4, by CPU count.
	Concurrency int
	// Requests counts the clients' item requests on this node. Jobs slow down while it grows.
	Requests func() uint64
	Logger   *slog.Logger
}

// Manager is a node's part in running jobs. It is safe for concurrent use.
type Manager struct {
	opts        Options
	store       store
	kinds       map[string]*Kind
	budget      budget
	worker      worker
	coordinator atomic.Pointer[coordinator] // nil unless this node leads the system table
	submitting  chan struct{}               // keeps local submissions from conflicting
	counters    counters
}

// New returns a Manager. It is idle until the system table exists.
func New(o Options) *Manager {
	o.Concurrency = cmp.Or(o.Concurrency, min(max(loop.CPUs()/2, 2), 4))
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	m := &Manager{opts: o, store: store{o.Table}, kinds: map[string]*Kind{}, submitting: make(chan struct{}, 1)}
	m.budget.node, m.budget.requests, m.budget.sampled = o.Node.BackgroundBudget(), o.Requests, time.Now()
	m.worker.m, m.worker.attempts = m, map[assignment]*attempt{}
	method.Handle(o.Node.Transport(), m.serve)
	o.Node.Checker.PaceBackups(m.budget.start)
	return m
}

// Register adds a kind. It must be called before Run.
func (m *Manager) Register(k Kind) {
	if k.Name == "" || k.Step == nil || m.kinds[k.Name] != nil {
		panic(fmt.Sprintf("job: invalid or duplicate kind %q", k.Name))
	}
	m.kinds[k.Name] = &k
}

func (m *Manager) kind(name string) (*Kind, error) {
	if k := m.kinds[name]; k != nil {
		return k, nil
	}
	return nil, storage.Validationf("node %s does not support jobs of kind %q", m.opts.Node.ID(), name)
}

// Concurrency is the number of steps that may run on this node at once.
func (m *Manager) Concurrency() int { return m.opts.Concurrency }

// Run executes tasks, and coordinates jobs whenever this node leads the system table. It returns
// once ctx has ended and all hooks have returned.
func (m *Manager) Run(ctx context.Context) {
	m.worker.open(ctx)
	defer m.worker.close()
	for ctx.Err() == nil && m.store.Await(ctx) == nil {
		m.followLeadership(ctx)
	}
}

// Submit starts a job, or returns the existing one with the same ID.
func (m *Manager) Submit(ctx context.Context, r Request) (*Job, error) {
	kind, err := m.kind(r.Kind)
	if err != nil {
		return nil, err
	}
	if len(r.ID) > maxIDBytes {
		return nil, storage.Validationf("the job ID has %d bytes, and the limit is %d", len(r.ID), maxIDBytes)
	}
	r.ID = cmp.Or(r.ID, uuid.NewString())
	select {
	case m.submitting <- struct{}{}:
		defer func() { <-m.submitting }()
	case <-ctx.Done():
		return nil, storage.Errorf(storage.Unavailable, "submit job: %w", context.Cause(ctx))
	}
	for {
		if j, err := m.trySubmit(ctx, kind, r); !errors.Is(err, systable.ErrConflict) {
			return j, err
		}
	}
}

func (m *Manager) trySubmit(ctx context.Context, kind *Kind, r Request) (*Job, error) {
	guard, err := m.store.Get(ctx, admissionSpace, admissionKey)
	if err != nil && !errors.Is(err, systable.ErrNotFound) {
		return nil, err
	}
	active, err := m.store.List(ctx, activeSpace, systable.Range{})
	if err != nil {
		return nil, err
	}
	if j, err := m.Get(ctx, r.ID); !errors.Is(err, ErrNotFound) {
		return j, err
	}
	if err := kind.admit(active, r.Member); err != nil {
		return nil, err
	}
	j := jobRecord{Job: Job{ID: r.ID, Kind: r.Kind, Subject: truncate(r.Subject), Spec: r.Spec, State: Planning, Created: m.opts.Node.Now().UTC()}}
	record, err := j.encode()
	if err != nil {
		return nil, err
	}
	guard.Key = admissionKey
	if _, err := m.store.Commit(ctx,
		systable.Write{Space: admissionSpace, Record: guard, Compare: true},
		systable.Write{Space: jobSpace, Record: record, Compare: true},
		systable.Write{Space: activeSpace, Record: systable.Record{Key: r.ID, Value: []byte(strings.TrimSpace(r.Kind + " " + r.Member))}},
	); err != nil {
		return nil, err
	}
	m.notify(r.ID)
	return &j.Job, nil
}

// admit checks the limits for one more job, given the records of activeSpace.
func (k *Kind) admit(active []systable.Record, member string) error {
	var all, members, own int
	for _, a := range active {
		if owner, ok := strings.CutPrefix(string(a.Value), k.Name+" "); ok {
			if all, members = all+1, members+1; owner == member {
				own++
			}
		} else if string(a.Value) == k.Name {
			all++
		}
	}
	switch share := max(1, k.MaxActive/5); {
	case len(active) >= MaxActive:
		return fmt.Errorf("%w: the limit is %d", ErrTooMany, MaxActive)
	case k.MaxActive <= 0:
	case all >= k.MaxActive:
		return fmt.Errorf("%w: the limit for kind %s is %d", ErrTooMany, k.Name, k.MaxActive)
	case member != "" && (own >= share || members >= 4*share):
		return fmt.Errorf("%w: the limit for kind %s is %d for a member account, and %d for all member accounts", ErrTooMany, k.Name, share, 4*share)
	}
	return nil
}

// Get returns a job or ErrNotFound. The progress of a running job may be a few seconds old.
func (m *Manager) Get(ctx context.Context, id string) (*Job, error) {
	j, err := m.store.job(ctx, id)
	if err != nil {
		return nil, err
	}
	return &j.Job, nil
}

// Wait returns a job once it has ended, whatever its outcome. It outlasts leader elections.
func (m *Manager) Wait(ctx context.Context, id string) (*Job, error) {
	for start := time.Now(); ; {
		j, err := m.Get(ctx, id)
		if errors.Is(err, ErrNotFound) || IsPermanent(err) || err == nil && !j.Active() {
			return j, err
		}
		if !loop.Sleep(ctx, min(5*time.Millisecond+time.Since(start)/8, time.Second)) {
			return nil, context.Cause(ctx)
		}
	}
}

// Cancel marks a job as canceled. Its tasks stop and its cleanup runs in the background. Once
// the job is finishing or has another outcome, Cancel returns ErrTooLate.
func (m *Manager) Cancel(ctx context.Context, id string) error {
	j, err := m.store.updateJob(ctx, id, func(j *jobRecord) {
		if j.State == Planning || j.State == Running {
			j.State = Canceled
		}
	})
	if err != nil {
		return err
	}
	if j.State != Canceled {
		return fmt.Errorf("%w: its state is %s", ErrTooLate, j.State)
	}
	m.notify(id)
	return nil
}

// List returns the active jobs and then the most recent others, each newest first, without Spec
// and Result.
func (m *Manager) List(ctx context.Context) ([]*Job, error) {
	active, ended := []*Job{}, []*Job{}
	newest := func(jobs []*Job) []*Job {
		slices.SortStableFunc(jobs, func(a, b *Job) int { return b.Created.Compare(a.Created) })
		return jobs[:min(len(jobs), maxListed)]
	}
	for r, err := range m.store.All(ctx, jobSpace, systable.Range{}) {
		if err != nil {
			return nil, err
		}
		j, err := decodeJob(r)
		if err != nil {
			return nil, err
		}
		if j.Spec, j.Result = nil, nil; j.Active() {
			active = append(active, &j.Job)
		} else if ended = append(ended, &j.Job); len(ended) > 2*maxListed {
			ended = newest(ended)
		}
	}
	return append(newest(active), newest(ended)...), nil
}
