package regionrestore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	recordSpace     = "region-restore"
	recordRetention = 35 * 24 * time.Hour
)

// record tells a table that Start created from any other of its name. It is written first.
type record struct {
	Source Source `json:"source"`
	// HashSeed and Started identify the table until TableID is known. Only restores and replicas share a seed,
	// unless node.Config.HashSeed is set.
	Started  time.Time `json:"started"`
	HashSeed [16]byte  `json:"hashSeed"`
	TableID  string    `json:"tableId,omitempty"`
	Job      string    `json:"job,omitempty"`
	// RecoveryDays is the PITR period to set once the table is complete. Only a region below
	// command.VersionReplicaProtection needs it, because its nodes may drop the table's pending setting.
	RecoveryDays int   `json:"recoveryDays,omitempty"`
	Done         bool  `json:"done,omitempty"`
	Items        int64 `json:"items,omitempty"`
}

func (r *record) owns(t *catalog.Table) bool {
	switch {
	case r == nil || t == nil:
		return false
	case r.TableID != "":
		return t.ID == r.TableID
	}
	return !replicated(t) && t.HashSeed == r.HashSeed && time.UnixMilli(t.CreatedMillis).Sub(r.Started).Abs() < time.Minute
}

// Service implements Region. Its methods work on every node.
type Service struct {
	env        service.Env
	backups    *archiver.Service
	archive    *archive.Archive
	restores   *restore.Service
	kinds      []Kind
	identities identityHooks
	// backupPlans may be nil.
	backupPlans BackupPlans

	recordFailing atomic.Bool
}

var _ Region = (*Service)(nil)

// New returns a Service.
func New(env service.Env, backups *archiver.Service, restores *restore.Service) *Service {
	return &Service{env: env, backups: backups, archive: backups.Archive(), restores: restores}
}

// final turns the errors that a retry cannot fix into refusals.
func final(err error) error {
	if archive.Permanent(err) || objstore.Permanent(err) {
		return storage.Validationf("%v", err)
	}
	return err
}

// state returns the latest catalog.
func (s *Service) state(ctx context.Context) (*catalog.State, error) {
	if s.archive == nil {
		return nil, final(objstore.ErrNotConfigured)
	}
	c := s.env.Node().Catalog()
	err := c.Refresh(ctx)
	return c.State(), err
}

// load returns nil if there is no record.
func (s *Service) load(ctx context.Context, table string) (*record, error) {
	stored, err := s.env.System.Get(ctx, recordSpace, table)
	if errors.Is(err, systable.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	r := new(record)
	return r, json.Unmarshal(stored.Value, r)
}

func (s *Service) save(ctx context.Context, table string, r *record) error {
	value, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return s.env.System.Put(ctx, recordSpace, systable.Record{Key: table, Value: value, Expires: s.env.Node().Now().Add(recordRetention)})
}

// Plan implements Region.
func (s *Service) Plan(ctx context.Context, r Request) (*Plan, error) {
	state, err := s.state(ctx)
	if err = cmp.Or(r.validate(), err); err != nil {
		return nil, err
	}
	lost, all, err := s.source(ctx, state, r)
	if err != nil {
		return nil, final(err)
	}
	entries := all
	if r.Archive == "" {
		entries, _ = withoutUnconfirmed(all) // a table without another backup is reported as missing
	}
	list, warnings, unreadable := s.readResources(ctx, archive.Dir{Region: lost.Region, RegionID: lost.RegionID}, lastTime(entries))
	if unreadable != nil && !archive.Permanent(unreadable) {
		return nil, final(unreadable)
	}
	warnings = append(warnings, relist(list, entries)...)
	p, err := newPlan(lost, all, list, r)
	if err != nil {
		return nil, err
	}
	p.Target, p.Move, p.Warnings = s.env.Region, r.Move, append(p.Warnings, warnings...)
	manifests := map[archive.Dir]*archive.Manifest{}
	for _, e := range entries {
		manifests[e.Dir] = e.Manifest
	}
	for i := range p.Tables {
		if t := &p.Tables[i]; t.State == Pending {
			if err := s.check(ctx, state, t, manifests[t.Source.settingsDir()], list, r); err != nil {
				return nil, err
			}
		}
	}
	if list != nil {
		p.addListed(state, list, entries, r)
	} else if unreadable != nil {
		// The tables can be restored without the list.
		unknown := Resource{Kind: "all", State: Failed, Note: unreadable.Error()}
		if r.SkipResources {
			unknown.State = Skipped
		}
		p.Resources = append(p.Resources, unknown)
	}
	s.warnOfMissingAccounts(p)
	return p, nil
}

// addListed adds what only the lost region's list of tables and resources knows.
func (p *Plan) addListed(state *catalog.State, list *archive.Resources, entries []archive.Entry, r Request) {
	if r.Archive == "" {
		p.checkLostPITR(state, list, entries, r)
		p.addUnarchived(state, list, entries, r)
	}
	if p.Complete = r.Archive == "" && len(r.Tables) == 0; p.Complete {
		p.addLinks(state, list.Links)
		p.addIdentities(list, r)
		p.addBackupPlans(list, r)
	}
	p.addResources(list, r)
}

func (src Source) settingsDir() archive.Dir {
	dir := src.Dir
	dir.Name = src.Settings
	return dir
}

// check finds why a table must not or cannot be restored, so that a dry run shows it.
func (s *Service) check(ctx context.Context, state *catalog.State, t *Table, settings *archive.Manifest, list *archive.Resources, r Request) error {
	if existing := state.Tables[t.Name]; existing != nil && existing.Status != catalog.Deleting {
		ours, status, err := s.inspect(ctx, existing, t.Source)
		if r.Archive != "" && ours {
			var earlier *record
			earlier, err = s.load(ctx, t.Name)
			ours = earlier != nil && earlier.Source.Dir == t.Source.Dir
		}
		if r.Archive != "" && !ours {
			status = Status{State: Failed, Reason: "a table of this name exists and was not overwritten; choose another with --target-table"}
		}
		t.Time, t.Earlier = status.Time, status.Earlier
		if !ours {
			t.Status, t.From, t.Note = status, "", ""
		} else {
			t.noteTTL(settings, &existing.Table)
		}
		if t.State == Skipped && settings.RecoveryDays > 0 && existing.PITR == nil && existing.PendingPITRDays == 0 {
			t.Reason += "; enable PITR for it again"
		}
		if lost := definition(settings); t.State == Skipped && lost.Policy+lost.StreamPolicy != "" && len(existing.Policies) == 0 {
			t.Reason += "; attach its resource policy again"
		}
		return err
	}
	if advice := s.awaitReplicas(settings, list); advice != "" && !r.ReplicasLost && t.Name == definition(settings).Table.Name {
		t.Status = Status{State: Failed, Reason: "a global table: " + advice}
		t.From, t.Note = "", ""
		return nil
	}
	if replicas := definition(settings).Replicas; len(replicas) > 0 {
		t.Note = strings.TrimPrefix(t.Note+"; without its replicas in "+strings.Join(replicas, " and ")+", which a later link does not reconnect", "; ")
	}
	if restored, err := s.define(settings, t.Source); err != nil {
		t.State, t.Reason = Failed, err.Error()
	} else {
		t.noteTTL(settings, &restored)
	}
	return nil
}

func (s *Service) linkedRegions() []string {
	if s.env.LinkedRegions != nil {
		return s.env.LinkedRegions()
	}
	return s.env.Remotes
}

// awaitReplicas says how to get a lost replica back from other regions, or returns "" if none would recreate
// it here. A restored table would take its name, and diverge from the other replicas.
func (s *Service) awaitReplicas(settings *archive.Manifest, list *archive.Resources) string {
	if settings.Dir.Region != s.env.Region {
		return ""
	}
	var linked, unlinked []string
	for _, region := range definition(settings).Replicas {
		if slices.Contains(s.linkedRegions(), region) {
			linked = append(linked, region)
		} else if wasLinked(list, region) {
			unlinked = append(unlinked, region)
		}
	}
	const otherwise = "or pass --replicas-lost if no replica has survived"
	switch {
	case len(unlinked) > 0:
		return fmt.Sprintf("first link %s and wait until replication has recreated it, %s or this region does not replace the lost one",
			strings.Join(unlinked, " and "), otherwise)
	case len(linked) > 0:
		return fmt.Sprintf("wait until replication from %s has recreated it, %s", strings.Join(linked, " and "), otherwise)
	}
	return ""
}

// inspect reports whether an existing table is a restore of src's table. Otherwise the status says
// why nothing is restored.
func (s *Service) inspect(ctx context.Context, t *catalog.Table, src Source) (ours bool, status Status, err error) {
	r, err := s.load(ctx, t.Name)
	switch {
	case err != nil:
		return false, status, err
	case r.owns(t) && r.Source.Dir.TableID == src.Dir.TableID && r.Source.Dir.RegionID == src.Dir.RegionID:
		return true, Status{State: Restoring, Time: timeOf(r.Source.Time), Earlier: r.Done}, nil
	case replicated(t):
		return false, Status{State: Skipped, Reason: replicatedReason}, nil
	}
	return false, Status{State: Failed, Reason: "a table of this name exists and was not overwritten; to replace it, delete it first"}, nil
}

const replicatedReason = "a global table of this name exists, and gets its items from the other regions"

func replicated(t *catalog.Table) bool {
	return t != nil && (t.Strong != nil || t.Global.HasSeveralReplicas())
}

// Start implements Region.
func (s *Service) Start(ctx context.Context, src Source) (Status, error) {
	state, err := s.state(ctx)
	if err != nil {
		return Status{}, err
	}
	settings, err := s.archive.ReadManifest(ctx, src.settingsDir())
	if err != nil {
		return Status{}, final(err)
	}
	switch existing := state.Tables[src.tableName(settings)]; {
	case existing == nil:
		return s.create(ctx, src, settings)
	case existing.Status == catalog.Deleting:
		return Status{State: Pending, Reason: "waiting for a table of this name to be deleted"}, nil
	default:
		_, status, err := s.inspect(ctx, existing, src)
		return status, err
	}
}

func (s *Service) create(ctx context.Context, src Source, settings *archive.Manifest) (Status, error) {
	request, err := s.request(ctx, src, settings)
	if err != nil {
		return Status{}, final(err)
	}
	name := request.Table.Name
	if request.RecoveryDays = settings.RecoveryDays; request.RecoveryDays == 0 {
		// A backup may be the newest manifest of a table with PITR.
		if request.RecoveryDays, err = s.recoveryDays(ctx, src.Dir); err != nil {
			return Status{}, final(err)
		}
	}
	r := &record{Source: src, Started: s.env.Node().Now(), HashSeed: request.Point.Table.HashSeed}
	if s.env.Node().Catalog().State().Region.Level < command.VersionReplicaProtection {
		r.RecoveryDays = request.RecoveryDays
	}
	if err := s.save(ctx, name, r); err != nil {
		return Status{}, err
	}
	request.IgnoreQuotas = true // the account had this table, even if it was beyond a quota
	t, err := s.restores.Start(ctx, request)
	switch {
	case errors.Is(err, job.ErrTooMany), storage.KindOf(err) == storage.ResourceInUse:
		return Status{State: Pending, Reason: err.Error()}, nil
	case err != nil:
		return Status{}, final(err)
	}
	r.TableID, r.Job = t.ID, t.Loading.Job
	return Status{State: Restoring, Time: timeOf(src.Time)}, s.save(ctx, name, r)
}

// recoveryDays returns the PITR period of dir's table, or 0.
func (s *Service) recoveryDays(ctx context.Context, dir archive.Dir) (days int, err error) {
	dir.Name = ""
	dirs, err := s.archive.List(ctx, dir)
	if err != nil || len(dirs) == 0 {
		return 0, err
	}
	// The current PITR archive sorts last. A damaged one must not keep a backup from being restored.
	switch m, err := s.archive.ReadManifest(ctx, dirs[len(dirs)-1]); {
	case err == nil && m.Backup == nil:
		return m.RecoveryDays, nil
	case archive.Permanent(err):
		return 0, nil
	default:
		return 0, err
	}
}

func (s *Service) request(ctx context.Context, src Source, settings *archive.Manifest) (r restore.Request, err error) {
	m, err := s.archive.ReadManifest(ctx, src.Dir)
	if err != nil {
		return r, err
	}
	items, err := m.At(src.Time)
	if err != nil {
		return r, err
	}
	r.Point = archiver.Point{
		Region: m.Dir.Region, RegionID: m.Dir.RegionID, Archive: m.Dir.Name,
		Table: items.Table, Bytes: items.Snapshot.Bytes, Time: timeOf(src.Time),
	}
	r.SourceARN, r.BackupARN = sourceARN(m, items.Table.Name), BackupARN(m)
	r.Table, err = s.define(settings, src)
	return r, err
}

// Poll implements Region.
func (s *Service) Poll(ctx context.Context, table string) (Status, error) {
	state, err := s.state(ctx)
	if err != nil {
		return Status{}, err
	}
	t := state.Tables[table]
	r, err := s.load(ctx, table)
	if err != nil {
		return Status{}, err
	}
	if r == nil {
		return Status{}, storage.Validationf("no restore of table %q has started", table)
	}
	if r.owns(t) && r.Job == "" && t.Loading != nil {
		// Start was interrupted, or raced with another.
		r.TableID, r.Job, r.Source.Time = t.ID, t.Loading.Job, t.Loading.RestoreMillis
		if err := s.save(ctx, table, r); err != nil {
			return Status{}, err
		}
	}
	j, err := s.job(ctx, r.Job)
	if err != nil {
		return Status{}, err
	}
	status := Status{State: Restoring, Time: timeOf(r.Source.Time), Items: max(r.Items, j.Progress.Items), Fraction: j.Fraction(), Reason: j.Retrying, Earlier: r.Done}
	switch {
	case j.State == job.Canceled && !r.owns(t):
		return Status{State: Failed, Reason: fmt.Sprintf("job %s was canceled", j.ID)}, nil
	case !r.owns(t):
		return Status{State: Failed, Reason: cmp.Or(j.Error, "the table was deleted")}, nil
	case t.Status == catalog.Creating || t.Status == catalog.Deleting:
		return status, nil
	}
	status.State, status.Fraction, status.Reason = Restored, 1, ""
	return status, s.finish(ctx, t, r, status.Items)
}

// job returns an empty job in place of one that is unknown.
func (s *Service) job(ctx context.Context, id string) (*job.Job, error) {
	if id == "" {
		return new(job.Job), nil
	}
	j, err := s.env.Jobs.Get(ctx, id)
	if errors.Is(err, job.ErrNotFound) {
		return new(job.Job), nil
	}
	return j, err
}

// finish does not wait for the backup service to enable PITR, so that the caller learns of a failure. It does so only
// once, so that a later run does not undo an operator's change.
func (s *Service) finish(ctx context.Context, t *catalog.Table, r *record, items int64) error {
	if r.Done {
		return nil
	}
	if days := cmp.Or(t.PendingPITRDays, r.RecoveryDays); days > 0 && t.PITR == nil {
		if _, err := s.backups.EnablePITR(ctx, t.Name, days); err != nil {
			return fmt.Errorf("the items are restored, but enabling PITR failed: %w", err)
		}
	}
	r.TableID, r.Done, r.Items = t.ID, true, items
	return s.save(ctx, t.Name, r)
}
