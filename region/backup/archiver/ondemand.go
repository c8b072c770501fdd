package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	backupPrefix = "backup-"
	// maxCreating limits a table's running backups. Each uses one of its journal consumers, which
	// the three regions of a strong table share.
	maxCreating = 16
	// reservedForPlans is the part of maxCreating that a member account's on-demand backups leave to a backup plan.
	reservedForPlans = 1
)

// maxMemberBackups limits a member account's on-demand backups. It is a variable for tests.
var maxMemberBackups = 500

// backupRecord is a backup in the system table. A deleted one stays until its objects are gone.
type backupRecord struct {
	Backup
	Dir archive.Dir `json:"dir"`
	// StreamPolicy and Replicas are kept for the restore of a whole region.
	StreamPolicy string   `json:"streamPolicy,omitempty"`
	Replicas     []string `json:"replicas,omitempty"`
	// Failed keeps a backup that was never completed visible to Describe, as DELETED.
	Failed bool `json:"failed,omitempty"`
	// Restore is the latest restore in this region.
	Restore *pin  `json:"restore,omitempty"`
	Check   check `json:"check,omitzero"`
}

func (b *Backup) gone(now time.Time) bool {
	return b.Status == Deleted || !b.Expires.IsZero() && !now.Before(b.Expires)
}

// Create starts a backup of a table as of this call. It does not wait for the object store.
func (s *Service) Create(ctx context.Context, table, name string) (*Backup, error) {
	return s.create(ctx, table, name, User)
}

// CreatePlanned is Create for a backup plan.
func (s *Service) CreatePlanned(ctx context.Context, table, plan string) (*Backup, error) {
	return s.create(ctx, table, plan, Planned)
}

func (s *Service) create(ctx context.Context, table, name string, kind Type) (*Backup, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	t, err := s.lookup(ctx, table)
	if err = cmp.Or(err, s.available("Creating a backup")); err != nil {
		return nil, err
	}
	if err := ignore(s.owner.mayWrite(ctx), errWatching); err != nil {
		return nil, err
	}
	if _, err := s.location.ownLocation(ctx); err != nil { // a backup that precedes that record counts as inherited
		return nil, err
	}
	limit := maxCreating
	if kind == User && t.Member() != "" {
		if err := s.checkKept(ctx, t.Member()); err != nil {
			return nil, err
		}
		limit -= reservedForPlans
	}
	b := &backupRecord{Backup: Backup{ID: s.newID(), Name: name, Type: kind, Status: Creating}}
	b.Dir = s.dirOf(t, backupPrefix+b.ID)
	// The review undoes the following steps if this node fails before the job exists.
	if err := s.registry.scheduleReview(ctx, b, s.now().Add(settleTime)); err != nil {
		return nil, err
	}
	t, err = updateTable(ctx, s.catalog(), t.ID, func(t *catalog.Table) error {
		switch {
		case !serving(t):
			return ErrTableNotFound
		case len(t.Holds) >= limit:
			return ErrTooMany
		}
		t.SetHold(b.Dir.Name, true)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := s.startBackup(ctx, t, b); err != nil {
		_ = within(context.WithoutCancel(ctx), probeTimeout, func(ctx context.Context) error { return s.registry.endBackup(ctx, b.ID, b.Dir) })
		return nil, err
	}
	return &b.Backup, nil
}

// checkKept refuses a member account that has its limit of on-demand backups. Concurrent requests may all pass.
func (s *Service) checkKept(ctx context.Context, member string) error {
	kept, _, err := s.List(ctx, Filter{Type: User, Limit: maxMemberBackups, Selects: func(table string) bool {
		owner, _ := schema.SplitName(table)
		return owner == member
	}})
	if len(kept) >= maxMemberBackups {
		return fmt.Errorf("%w: the limit in a region is %d", ErrTooManyKept, maxMemberBackups)
	}
	return err
}

func (s *Service) startBackup(ctx context.Context, t *catalog.Table, b *backupRecord) error {
	if err := s.holds.holdStored(ctx, t); err != nil {
		return err
	}
	c := capture{Dir: b.Dir}
	start, err := s.captures.register(ctx, t, c, 0)
	if err != nil {
		return err
	}
	b.Created, b.Table, b.Policy = time.UnixMilli(start), t.Table, policyOf(t)
	b.StreamPolicy, b.Replicas = archive.StreamPolicy(t.Table), s.otherReplicas(t)
	b.Items, b.Bytes = s.tableSize(t)
	if err := cmp.Or(s.sources.put(ctx, t.ID, &b.Dir), s.backups.put(ctx, b.ID, b)); err != nil {
		return err
	}
	var member string
	if b.Type == User { // a plan's backups are the operator's jobs
		member = t.Member()
	}
	_, err = s.scanner.submitScan(ctx, backupJob, t.Name, member, scanSpec{c, archive.Snapshot{ID: b.ID, Start: start, Undo: true}})
	if errors.Is(err, job.ErrTooMany) {
		return ErrTooMany
	}
	return err
}

func (s *Service) tableSize(t *catalog.Table) (items, size int64) {
	if at, err := s.env.Clusters().Locate(t); err == nil {
		return at.Node.TableSize(at.Table)
	}
	return 0, 0
}

// otherReplicas returns the other regions of a global or strong table.
func (s *Service) otherReplicas(t *catalog.Table) []string {
	if t.Strong == nil {
		return t.Global.Others(s.env.Region)
	}
	return slices.DeleteFunc(slices.Clone(t.Strong.Regions), func(region string) bool { return region == s.env.Region })
}

func (s *Service) finishBackup(ctx context.Context, j *job.Job, tasks []job.Task) error {
	b, err := s.backups.get(ctx, strings.TrimPrefix(j.ID, jobID(backupJob, "")))
	if errors.Is(err, ErrNotFound) {
		return job.Permanent(err)
	} else if err != nil || b.Status != Creating {
		return err
	}
	override, err := s.location.pendingOverride(ctx)
	if err != nil {
		return err
	}
	sc, p, err := s.scanner.finishScan(ctx, j, tasks)
	if err != nil {
		return err
	}
	partitions, err := lineage(p.sets())
	if err != nil {
		return job.Permanent(err)
	}
	start := sc.Snapshot.Start
	err = s.archive.WriteManifest(ctx, &archive.Manifest{
		Dir: b.Dir, Epoch: uint64(sc.Snapshot.End), Earliest: start, Resolved: p.Resolved,
		Backup:    &archive.Backup{ID: b.ID, Name: b.Name, Type: string(b.Type), Time: start, Unconfirmed: override},
		Schemas:   []archive.Schema{{Since: start, Table: b.Table, Policy: b.Policy, StreamPolicy: b.StreamPolicy, Replicas: b.Replicas}},
		Snapshots: []archive.Snapshot{sc.Snapshot}, Partitions: partitions,
	})
	if err != nil {
		return err
	}
	return s.backups.update(ctx, b.ID, func(b *backupRecord) error {
		if b.Status == Creating {
			b.Status = Available
		}
		return nil
	})
}

func (s *Service) cleanUpBackup(ctx context.Context, j *job.Job) error {
	spec, err := decode[scanSpec](j.Spec)
	if err != nil {
		return job.Permanent(err)
	}
	return s.registry.endBackup(ctx, spec.Snapshot.ID, spec.Dir)
}

// maxIDBytes keeps an arbitrary ARN from becoming an invalid key.
const maxIDBytes = 64

// record returns a backup's record in this region, even if the backup is gone.
func (s *Service) record(ctx context.Context, ref Ref) (*backupRecord, error) {
	if ref.Region != s.env.Region || ref.ID == "" || len(ref.ID) > maxIDBytes {
		return nil, ErrNotFound
	}
	b, err := s.backups.get(ctx, ref.ID)
	if err == nil && b.Table.Name != ref.Table {
		return nil, ErrNotFound
	}
	return b, err
}

// Describe returns a backup of this region.
func (s *Service) Describe(ctx context.Context, ref Ref) (*Backup, error) {
	b, err := s.record(ctx, ref)
	if err != nil {
		return nil, err
	}
	if b.gone(s.now()) && !b.Failed {
		return nil, ErrNotFound
	}
	return &b.Backup, nil
}

// Delete deletes a backup; its objects follow in the background. With ErrSystemBackup and ErrPlanned it
// also returns the backup.
func (s *Service) Delete(ctx context.Context, ref Ref) (*Backup, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	found, err := s.Describe(ctx, ref)
	if err != nil {
		return nil, err
	}
	if found.Type == System {
		return found, ErrSystemBackup
	}
	// Deleting a damaged one ends its alert. A member account may not, since lost objects can be put back.
	if found.Type == Planned && (found.Damage == "" || found.Table.Member() != "") && !found.gone(s.now()) {
		return found, ErrPlanned
	}
	err = s.backups.update(ctx, ref.ID, func(b *backupRecord) error {
		if err := s.checkIdle(ctx, b); err != nil {
			return err
		}
		b.Status = Deleted
		return s.registry.scheduleReview(ctx, b, s.now().Add(settleTime))
	})
	if err != nil {
		return nil, err
	}
	found.Status = Deleted
	return found, nil
}

// Expire sets the time, which may have passed, at which a complete backup is deleted. Its objects stay while a
// restore reads them.
func (s *Service) Expire(ctx context.Context, id string, at time.Time) error {
	err := s.backups.update(ctx, id, func(b *backupRecord) error {
		if b.Status != Available || !b.Expires.IsZero() {
			return nil
		}
		b.Expires = at
		// As after Delete, a restore that has just found the backup has time to pin it.
		return s.registry.scheduleReview(ctx, b, slices.MaxFunc([]time.Time{at, s.now().Add(settleTime)}, time.Time.Compare))
	})
	return ignore(err, ErrNotFound)
}

// checkIdle returns nil if a backup is available and no restore reads it.
func (s *Service) checkIdle(ctx context.Context, b *backupRecord) error {
	switch {
	case b.gone(s.now()):
		return ErrNotFound
	case b.Status == Creating:
		return ErrCreating
	case b.Restore == nil:
		return nil
	}
	// A finishing restore reads no more, and its table may already be ACTIVE.
	state, err := s.pins.jobState(ctx, b.Restore)
	if state == job.Planning || state == job.Running {
		return ErrInUse
	}
	return err
}

// List returns this region's backups in order of creation, and whether more follow.
func (s *Service) List(ctx context.Context, f Filter) (page []*Backup, more bool, err error) {
	now := s.now()
	for rec, err := range s.env.System.All(ctx, s.backups.space, systable.Range{After: f.After[:min(len(f.After), maxIDBytes)]}) {
		if err != nil {
			return nil, false, err
		}
		stored, err := decode[backupRecord](rec.Value)
		if err != nil {
			return nil, false, err
		}
		b := &stored.Backup
		b.Verified = !stored.Check.Verified.IsZero()
		if b.gone(now) || !f.matches(b) {
			continue
		}
		if f.Limit > 0 && len(page) == f.Limit {
			return page, true, nil
		}
		page = append(page, b)
	}
	return page, false, nil
}

func (f *Filter) matches(b *Backup) bool {
	return (f.Table == "" || f.Table == b.Table.Name) && (f.Selects == nil || f.Selects(b.Table.Name)) && (f.Type == "" || f.Type == b.Type) &&
		!b.Created.Before(f.From) && (f.To.IsZero() || b.Created.Before(f.To))
}
