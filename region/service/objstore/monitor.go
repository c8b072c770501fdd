package objstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
)

// State summarizes a node's recent operations on the store.
type State string

// The states.
const (
	Unused  State = "unused"
	OK      State = "ok"
	Failing State = "failing"
)

// Health is the store as one node last found it.
type Health struct {
	URL   string `json:"url"`
	State State  `json:"state"`
	// Error and Since are set while it is failing.
	Error string    `json:"error,omitempty"`
	Since time.Time `json:"since,omitzero"`
}

const (
	areaArchive = "archive"
	areaRequest = "request"

	probeEvery = 5 * time.Second
	// forgetAfter is how long a failure that the probe did not reproduce must stay away. A nearly
	// full store accepts the probe, but keeps failing the retries of larger objects.
	forgetAfter = time.Minute
	// maxErrorLength bounds Health.Error, which may quote a server's response.
	maxErrorLength = 500
)

// class separates failures, so that successful reads do not hide a full store.
type class struct {
	area string
	op   Op
}

type failure struct {
	err         error
	first, last time.Time
}

// monitor derives health and metrics from the outcome of operations.
type monitor struct {
	logger       *slog.Logger
	duration     metric.Float64Histogram
	errors       metric.Int64Counter
	bytes        metric.Int64Counter
	registration metric.Registration
	failed       chan struct{}

	mu       sync.Mutex
	used     bool
	failures map[class]failure
}

func newMonitor(meters metric.MeterProvider, logger *slog.Logger) (*monitor, error) {
	if meters == nil {
		meters = noop.NewMeterProvider()
	}
	m := &monitor{logger: cmp.Or(logger, slog.New(slog.DiscardHandler)), failed: make(chan struct{}, 1), failures: map[class]failure{}}
	meter := meters.Meter("github.com/roundtabledb/roundtable/objstore")
	var errs [3]error
	m.duration, errs[0] = meter.Float64Histogram("roundtable.object_store.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of object store operations; for get, until the first byte."),
		metric.WithExplicitBucketBoundaries(0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30, 100))
	m.errors, errs[1] = meter.Int64Counter("roundtable.object_store.errors", metric.WithUnit("{error}"),
		metric.WithDescription("Failed object store operations, excluding missing objects and mistakes in requests."))
	m.bytes, errs[2] = meter.Int64Counter("roundtable.object_store.transferred", metric.WithUnit("By"),
		metric.WithDescription("Bytes written to and read from the object store."))
	failing, err := meter.Int64ObservableGauge("roundtable.object_store.failing",
		metric.WithDescription("1 while the object store is down, hung, full or not shared with the other nodes, otherwise 0."))
	if err = errors.Join(err, errors.Join(errs[:]...)); err != nil {
		return nil, fmt.Errorf("object store metrics: %w", err)
	}
	m.registration, err = meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		var value int64
		if m.health().State == Failing {
			value = 1
		}
		o.ObserveInt64(failing, value)
		return nil
	}, failing)
	return m, err
}

func labels(c class) metric.MeasurementOption {
	return metric.WithAttributes(attribute.String("area", c.area), attribute.String("operation", string(c.op)))
}

func (m *monitor) timeSince(ctx context.Context, c class, start time.Time) {
	m.duration.Record(ctx, time.Since(start).Seconds(), labels(c))
}

func (m *monitor) transferred(ctx context.Context, c class, n int64) { m.bytes.Add(ctx, n, labels(c)) }

func (m *monitor) record(ctx context.Context, c class, err error) {
	if errors.Is(err, errRegistry) || err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used = true
	if err == nil || errors.Is(err, ErrNotFound) || errors.Is(err, ErrReplaced) || c.area == areaRequest && Permanent(err) {
		m.forget(func(other class, _ failure) bool { return other == c })
		return
	}
	m.errors.Add(ctx, 1, labels(c))
	if len(m.failures) == 0 {
		m.logger.Warn("object store is failing; backups, exports and imports are delayed", "operation", c.op, "error", err)
	}
	now := time.Now()
	m.failures[c] = failure{err, cmp.Or(m.failures[c].first, now), now}
	loop.Signal(m.failed)
}

// forget drops failures. The caller holds mu.
func (m *monitor) forget(match func(class, failure) bool) {
	before := len(m.failures)
	if maps.DeleteFunc(m.failures, match); before > 0 && len(m.failures) == 0 {
		m.logger.Info("object store recovered")
	}
}

func (m *monitor) health() Health {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.used {
		return Health{State: Unused}
	}
	h := Health{State: OK}
	for _, f := range m.failures {
		if h.State == OK || f.first.Before(h.Since) {
			h = Health{State: Failing, Error: fmt.Sprintf("%.*s", maxErrorLength, f.err), Since: f.first.UTC()}
		}
	}
	return h
}

// run probes the store whenever it is failing, until ctx ends.
func (m *monitor) run(ctx context.Context, probe func() error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.failed:
			m.awaitRecovery(ctx, probe)
		}
	}
}

func (m *monitor) awaitRecovery(ctx context.Context, probe func() error) {
	for reproduced := false; m.health().State == Failing; {
		start := time.Now()
		err := probe()
		if err == nil {
			m.mu.Lock()
			m.forget(func(_ class, f failure) bool {
				return reproduced && f.first.Before(start) || time.Since(f.last) >= forgetAfter
			})
			m.mu.Unlock()
		}
		reproduced = err != nil
		if !loop.Sleep(ctx, probeEvery) {
			return
		}
	}
}

// monitored validates keys, verifies that the store is shared, and reports outcomes.
type monitored struct {
	store   Store
	monitor *monitor
	shared  *sharedCheck
	area    string
}

func (s monitored) do(ctx context.Context, op Op, key string, run func() error) error {
	check := CheckKey
	if op == OpList {
		check = checkPrefix
	}
	// A deadline that passed before the store was asked is not the store's failure.
	if err := cmp.Or(check(key), ctx.Err()); err != nil {
		return err
	}
	c := class{s.area, op}
	defer s.monitor.timeSince(ctx, c, time.Now())
	timer := trace.Begin(ctx, trace.ObjectStore)
	err := s.shared.guard(ctx, op, run)
	if errors.Is(err, ErrNotFound) { // a response, not a failure
		timer.End(nil)
	} else {
		timer.End(err)
	}
	s.monitor.record(ctx, c, err)
	return err
}

func (s monitored) Put(ctx context.Context, key string, body io.ReadSeeker) error {
	size, err := rewind(body)
	if err != nil {
		return err
	}
	if err = s.do(ctx, OpPut, key, func() error { return s.store.Put(ctx, key, body) }); err == nil {
		s.monitor.transferred(ctx, class{s.area, OpPut}, size)
	}
	return err
}

// open is one request of a download. Only the object is tied to v, not the marker that do may read.
func (s monitored) open(ctx context.Context, key string, offset, length int64, v *version) (io.ReadCloser, error) {
	r := &monitoredReader{ctx: ctx, monitor: s.monitor, class: class{s.area, OpGet}}
	err := s.do(ctx, OpGet, key, func() (err error) {
		r.body, err = s.store.Get(context.WithValue(ctx, versionKey{}, v), key, offset, length)
		return err
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

func (s monitored) List(ctx context.Context, prefix, after string, limit int) (page []Object, err error) {
	err = s.do(ctx, OpList, prefix, func() (err error) {
		page, err = s.store.List(ctx, prefix, after, limit)
		return err
	})
	return page, err
}

func (s monitored) Delete(ctx context.Context, key string) error {
	return s.do(ctx, OpDelete, key, func() error { return s.store.Delete(ctx, key) })
}

// errInterrupted replaces the io.ErrUnexpectedEOF of a dropped connection, which decoders would
// report as a truncated object.
var errInterrupted = errors.New("the connection to the object store was closed during a download")

type monitoredReader struct {
	ctx     context.Context
	monitor *monitor
	class   class
	body    io.ReadCloser
	read    int64
}

func (r *monitoredReader) Read(p []byte) (int, error) {
	wait := trace.BeginWait(r.ctx, trace.ObjectStore)
	n, err := r.body.Read(p)
	wait.End(nil)
	r.read += int64(n)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = errInterrupted
	}
	if err != nil && err != io.EOF {
		r.monitor.record(r.ctx, r.class, err)
	}
	return n, err
}

func (r *monitoredReader) Close() error {
	r.monitor.transferred(r.ctx, r.class, r.read)
	r.read = 0
	return r.body.Close()
}
