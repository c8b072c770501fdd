package zeroetl

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// roundInterval is the period at which the runner looks for work. loadInterval applies while a load is awaited.
	roundInterval, loadInterval = 10 * time.Second, 2 * time.Second
	// idleInterval is how often the warehouse is checked while the table has no changes, unless
	// there is a refresh interval.
	idleInterval = time.Minute
	// A backlog is applied in rounds whose changes are limited to a size between these.
	minRoundBytes, maxRoundBytes = 1 << 20, 128 << 20
	// maxConnectFailures is five minutes of attempts. The fault may be this node's own.
	maxConnectFailures = 30
	// roundTimeout bounds a round, and publishTimeout the transaction that ends a load.
	roundTimeout, publishTimeout = 15 * time.Minute, 12 * time.Hour
)

const awaitsArchive = "the point-in-time archive"

// runner keeps one integration's target up to date. The warehouse has the authoritative state, so a
// runner needs nothing from its predecessor.
type runner struct {
	*Service
	integration *Integration
	status      Status
	// reported is the latest complete status, and changed signals a new one.
	reported atomic.Pointer[Status]
	changed  chan struct{}
	// awaits is a string that names what the runner depends on at the moment.
	awaits atomic.Value
	// configured is the refresh interval in the record, and interval the one that the runner follows.
	configured atomic.Int64
	interval   time.Duration

	// manifest is the last one that was read, and stale says if it was behind at that time.
	manifest *archive.Manifest
	stale    error
	// polled is when it was read. The archive's last update that the runner saw came after unchanged.
	polled, unchanged time.Time
	// roundBytes limits the changes of the next round.
	roundBytes int64
	// state is what the warehouse had at checked, which is zero after an error.
	state   sqldb.State
	checked time.Time
	// connectFailures counts the consecutive attempts that did not reach the warehouse.
	connectFailures int
	retries         retries
	// pending says that the archive has work for the next refresh, and due that it may begin.
	pending, due bool
	// The last sweep of staged files ran in the state sweptIn, and returned unswept.
	sweptIn   State
	nextSweep time.Time
	unswept   error
}

func newRunner(s *Service, i *Integration) *runner {
	r := &runner{Service: s, integration: i, status: i.Status, changed: make(chan struct{}, 1), roundBytes: maxRoundBytes}
	r.interval = i.RefreshInterval()
	r.configured.Store(int64(r.interval))
	r.resume()
	r.reported.Store(new(r.status))
	r.awaits.Store(awaitsArchive)
	return r
}

// run works until ctx ends, or until another node should try to reach the warehouse.
func (r *runner) run(ctx context.Context) {
	for r.connectFailures < maxConnectFailures {
		began := time.Now()
		wait, err := r.step(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil && !errors.Is(err, errPostponed) {
			if wait = roundInterval; r.interval == 0 {
				r.checked = time.Time{}
			}
		}
		r.sweep(ctx)
		r.report(err)
		if r.state.Load != "" {
			r.awaits.Store("job " + jobID(r.state.Load))
		} else if err == nil {
			r.awaits.Store(awaitsArchive)
		}
		if !loop.Sleep(ctx, wait-time.Since(began)) {
			return
		}
	}
}

func (r *runner) report(err error) {
	log := r.env.Logger.With("integration", r.integration.Name)
	switch err = cmp.Or(err, r.stale, r.unswept); {
	case errors.Is(err, errPostponed):
	case errors.Is(err, sqldb.ErrConflict) || isNotFound(err): // it has been taken over or deleted
	case err != nil:
		if !r.status.Failing {
			log.Warn("failed to update the warehouse; will retry", "error", err)
		}
		r.status.fail(r.now(), err)
	case r.status.Failing:
		log.Info("integration has recovered")
		r.status.Failing = false
	}
	if *r.reported.Load() != r.status {
		r.reported.Store(new(r.status))
		loop.Signal(r.changed)
	}
}

// step does the next piece of work, and returns the time until the one after it.
func (r *runner) step(ctx context.Context) (wait time.Duration, err error) {
	final, err := r.readSource(ctx)
	if errors.Is(err, errNoManifest) {
		return loadInterval, nil
	} else if err != nil {
		return 0, err
	}
	if final && r.exhausted(ctx) {
		return 0, r.stop()
	}
	if wait, ok, err := r.skip(ctx); ok {
		return wait, err
	}
	// Waiting with a connection open would use up the warehouse's connections when it is slow.
	r.awaits.Store("other integrations, which use all connections to the warehouse")
	limit, release, err := r.rounds[r.integration.Warehouse].acquire(ctx)
	if err != nil {
		return 0, err
	}
	r.awaits.Store("the warehouse")
	defer release()
	r.connectFailures++
	_, connecting := r.env.Tracer.BeginWork(ctx)
	err = r.withTarget(ctx, r.integration, publishTimeout, func(ctx context.Context, target Target) (err error) {
		r.connectFailures = 0
		if err := r.readState(ctx, target); err != nil {
			return err
		}
		if r.state.Load != "" {
			release() // publishing takes long, and no memory
			wait, err = r.continueLoad(ctx, target)
		} else {
			wait, err = r.round(ctx, target, min(limit, r.roundBytes))
		}
		return err
	})
	if r.connectFailures > 0 && ctx.Err() == nil {
		r.endSpan(connecting, r.status.Watermark, trace.Failure("connection_failed"))
	}
	if err == nil {
		r.retries = retries{}
		return wait, nil
	}
	r.checked = time.Time{}
	if r.connectFailures == 0 { // an attempt without a connection runs no statement, and is not billed
		r.retries, r.nextSweep = r.retries.failed(r.now(), r.interval, err), time.Time{}
	}
	return wait, err
}

func (r *runner) readState(ctx context.Context, target Target) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	state, err := target.State(ctx)
	if errors.Is(err, sqldb.ErrUnclaimed) {
		// Delete drops the state table too, but marks the record first.
		if _, err := r.live(ctx, r.integration); err != nil {
			return err
		}
		if err := target.Claim(ctx); err != nil {
			return err
		}
		state, err = target.State(ctx)
	}
	if err == nil && state != r.state {
		r.adopt(state)
	}
	r.checked = time.Now()
	return err
}

// adopt records the warehouse's state.
func (r *runner) adopt(s sqldb.State) {
	r.state, r.status.Counts = s, s.Counts
	if r.status.Stored != StoredPosition(s.Position) {
		if r.status.Stored = (StoredPosition{}); s.Archive != "" {
			r.status.Watermark = time.UnixMilli(s.Watermark).UTC()
		}
	}
	if s.Load == "" {
		r.status.Job, r.status.Progress = "", 0
	}
}

// period is the next range of changes after the watermark.
type period struct {
	// source is nil if the archive has nothing after the watermark.
	source *archive.Source
	until  archive.Time
	bytes  int64
	// partial says that the period was cut short to limit its size.
	partial bool
	// reload is set instead if changes cannot bring the target up to date.
	reload string
}

func (r *runner) nextPeriod(ctx context.Context, limit int64) (period, error) {
	m, s := r.manifest, r.state
	s.Watermark = r.start()
	switch {
	case s.Archive == "":
		return period{reload: "the warehouse has no record of a load"}, nil
	case s.Detached:
		return period{reload: "the target table was dropped or restored"}, nil
	case s.Archive != m.Dir.Name:
		return period{reload: "point-in-time recovery was disabled and enabled again, or the region was restored"}, nil
	case slices.ContainsFunc(m.Replaced, func(g archive.Gap) bool { return g.From < s.Watermark && s.Watermark <= g.To }):
		return period{reload: "other disks of the region wrote to the target before its move was confirmed"}, nil
	case m.Resolved <= s.Watermark:
		return period{until: s.Watermark}, nil
	}
	src, err := m.WithoutDamage().Between(s.Watermark, m.Resolved) // a round needs no older objects
	switch outside, _ := errors.AsType[*archive.TimeError](err); {
	case outside == nil:
	case outside.Gap != nil:
		return period{reload: "the archive has a gap: " + outside.Gap.Reason}, nil
	case outside.Pending:
		return period{until: s.Watermark}, nil
	default:
		return period{reload: "the watermark is outside the recovery window"}, nil
	}
	if err != nil {
		return period{}, err
	}
	size, err := r.backups.Archive().LimitChanges(ctx, src, limit)
	return period{source: src, until: src.Time, bytes: size, partial: size >= limit}, err
}

// round applies the next period, or starts a load.
func (r *runner) round(ctx context.Context, target Target, limit int64) (wait time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	r.awaits.Store(awaitsArchive)
	p, err := r.nextPeriod(ctx, limit)
	if err == nil && p.reload == "" {
		r.status.State = Active
		began := time.Now()
		err = r.applyTraced(ctx, target, p)
		r.resize(p, time.Since(began), err)
	}
	if needsReload(err) {
		p.reload, err = err.Error(), nil
	}
	switch {
	case err != nil:
		return 0, err
	case p.reload != "":
		r.markLoading(p.reload)
		return loadInterval, r.beginLoad(ctx, target)
	}
	if r.reach(p.until); p.partial {
		return 0, nil
	}
	return r.untilNextLook(), nil
}

// resize adapts the size of rounds. A period that is too much for the warehouse would otherwise be
// tried forever.
func (r *runner) resize(p period, took time.Duration, err error) {
	switch {
	case err != nil && p.bytes > minRoundBytes:
		r.roundBytes = max(min(r.roundBytes, p.bytes)/4, minRoundBytes)
	case err == nil && took < roundTimeout/4:
		r.roundBytes = min(2*r.roundBytes, maxRoundBytes)
	}
}

// applyTraced creates no span for a round that only advances the watermark.
func (r *runner) applyTraced(ctx context.Context, target Target, p period) error {
	ctx, work := r.env.Tracer.BeginWork(ctx)
	from := r.status.Watermark // the warehouse's own is up to idleInterval older
	err := r.apply(ctx, target, p)
	if p.bytes > 0 {
		r.endSpan(work, from, err)
	}
	return err
}

// endSpan records an attempt to deliver the changes after a watermark, which is zero before the first load.
func (r *runner) endSpan(work *trace.Work, watermark time.Time, err error) {
	if work == nil {
		return
	}
	d := service.Delivery{Table: r.integration.Table, Destination: r.integration.Warehouse}
	if !watermark.IsZero() {
		d.Lag = r.now().Sub(watermark)
	}
	work.End("deliver.warehouse", err, d.Attributes()...)
}

func (r *runner) apply(ctx context.Context, target Target, p period) error {
	if p.source == nil {
		return nil
	}
	var changes func(func(sqldb.Change, error) bool)
	if p.bytes > 0 {
		records := r.backups.Archive().Changes(p.source, archive.Range{})
		defer records.Close()
		// The first record takes the download and the sort, for which no transaction should be open.
		record, err := records.Next(ctx)
		if err != nil && err != io.EOF {
			return err
		}
		changes = func(yield func(sqldb.Change, error) bool) {
			for err != io.EOF && yield(changeOf(&p.source.Table, record, err)) {
				record, err = records.Next(ctx)
			}
		}
	}
	r.awaits.Store("the warehouse")
	state, err := target.Apply(ctx, r.state, p.until, changes)
	if err == nil {
		r.adopt(state)
	}
	return err
}

// changeOf converts the result of archive.Iterator.Next.
func changeOf(t *schema.Table, r archive.Record, err error) (sqldb.Change, error) {
	if err != nil {
		return sqldb.Change{}, err
	}
	key, err := t.DecodeKey(r.Key)
	return sqldb.Change{Key: key, Item: r.Item}, err
}
