package endurance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// checkFullRun checks that the run has had its intended size, and that nothing has kept growing after the warm-up.
func (r *run) checkFullRun(warmUp time.Duration) {
	r.attempt("check the size of the run", func(context.Context) error {
		if !r.hasFullSize() || !r.sawSnapshot {
			return fmt.Errorf("%d of %d writes, %d of %d I/O errors, %d of %d partial network failures; a snapshot was installed: %t",
				r.writes(), minWrites, r.ioErrors, minIOErrors, r.partialFailures, minPartialFailures, r.sawSnapshot)
		}
		return nil
	})
	r.attempt(fmt.Sprintf("check the medians of three periods after %v", warmUp.Round(time.Second)), func(context.Context) (errs error) {
		for _, q := range quantities {
			for _, name := range slices.Sorted(maps.Keys(r.samples[q])) {
				if (q == memory || q == heap) && !strings.HasSuffix(name, "/a") {
					continue // the caches of the other nodes fill again after each restart
				}
				medians, err := q.checkLevel(r.samples[q][name], warmUp)
				r.logf("%s: %s: %.0f", q.name, name, medians)
				if err != nil {
					errs = errors.Join(errs, fmt.Errorf("%s: %s: %w", q.name, name, err))
				}
			}
		}
		return errs
	})
}

// checkData checks all copies of all tables. The clients must have stopped.
func (r *run) checkData() {
	r.attempt("check the transfers", func(ctx context.Context) error {
		r.logf("%+v", r.load.transfers.Counts())
		return errors.Join(r.load.failure(), r.load.transfers.Audit(ctx, 0), r.load.transfers.Check())
	})
	r.attempt("check the merged counters", r.load.merge.Check)
	r.attempt("verify the files and peers", func(ctx context.Context) error {
		return errors.Join(loop.Map(r.Regions, func(region *local.Region) error { return execute(ctx, region.Nodes[0], "verify") })...)
	})
	r.attempt("compare the replicas, indexes, deliveries and restores", func(ctx context.Context) error {
		return errors.Join(loop.Map(r.tables, func(t *table) error {
			if err := r.checkTable(ctx, t); err != nil {
				return fmt.Errorf("table %s: %w", t.name, err)
			}
			return nil
		})...)
	})
	r.attempt("check the metrics and the status", func(ctx context.Context) error {
		errs := loop.Map(r.Regions, func(region *local.Region) error { return command(region.Nodes[0], "status", "--check")(ctx) })
		return errors.Join(append(errs, r.sample(ctx))...)
	})
}

func (r *run) checkTable(ctx context.Context, t *table) error {
	var items contents
	if err := eventually(ctx, func() (err error) {
		items, err = r.scanReplicas(ctx, t)
		return err
	}); err != nil {
		return err
	}
	errs := []error{t.writes.Check(items.numbers), r.checkRestore(ctx, t, items, time.Now())}
	if items.bytes*len(r.tables) <= memoryMB*mebibyte {
		errs = append(errs, fmt.Errorf("its %d bytes fit into its share of the memory budget", items.bytes))
	}
	for i, region := range r.Regions {
		entries, err := r.scan(ctx, i, t.name+"/"+index)
		errs = append(errs, err, check.Indexed(index+" in "+region.Name, items.indexed, entries.digests))
	}
	var delivered string
	errs = append(errs, eventually(ctx, func() (err error) {
		delivered, err = t.function.check(items.digests)
		return err
	}), r.checkExpired(t))
	r.logf("%s: %d items with %d MiB; %s", t.name, len(items.digests), items.bytes/mebibyte, delivered)
	return errors.Join(errs...)
}

// scanReplicas fails unless all regions have the same items, and TTL has nothing left to delete.
func (r *run) scanReplicas(ctx context.Context, t *table) (items contents, err error) {
	replicas := map[string]map[string]string{}
	for i, region := range r.Regions {
		if items, err = r.scan(ctx, i, t.name); err != nil {
			return items, err
		}
		if items.expiring > 0 {
			return items, fmt.Errorf("%d items have not expired in %s", items.expiring, region.Name)
		}
		replicas[region.Name] = items.digests
	}
	return items, check.Converged(replicas)
}

// checkExpired checks that the expired items had been stored. An item of a global table may expire before it reaches
// the trigger's region, so those of other regions are left out.
func (r *run) checkExpired(t *table) error {
	inserted := t.function.inserted()
	for _, w := range r.load.writers {
		if w.table != t || w.region != t.home && t.name != strongTable {
			continue
		}
		if i := slices.IndexFunc(w.expiring, func(key string) bool { return !inserted[key] }); i >= 0 {
			return fmt.Errorf("%s was acknowledged, but never delivered", w.expiring[i])
		}
	}
	return nil
}

// checkRestore restores the table to a time at which it had the given items.
func (r *run) checkRestore(ctx context.Context, t *table, want contents, since time.Time) error {
	target := t.name + "-restored"
	// The time is refused until it is archived.
	if err := r.request(ctx, t.home, "RestoreTableToPointInTime",
		fmt.Sprintf(`{"SourceTableName": %q, "TargetTableName": %q, "RestoreDateTime": %d}`, t.name, target, since.Unix()+1), nil); err != nil {
		return err
	}
	if err := sdk.AwaitActive(ctx, sdk.Client(r.Regions[t.home]), target, 0); err != nil {
		return err
	}
	got, err := r.scan(ctx, t.home, target)
	if err != nil {
		return err
	}
	entries, err := r.scan(ctx, t.home, target+"/"+index)
	return errors.Join(err, check.Converged(map[string]map[string]string{t.name: want.digests, target: got.digests}),
		check.Indexed(index+" of "+target, want.indexed, entries.digests))
}
