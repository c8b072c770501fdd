package regionrestore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/restore"
)

const (
	// recordInterval bounds the delay of a change that is not in the catalog.
	recordInterval = 10 * time.Second
	// rewriteInterval is how often an unchanged list is written. That replaces a lost or damaged one,
	// and lets a restore tell whether it was current. It must stay well below archive.KeyUseWindow.
	rewriteInterval = 10 * time.Minute
)

// Record keeps the list of the region's tables and resources in the object store, while this node
// leads the catalog and the region has backups. It returns when ctx ends.
func (s *Service) Record(ctx context.Context) {
	if s.archive == nil || s.env.System.Await(ctx) != nil {
		return
	}
	r := recorder{Service: s}
	var took time.Duration
	leader.Loop{
		Leads: s.env.LeadsCatalog,
		Schedule: loop.PacedWakeups(ctx, s.env.Node().Catalog().Changed, func() (_, _ time.Duration) {
			pause := min(100*time.Millisecond+4*took, recordInterval) // a busy catalog must not keep this loop busy
			if s.RecordFailing() {
				return pause + recordInterval, 0
			}
			return pause, recordInterval
		}),
		Reset: func() {
			r.stored, r.tookOver, r.awaitsCleanup, took = nil, false, false, 0
			s.recordFailing.Store(false)
		},
	}.Retry(ctx, func(ctx context.Context) error {
		began := time.Now()
		err := r.update(ctx)
		if took = time.Since(began); err != nil {
			r.stored = nil
		}
		s.recordFailing.Store(err != nil)
		return err
	}, func(err error) {
		s.env.Logger.Warn("failed to store the list of tables and their resources for disaster recovery; will retry", "error", err)
	})
}

// RecordFailing reports whether this node's last attempt to update the list failed.
func (s *Service) RecordFailing() bool { return s.recordFailing.Load() }

type recorder struct {
	*Service
	// stored is what the store has, or nil if that is unknown.
	stored *archive.Resources
	// used says that this process has seen the region with backups, so the store may have a list.
	used bool
	// tookOver says that takeOver has finished since this node became the catalog's leader, and
	// awaitsCleanup that it has seen directories that have yet to be deleted.
	tookOver, awaitsCleanup bool
}

// takeOver sets used if the previous leader may have left a list after the last backup was deleted. It waits
// for the cleanup. Any directory that remains is unknown to a region that was rolled back, and needs the list.
func (r *recorder) takeOver(ctx context.Context) error {
	if r.tookOver || r.used {
		return nil
	}
	pending, err := r.backups.UsesStore(ctx)
	if err != nil {
		return err
	} else if pending {
		r.awaitsCleanup = true
		return nil
	}
	if r.awaitsCleanup {
		if r.used, err = r.archive.IsEmpty(ctx, r.backups.RegionDir()); err != nil {
			return err
		}
	}
	r.tookOver, r.awaitsCleanup = true, false
	return nil
}

func (r *recorder) update(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 6*r.env.Stores.PITRInterval()) // CheckWriter waits for several
	defer cancel()
	if err := r.takeOver(ctx); err != nil {
		return err
	}
	region := r.backups.RegionDir()
	needed, err := r.backups.HasBackups(ctx)
	if r.used = r.used || needed; err != nil || !r.used {
		return err
	}
	if !needed {
		if err = r.backups.CheckWriter(ctx); err == nil {
			err = r.archive.DeleteResources(ctx, region)
		}
		r.stored, r.used = nil, err != nil
		return err
	}
	if r.stored == nil {
		if r.stored, err = r.archive.ReadResources(ctx, region); err != nil && !archive.Permanent(err) {
			return err
		}
	}
	current, err := r.listResources(ctx)
	if err != nil {
		return err
	}
	if r.stored != nil && !r.stored.OtherKey && timeOf(current.Time).Sub(timeOf(r.stored.Time)).Abs() < rewriteInterval &&
		reflect.DeepEqual(current.Tables, r.stored.Tables) && slices.EqualFunc(current.Links, r.stored.Links, archive.Link.Equal) &&
		bytes.Equal(current.Identities, r.stored.Identities) && bytes.Equal(current.BackupPlans, r.stored.BackupPlans) {
		return nil
	}
	if err := r.backups.CheckWriter(ctx); err != nil {
		return err
	}
	r.stored = current
	return r.archive.WriteResources(ctx, region, current)
}

func (s *Service) listResources(ctx context.Context) (*archive.Resources, error) {
	state, err := s.state(ctx)
	if err != nil {
		return nil, err
	}
	all := &archive.Resources{Time: s.env.Node().Now().UnixMilli(), Tables: map[string]archive.TableResources{}, Links: listLinks(state)}
	if s.identities.save != nil {
		if all.Identities, err = s.identities.save(ctx); err != nil {
			return nil, fmt.Errorf("list the stored users: %w", err)
		}
	}
	if s.backupPlans != nil {
		if all.BackupPlans, err = s.backupPlans.Save(ctx); err != nil {
			return nil, fmt.Errorf("list the backup plans: %w", err)
		}
	}
	tables := map[string]*catalog.Table{}
	for _, name := range state.TableNames() {
		if t := state.Tables[name]; t.Status != catalog.Deleting && t.Loading == nil && !restore.IsDrill(t) {
			entry := archive.TableResources{Name: name, Created: t.CreatedMillis}
			if t.PITR != nil {
				entry.PITR, entry.Archive, entry.ArchiveSince = true, t.PITR.ID, t.PITR.SinceMillis
			}
			tables[name], all.Tables[t.ID] = t, entry
		}
	}
	for _, kind := range s.kinds {
		var invalid error
		err := kind.List(ctx, tables, func(t *catalog.Table, name string, spec any) {
			data, err := json.Marshal(spec)
			entry := all.Tables[t.ID]
			entry.Resources = append(entry.Resources, archive.Resource{Kind: kind.Name, Name: name, Spec: data})
			all.Tables[t.ID], invalid = entry, cmp.Or(invalid, err)
		})
		if err = cmp.Or(err, invalid); err != nil {
			return nil, fmt.Errorf("list resources of kind %s: %w", kind.Name, err)
		}
	}
	return all, nil
}
