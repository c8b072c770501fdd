// Package plans carries out an operator's backup plans. A plan selects tables by account and by tag, keeps their
// point-in-time recovery (PITR) on, backs them up at an interval, and expires those backups.
//
// A plan's backups have the type AWS_BACKUP and the plan's name. They are its only record of what it has done.
// See docs/operate/backup-plans.md.
package plans

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// One record of the system table has all plans, in order of name.
const space, key = "backup-plans", "all"

// These stand for accounts in Plan.Accounts.
const (
	Management  = "management"
	AllAccounts = "all"
)

const (
	// The first four keep the record within the size of an item.
	maxPlans, maxAccounts, maxTags, maxTagBytes = 32, 200, 5, 400
	// maxKept limits the backups of one plan and table.
	maxKept = 1000

	minInterval, maxRetention = 5 * time.Minute, 3650 * 24 * time.Hour
)

// Plan is a backup plan. Its JSON is a stored format.
type Plan struct {
	Name string `json:"name"`
	// A table must be in one of Accounts, unless that is empty, and have all Tags.
	Accounts []string          `json:"accounts,omitempty"`
	Tags     map[string]string `json:"tags,omitempty"`
	// The interval is between two backups of a table. The retention counts from a backup's creation.
	IntervalSeconds  int64 `json:"intervalSeconds"`
	RetentionSeconds int64 `json:"retentionSeconds"`
	// RecoveryDays is the shortest PITR period that a table may have.
	RecoveryDays int `json:"recoveryDays"`
	// PutMillis is when the plan was last put or restored.
	PutMillis int64 `json:"putMillis,omitempty"`
	// Deleted marks a plan that stays until each of its backups has an expiry time.
	Deleted bool `json:"deleted,omitempty"`
}

// Interval is the time between two backups of a table.
func (p *Plan) Interval() time.Duration { return time.Duration(p.IntervalSeconds) * time.Second }

// Retention is how long a backup is kept.
func (p *Plan) Retention() time.Duration { return time.Duration(p.RetentionSeconds) * time.Second }

func (p *Plan) validate() error {
	switch {
	case !validate.IsName(p.Name) || len(p.Name) < validate.MinName || len(p.Name) > validate.MaxName:
		return storage.Validationf("a plan's name has 3 to 255 letters, digits, dots, hyphens and underscores")
	case len(p.Accounts)+len(p.Tags) == 0:
		return storage.Validationf("a plan needs an account or a tag; --account %s selects every table", AllAccounts)
	case len(p.Accounts) > maxAccounts || len(p.Tags) > maxTags:
		return storage.Validationf("a plan has at most %d accounts and %d tags", maxAccounts, maxTags)
	case p.IntervalSeconds < int64(minInterval/time.Second):
		return storage.Validationf("the interval must be at least 5 minutes")
	case p.RetentionSeconds < p.IntervalSeconds || p.RetentionSeconds > int64(maxRetention/time.Second):
		return storage.Validationf("the retention must be between the interval and 3650 days")
	case p.RetentionSeconds/p.IntervalSeconds > maxKept:
		return storage.Validationf("the plan would keep over %d backups of each table: lengthen the interval, or shorten the retention", maxKept)
	case p.RecoveryDays < 1 || p.RecoveryDays > archiver.MaxRecoveryDays:
		return storage.Validationf("the recovery period must be between 1 and %d days", archiver.MaxRecoveryDays)
	}
	for _, a := range p.Accounts {
		if a != Management && a != AllAccounts && !policy.IsAccountID(a) {
			return storage.Validationf("%.64q is not an account's ID", a)
		}
	}
	for name, value := range p.Tags {
		if text, _ := json.Marshal(name + value); name == "" || len(text) > maxTagBytes {
			return storage.Validationf("a tag needs a key, and has at most %d bytes", maxTagBytes)
		}
	}
	return nil
}

// selects reports whether the plan applies to a table that can be backed up now.
func (p *Plan) selects(t *catalog.Table, region string) bool {
	return (t.Status == catalog.Active || t.Status == catalog.Updating) && p.appliesTo(t, region)
}

// appliesTo also holds for a replica that is CREATING again while it is refilled. A witness has no items.
func (p *Plan) appliesTo(t *catalog.Table, region string) bool {
	witness := t.Strong != nil && !slices.Contains(t.Strong.Regions, region)
	if p.Deleted || t.Status == catalog.Deleting || witness || restore.IsDrill(t) {
		return false
	}
	for name, want := range p.Tags {
		if got, ok := t.Tags[name]; !ok || got != want {
			return false
		}
	}
	member := t.Member()
	return len(p.Accounts) == 0 || slices.ContainsFunc(p.Accounts, func(a string) bool {
		return a == AllAccounts || a == member || a == Management && member == ""
	})
}

// Service keeps a region's plans. Its methods work on every node.
type Service struct {
	env     *service.Env
	backups *archiver.Service
	// clock and create are replaced by tests.
	clock  func() time.Time
	create func(ctx context.Context, table, plan string) (*archiver.Backup, error)
	// used is set once this node has seen that the region has, or has had, a plan.
	used atomic.Bool
	// report is nil unless this node leads the catalog.
	report atomic.Pointer[report]
}

// New returns a Service. Its Run, Routes and Problems belong in a service.Service.
func New(env *service.Env, backups *archiver.Service) *Service {
	return &Service{env: env, backups: backups, clock: func() time.Time { return env.Node().Now() }, create: backups.CreatePlanned}
}

func decode(data []byte) (all []Plan, _ error) {
	if len(data) == 0 {
		return nil, nil
	}
	if err := json.Unmarshal(data, &all); err != nil {
		return nil, fmt.Errorf("decode the backup plans: %w", err)
	}
	return all, nil
}

// load includes the deleted plans. It returns nil only if the region has never had a plan.
func (s *Service) load(ctx context.Context) ([]Plan, error) {
	if s.env.Node().Catalog().State().Region.Level < command.VersionAccounts || !s.env.System.Exists() {
		return nil, nil
	}
	r, err := s.env.System.Get(ctx, space, key)
	if err != nil && !errors.Is(err, systable.ErrNotFound) {
		return nil, err
	}
	if len(r.Value) > 0 {
		s.used.Store(true)
	}
	return decode(r.Value)
}

// list returns the plans that are not deleted.
func (s *Service) list(ctx context.Context) ([]Plan, error) {
	all, err := s.load(ctx)
	return slices.DeleteFunc(all, func(p Plan) bool { return p.Deleted }), err
}

// update changes the plans atomically.
func (s *Service) update(ctx context.Context, change func([]Plan) ([]Plan, error)) error {
	if s.backups.Archive() == nil {
		return storage.Validationf("Backup plans are unavailable: %v", objstore.ErrNotConfigured)
	}
	if err := s.env.Node().Catalog().State().RequireVersion(command.VersionAccounts, "A backup plan"); err != nil {
		return err
	}
	_, err := s.env.System.Update(ctx, space, key, func(r *systable.Record) error {
		all, err := decode(r.Value)
		if err != nil {
			return err
		}
		if all, err = change(all); err != nil {
			return err
		}
		if len(all) > maxPlans {
			return storage.Validationf("a region has at most %d backup plans", maxPlans)
		}
		slices.SortFunc(all, func(a, b Plan) int { return strings.Compare(a.Name, b.Name) })
		r.Value, err = json.Marshal(all)
		return err
	})
	return err
}

func named(name string) func(Plan) bool { return func(p Plan) bool { return p.Name == name } }

// CheckPITR refuses a change of a table's PITR period that a plan forbids. 0 days disable PITR.
func (s *Service) CheckPITR(ctx context.Context, t *catalog.Table, days int) error {
	if t.PITR == nil || t.Status == catalog.Deleting || days >= t.PITR.Days {
		return nil // no history is lost, and the next round does the rest
	}
	all, err := s.load(ctx)
	for _, p := range all {
		if days < p.RecoveryDays && p.appliesTo(t, s.env.Region) {
			return storage.Validationf("Backup plan %s requires point-in-time recovery of at least %d days for table %s. Only an operator can change the plan",
				p.Name, p.RecoveryDays, t.ShortName())
		}
	}
	return err
}

// Save returns the plans for the region's list of resources, or nil if there are none.
func (s *Service) Save(ctx context.Context) ([]byte, error) {
	all, err := s.list(ctx)
	if len(all) == 0 {
		return nil, err
	}
	return json.Marshal(all)
}

// Restore adds the plans that Save returned in a lost region, and returns their names. It leaves out those
// whose name is taken.
func (s *Service) Restore(ctx context.Context, saved []byte) (added []string, _ error) {
	lost, err := decode(saved)
	if err != nil {
		return nil, err
	}
	err = s.update(ctx, func(all []Plan) ([]Plan, error) {
		added = nil
		for _, p := range lost {
			if err := p.validate(); err != nil {
				return nil, err
			}
			if !slices.ContainsFunc(all, named(p.Name)) {
				p.PutMillis = s.clock().UnixMilli()
				all, added = append(all, p), append(added, p.Name)
			}
		}
		return all, nil
	})
	return added, err
}
