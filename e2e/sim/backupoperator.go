package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// errGap means that the archive lacks the requested state. Only some faults may cause it.
var errGap = errors.New("not in the archive")

// backupOperator carries out one backup or restore. It retries until it has a definite answer.
type backupOperator struct {
	*backupRun
	random *rand.Rand
	id     int
	// from is the tables to restore, and into the region of the new tables.
	from []source
	into int
}

// runOperators carries out the plan's backups and restores, and counts those that succeed.
func (b *backupRun) runOperators(restored *atomic.Int64) {
	ctx, cancel := b.outlastClients()
	defer cancel()
	var operators sync.WaitGroup
	defer operators.Wait()
	healed := b.stormBegan.Add(b.plan.Storm)
	plan, sources := b.rec.plan, b.rec.plan.sources()
	for id := range plan.Backups.During + plan.Backups.After {
		random := rand.New(rand.NewPCG(plan.Seed, uint64(0x0b00+id)))
		first := sources[random.IntN(len(sources))]
		o := &backupOperator{backupRun: b, random: random, id: id, from: []source{first}, into: first.region}
		if random.IntN(4) == 0 {
			o.into = random.IntN(plan.Regions)
		}
		begin, work := healed, o.restoreToTime
		if id < plan.Backups.During {
			begin = b.since.Add(upTo(random, healed.Sub(b.since)))
		}
		if id < plan.Backups.During/2 {
			work = o.backUpAndRestore
		} else {
			// Transactions span the tables of a region.
			o.from = slices.DeleteFunc(slices.Clone(sources), func(s source) bool { return s.region != first.region })
		}
		operators.Go(func() {
			if b.Await(ctx, glance, func() bool { return time.Now().After(begin) }) == nil && o.run(ctx, work) {
				restored.Add(1)
			}
		})
	}
}

// run reports whether the work has produced a copy.
func (o *backupOperator) run(ctx context.Context, work func(context.Context, *Restore) error) bool {
	r := &Restore{region: o.from[0].region, tables: map[string]map[string]string{}}
	err := work(ctx, r)
	r.name = fmt.Sprintf("restore %d of %v into %s, %s", o.id, o.from, regionNames[o.into], r.name)
	o.log.Notef("%s: %v", r.name, err)
	o.rec.mu.Lock()
	defer o.rec.mu.Unlock()
	switch {
	case err == nil:
		o.rec.Restores = append(o.rec.Restores, r)
	case errors.Is(err, errGap) && o.rec.explainsGap(r.region):
		o.rec.Refused++
	case o.life.Err() == nil: // otherwise the run has failed already
		o.unexpected(fmt.Errorf("%s: %w", r.name, err))
	}
	return err == nil
}

// chooseTime returns a random second so far or, half of the time, the moment at which a
// transaction was acknowledged. Its other partitions are then still locked.
func (o *backupOperator) chooseTime() time.Time {
	at := o.since.Add(upTo(o.random, time.Since(o.since))).Truncate(time.Second)
	if o.id%2 == 0 {
		return at
	}
	o.rec.mu.Lock()
	defer o.rec.mu.Unlock()
	for _, t := range o.rec.transfers {
		if t.region == o.from[0].region && t.acknowledged.After(at) {
			return t.acknowledged.Truncate(time.Millisecond)
		}
	}
	if i := slices.IndexFunc(o.rec.strongCommits, at.Before); i >= 0 {
		// The commit time precedes the acknowledgement by up to two round trips.
		return o.rec.strongCommits[i].Add(-upTo(o.random, min(4*o.plan.Network.Far, o.rec.strongCommits[i].Sub(at)))).Truncate(time.Millisecond)
	}
	return at
}

func (o *backupOperator) restoreToTime(ctx context.Context, r *Restore) error {
	r.Time = o.chooseTime()
	r.name = "to " + stamp(r.Time)
	for _, s := range o.from {
		resolve := func(ctx context.Context, p *Process) (archiver.Point, error) {
			point, err := p.backups().ResolveTime(ctx, regionNames[s.region], s.table, r.Time)
			if refusal, ok := errors.AsType[*archiver.TimeError](err); ok && !r.Time.After(refusal.Latest) {
				return point, fmt.Errorf("%w: %w", errGap, err)
			}
			return point, err
		}
		if err := o.restore(ctx, r, s.table, resolve); err != nil {
			return err
		}
	}
	return nil
}

// restoreLatest restores the first region's tables after healing, which no fault excuses.
func (b *backupRun) restoreLatest(ctx context.Context) error {
	o := &backupOperator{backupRun: b, id: b.rec.plan.Backups.During + b.rec.plan.Backups.After}
	r := &Restore{name: "restore to the latest time", began: time.Now(), tables: map[string]map[string]string{}}
	for _, s := range b.rec.plan.sources() {
		if s.region != 0 {
			continue
		}
		if err := o.restore(ctx, r, s.table, func(ctx context.Context, p *Process) (archiver.Point, error) {
			return p.backups().ResolveTime(ctx, regionNames[0], s.table, time.Time{})
		}); err != nil {
			return err
		}
		if err := b.checkComposites(ctx, s, r.tables[s.table]); err != nil {
			return err
		}
	}
	r.ended = time.Now()
	b.rec.Restores = append(b.rec.Restores, r)
	return nil
}

// checkComposites compares the items of other workloads in a copy of the latest state with the table.
func (b *backupRun) checkComposites(ctx context.Context, s source, copied map[string]string) error {
	final, err := b.scan(ctx, s)
	return labeled(s.table, cmp.Or(err, checkEqual(composites(copied), composites(final))))
}

func (o *backupOperator) backUpAndRestore(ctx context.Context, r *Restore) error {
	s := o.from[0]
	var b *archiver.Backup
	if err := o.at(ctx, s.region, func(ctx context.Context, p *Process) (err error) {
		r.began = time.Now()
		b, err = p.backups().Create(ctx, s.table, fmt.Sprint("backup-", o.id))
		r.ended = time.Now()
		return err
	}); err != nil {
		return fmt.Errorf("create a backup: %w", err)
	}
	r.name = fmt.Sprintf("from backup %s of %s, requested from %s to %s", b.ID, stamp(b.Created), stamp(r.began), stamp(r.ended))
	ref := archiver.Ref{Region: regionNames[s.region], Table: s.table, ID: b.ID}
	if err := o.at(ctx, s.region, func(ctx context.Context, p *Process) (err error) {
		if b, err = p.backups().Describe(ctx, ref); err == nil && b.Status == archiver.Creating {
			return archiver.ErrCreating
		}
		return err
	}); err != nil {
		return fmt.Errorf("wait for the backup: %w", err)
	}
	if b.Status != archiver.Available {
		return fmt.Errorf("%w: the backup is %s", errGap, b.Status)
	}
	return o.restore(ctx, r, s.table, func(ctx context.Context, p *Process) (archiver.Point, error) {
		return p.backups().ResolveBackup(ctx, ref)
	})
}

// restore restores one table and reads it. A request that fails may have started a job, so each
// attempt uses a new name.
func (o *backupOperator) restore(ctx context.Context, r *Restore, table string, resolve func(context.Context, *Process) (archiver.Point, error)) error {
	var target *catalog.Table
	var refused error
	attempts := 0
	if err := o.at(ctx, o.into, func(ctx context.Context, p *Process) error {
		point, err := resolve(ctx, p)
		if errors.Is(err, errGap) {
			refused = err
			return nil
		} else if err != nil {
			return err
		}
		attempts++
		t := point.Table
		target, err = service.Use[*restore.Service](p.server.Env()).Start(ctx, restore.Request{Point: point, Table: schema.Table{
			Name: fmt.Sprint(table, "-", o.id, "-", attempts), Partition: t.Partition, Sort: t.Sort, Attributes: t.Attributes, BillingMode: t.BillingMode,
		}})
		return err
	}); err != nil || refused != nil {
		return errors.Join(err, refused)
	}
	var j *job.Job
	if err := o.at(ctx, o.into, func(ctx context.Context, p *Process) (err error) {
		if j, err = p.server.Env().Jobs.Get(ctx, target.Loading.Job); err == nil && !j.State.Terminal() {
			return fmt.Errorf("the job does not end: %+v", j)
		}
		return err
	}); err != nil {
		return err
	}
	if j.State != job.Succeeded {
		return fmt.Errorf("%w: job %s is %s: %s", errGap, j.ID, j.State, j.Error)
	}
	return o.at(ctx, o.into, func(ctx context.Context, p *Process) (err error) {
		r.tables[table], err = p.scan(ctx, target.Name)
		return err
	})
}

func (p *Process) backups() *archiver.Service { return service.Use[*archiver.Service](p.server.Env()) }
