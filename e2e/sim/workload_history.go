package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cmd/chaos/traffic"
	"github.com/roundtabledb/roundtable/region/pipeline/backup"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// sampleEvery is how often the nodes' clocks are recorded.
	sampleEvery = 50 * time.Millisecond
	// maxAhead is more than the faults can move a majority of clocks. A single clock that is a
	// year ahead excuses nothing.
	maxAhead = 2 * time.Minute
	// maxLag is the promise for the latest restorable time.
	maxLag = 30 * time.Second
)

// backupRun is the state of a run with backups.
type backupRun struct {
	*World
	rec *BackupRecord
	// since is a time from which all sources can be restored, unless they have a gap.
	since time.Time
	// operators take backups and restore them.
	operators sync.WaitGroup
}

// runBackups is run for a plan with backups.
func (w *World) runBackups(rec *Record, twist Twist) error {
	plan := rec.Plan
	rec.Backups = &BackupRecord{plan: plan, writes: map[traffic.Key][]write{}, seen: map[sighting]time.Time{}}
	b := &backupRun{World: w, rec: rec.Backups}
	ctx, cancel := w.abortable(twist.Abort)
	defer w.tasks.Wait()
	defer b.operators.Wait()
	defer cancel()
	if err := b.prepare(ctx, twist); err != nil {
		return err
	}
	w.background(func() { b.sampleClocks(ctx) })

	w.log.Notef("the storm begins at %s: %+v, %+v", stamp(time.Now()), *plan.Backups, plan.Strong)
	healed := time.Now().Add(plan.Storm)
	operating, stop := context.WithDeadline(ctx, healed.Add(patience))
	defer stop()
	b.startOperators(operating, healed)
	if err := b.storm(ctx, healed); err != nil {
		return err
	}
	w.log.Notef("the storm is over")
	if err := b.calm(operating); err != nil {
		return err
	}
	b.operators.Wait()
	rec.Settling = time.Since(healed)
	if err := b.checkEnd(operating); err != nil {
		return err
	}
	if plan.Strong == nil {
		rec.Peers = w.ComparePeers(ctx)
	}
	return nil
}

// prepare creates the tables, writes what the first snapshots have to find, and enables PITR.
func (b *backupRun) prepare(ctx context.Context, twist Twist) (err error) {
	plan := &b.rec.plan
	if plan.Strong != nil {
		err = b.createStrong(ctx, plan.Events)
		b.noteFounders()
	} else {
		err = b.founding(ctx, plan.Shared)
		b.Regions[0].member.Store(true)
	}
	if err != nil {
		return err
	}
	if err := b.spoil(ctx, twist.Faults); err != nil {
		return err
	}
	early, stop := context.WithTimeout(ctx, 2*time.Second)
	defer stop()
	defer b.startClients(early, "early").Wait()
	time.Sleep(time.Second)
	for _, s := range plan.sources() {
		if err := b.at(ctx, s.region, func(ctx context.Context, p *Process) error {
			_, err := p.server.Backups().EnablePITR(ctx, s.table, 1)
			return err
		}); err != nil {
			return fmt.Errorf("enable PITR for %v: %w", s, err)
		}
	}
	b.since = time.Now().Truncate(time.Second).Add(2 * time.Second)
	return nil
}

// at repeats a request to a region until it succeeds, and returns its last error when ctx ends.
func (b *backupRun) at(ctx context.Context, region int, request func(context.Context, *Process) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var last error
	_ = b.Await(ctx, glance, func() bool {
		err := b.Regions[region].call(ctx, request)
		if last == nil || ctx.Err() == nil {
			last = err
		}
		return last == nil
	})
	return last
}

func (b *backupRun) startClients(ctx context.Context, phase string) *sync.WaitGroup {
	regions, clients := b.Regions, new(sync.WaitGroup)
	if b.options.Strong != nil {
		regions = b.replicas()
	}
	for _, r := range regions {
		for i := range 2 {
			random := rand.New(rand.NewPCG(b.options.Seed, uint64(0xc100+10*r.index+i)))
			c := &backupClient{Rand: random, rec: b.rec, region: r, name: fmt.Sprint(r.Name, ".", phase, i)}
			clients.Go(func() { c.run(ctx) })
		}
	}
	return clients
}

func (b *backupRun) storm(ctx context.Context, until time.Time) error {
	working, stop := context.WithCancel(ctx)
	clients := b.startClients(working, "storm")
	defer clients.Wait()
	defer stop()
	if at := b.rec.plan.Backups.Flood; at > 0 {
		clients.Go(func() {
			time.Sleep(at)
			(&backupClient{rec: b.rec, region: b.Regions[0]}).flood(working)
		})
	}
	return errors.Join(b.weather(ctx, b.rec.plan.Events), b.pause(ctx, time.Until(until)))
}

func (b *backupRun) calm(ctx context.Context) error {
	if b.options.Strong == nil {
		return errors.Join(b.Calm(ctx), b.awaitOperators(ctx), b.eventually(ctx, b.splitsEnded))
	}
	if err := errors.Join(b.heal(), b.awaitOperators(ctx)); err != nil {
		return err
	}
	return errors.Join(b.eventually(ctx, b.strongReady), b.eventually(ctx, b.splitsEnded))
}

// sampleClocks records the range of the nodes' region times.
func (b *backupRun) sampleClocks(ctx context.Context) {
	var latest time.Time
	_ = b.Await(ctx, sampleEvery, func() bool {
		now := time.Now()
		times := []time.Time{now}
		for _, n := range b.nodes() {
			p := n.process()
			if p == nil {
				continue
			}
			for _, member := range p.server.Clusters().Nodes() {
				// A node that does not know the time reports the epoch, and writes nothing.
				if t := member.Now(); t.Unix() > 0 && t.Sub(now) < maxAhead {
					times = append(times, t)
				}
			}
		}
		latest = slices.MaxFunc(append(times, latest), time.Time.Compare)
		b.rec.mu.Lock()
		defer b.rec.mu.Unlock()
		b.rec.clocks = append(b.rec.clocks, clockSample{at: now, earliest: slices.MinFunc(times, time.Time.Compare), latest: latest})
		return false
	})
}

// checkEnd checks that the archives have caught up, and that no job or loading table is left.
func (b *backupRun) checkEnd(ctx context.Context) error {
	for _, s := range b.rec.plan.sources() {
		var window backup.Window
		if err := b.at(ctx, s.region, func(ctx context.Context, p *Process) (err error) {
			window, err = p.server.Backups().Window(ctx, s.table)
			open := slices.ContainsFunc(window.Gaps, func(g backup.Gap) bool { return g.To.IsZero() })
			if lag := p.Node.Now().Sub(window.Latest); err == nil && (open || lag > maxLag) {
				return fmt.Errorf("the latest restorable time trails by %v: %+v", lag, window)
			}
			return err
		}); err != nil {
			return fmt.Errorf("%v: %w", s, err)
		}
		b.rec.mu.Lock()
		explained := b.rec.explainsGap(s.region)
		b.rec.mu.Unlock()
		if len(window.Gaps) > 0 && !explained {
			return fmt.Errorf("%v: no fault explains the gaps %+v", s, window.Gaps)
		}
		b.rec.Gaps += len(window.Gaps)
	}
	if err := b.restoreLatest(ctx); err != nil {
		return fmt.Errorf("restore to the latest time: %w", err)
	}
	for _, r := range b.Regions {
		if err := b.at(ctx, r.index, func(ctx context.Context, p *Process) error { return p.pipelineIdle(ctx) }); err != nil {
			return fmt.Errorf("%s: %w", r.Name, err)
		}
	}
	return nil
}

// pipelineIdle reports what is left of the region's backups and restores.
func (p *Process) pipelineIdle(ctx context.Context) error {
	jobs, err := p.server.Pipeline().Jobs.List(ctx)
	if err != nil {
		return err
	}
	if len(jobs) > 0 && jobs[0].Active() {
		return fmt.Errorf("a job does not end: %+v", jobs[0])
	}
	for _, t := range p.Node.Catalog().State().Tables {
		if t.Loading != nil {
			return fmt.Errorf("table %s is still loading", t.Name)
		}
	}
	return nil
}

// scan returns the values of a table by item name.
func (p *Process) scan(ctx context.Context, table string) (map[string]string, error) {
	t, err := p.items().Lookup(table)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for req := (machine.PageRequest{}); ; {
		page, err := p.items().Page(ctx, t, req, true)
		if err != nil {
			return nil, err
		}
		for _, found := range page.Items {
			id, _, err := found.Attribute("id")
			if err != nil {
				return nil, err
			}
			if values[id.Str()], _, err = content(found); err != nil {
				return nil, err
			}
		}
		if !page.More {
			return values, nil
		}
		req.Lo = append(slices.Clone(page.Last), 0)
	}
}
