package zeroetl

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// MaxIntegrations limits a region's integrations.
	MaxIntegrations = 100
	// DefaultSchema is the schema of a target table unless the request names one.
	DefaultSchema = "public"

	// requestTimeout bounds the warehouse's part in Create and Delete.
	requestTimeout = 20 * time.Second
)

// Service runs a region's integrations. Its methods work on every node that has the warehouse.
type Service struct {
	env        service.Env
	backups    *archiver.Service
	warehouses map[string]Warehouse
	// endpoints are the warehouses that have a URL.
	endpoints   map[string]*sqldb.Endpoint
	loadRetries loadRetries
	// rounds has slots for each warehouse, so that a slow one does not delay the others.
	rounds map[string]roundSlots
	// wake makes Run look for new integrations.
	wake chan struct{}
	// observed are the integrations whose metrics this node exports.
	observed atomic.Pointer[[]*Integration]
}

// New checks the configuration and registers the load job. Call it before env.Jobs runs.
func New(env service.Env, backups *archiver.Service, c Config) (*Service, error) {
	endpoints, err := c.endpoints()
	if err != nil {
		return nil, err
	}
	s := &Service{env: env, backups: backups, warehouses: c.warehouses(endpoints), endpoints: endpoints, rounds: map[string]roundSlots{}, wake: make(chan struct{}, 1)}
	for name := range s.warehouses {
		s.rounds[name] = newRoundSlots()
	}
	s.observed.Store(new([]*Integration))
	env.Jobs.Register(job.Kind{Name: loadJob, Plan: s.planLoad, Step: s.stepLoad, Finish: finishLoad, Cleanup: s.cleanUpLoad, Destination: warehouseOf})
	return s, nil
}

// Request describes an integration to create.
type Request struct {
	Name, Table, Warehouse string
	// TargetSchema defaults to DefaultSchema, and TargetTable to a name derived from Table.
	TargetSchema, TargetTable string
	// ReuseTarget allows a target table that a deleted integration has left. The load replaces its rows.
	ReuseTarget bool
	// RefreshInterval defaults to RedshiftRefreshInterval for Redshift, and otherwise to 0, which applies
	// changes continuously.
	RefreshInterval *time.Duration
}

// claim reserves the request's target.
func (r Request) claim(ctx context.Context, t Target) error {
	if r.ReuseTarget {
		return t.Reclaim(ctx)
	}
	return t.Claim(ctx)
}

// Create reserves the target and starts an integration. authorize may refuse the source table.
func (s *Service) Create(ctx context.Context, r Request, authorize func(*catalog.Table) error) (*Description, error) {
	i, err := s.prepare(ctx, r, authorize)
	if err != nil {
		return nil, err
	}
	// The record comes first, so that a crash cannot leave a reservation that nobody owns. Its
	// lease keeps runners away meanwhile.
	i.LeaseExpires = s.now().Add(requestTimeout + lease)
	_, err = s.env.System.CompareAndPut(ctx, space, systable.Record{Key: i.Name, Value: encode(i)})
	if errors.Is(err, systable.ErrConflict) {
		return nil, storage.Validationf("integration %q already exists", i.Name)
	} else if err != nil {
		return nil, err
	}
	// The outcome must not depend on the caller's timeout.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*requestTimeout)
	defer cancel()
	err = s.withTarget(ctx, i, requestTimeout, func(ctx context.Context, t Target) error {
		if bucket := s.bucket(i); bucket != nil {
			if err := bucket.Check(ctx, i.Target); err != nil {
				return err
			}
		}
		return r.claim(ctx, t)
	})
	if err != nil {
		// A commit may have succeeded without a reply.
		_ = s.withTarget(ctx, i, requestTimeout/4, func(ctx context.Context, t Target) error { return t.Release(ctx, false) })
		return nil, errors.Join(err, s.remove(ctx, i))
	}
	// If this fails, a runner starts when the lease expires.
	_, _ = s.update(ctx, i, func(i *Integration) error {
		i.Node = s.env.Node().ID()
		return nil
	})
	loop.Signal(s.wake)
	return new(i.describe(s.now())), nil
}

func (s *Service) prepare(ctx context.Context, r Request, authorize func(*catalog.Table) error) (*Integration, error) {
	if !namePattern.MatchString(r.Name) {
		return nil, storage.Validationf("an integration's name must have 1 to 255 letters, digits, underscores, dots and hyphens, and start with a letter or digit")
	}
	if s.warehouses[r.Warehouse] == nil {
		return nil, s.notConfigured(r.Warehouse)
	}
	state, err := s.catalog(ctx)
	if err != nil {
		return nil, err
	}
	t := state.Tables[r.Table]
	if t == nil || t.Status == catalog.Deleting {
		return nil, storage.Errorf(storage.ResourceNotFound, "table %q does not exist", r.Table)
	}
	if err := cmp.Or(authorize(t), s.checkArchived(t)); err != nil {
		return nil, err
	}
	target, err := sqldb.NewTable(newID(), cmp.Or(r.TargetSchema, DefaultSchema), r.TargetTable, &t.Table)
	if err != nil {
		return nil, storage.Validationf("%v", err)
	}
	interval, err := s.initialInterval(r)
	if err != nil {
		return nil, err
	}
	if all, err := s.list(ctx); err != nil {
		return nil, err
	} else if len(all) >= MaxIntegrations {
		return nil, storage.Validationf("the region has reached the limit of %d integrations", MaxIntegrations)
	}
	return &Integration{
		Name: r.Name, Table: t.Name, TableID: t.ID, Warehouse: r.Warehouse, Target: target, Created: s.now().UTC(),
		RefreshSeconds: int64(interval / time.Second), Status: Status{State: Loading, Archive: s.archiveOf(t)},
	}, nil
}

func (s *Service) archiveOf(t *catalog.Table) archive.Dir {
	return archive.Dir{Region: s.env.Region, RegionID: t.PITR.RegionID, TableID: t.ID, Name: t.PITR.ID}
}

func (s *Service) checkArchived(t *catalog.Table) error {
	switch {
	case s.backups.Archive() == nil:
		return storage.Validationf("an integration needs point-in-time recovery, which is unavailable: %v", objstore.ErrNotConfigured)
	case t.PITR == nil:
		return storage.Validationf("an integration needs point-in-time recovery, which is disabled for table %s. Enable it with: "+
			"aws dynamodb update-continuous-backups --table-name %s --point-in-time-recovery-specification PointInTimeRecoveryEnabled=true", t.Name, t.ShortName())
	}
	return nil
}

// Describe returns an integration. Its status may be a few seconds old.
func (s *Service) Describe(ctx context.Context, name string) (*Description, error) {
	i, err := s.get(ctx, name)
	if err != nil {
		return nil, err
	}
	return new(i.describe(s.now())), nil
}

// List describes the region's integrations in order of name.
func (s *Service) List(ctx context.Context) ([]Description, error) {
	all, err := s.list(ctx)
	described := []Description{}
	for _, i := range all {
		described = append(described, i.describe(s.now()))
	}
	return described, err
}

// DeleteOptions say what Delete does in the warehouse. By default it keeps the target table.
type DeleteOptions struct {
	// DropTable drops the target table and its view.
	DropTable bool
	// Force deletes the integration even if the warehouse cannot be cleaned up.
	Force bool
}

// Delete ends an integration. If the warehouse fails, it stays DELETING until Delete is repeated.
func (s *Service) Delete(ctx context.Context, name string, o DeleteOptions) error {
	i, err := s.get(ctx, name)
	if err != nil {
		return err
	}
	if i.State == Disabled && !o.DropTable {
		return s.remove(ctx, i) // the region that it was restored from may still use the target
	}
	if s.warehouses[i.Warehouse] == nil && !o.Force {
		return fmt.Errorf("%w; use another node, or --force to leave the warehouse as it is", s.notConfigured(i.Warehouse))
	}
	if i, err = s.update(ctx, i, func(i *Integration) error {
		i.State = Deleting
		return nil
	}); err != nil {
		return err
	}
	if i.Job != "" {
		_ = s.env.Jobs.Cancel(ctx, i.Job) // otherwise it fails at its next step
	}
	err = s.withTarget(ctx, i, requestTimeout, func(ctx context.Context, t Target) error { return t.Release(ctx, o.DropTable) })
	if bucket := s.bucket(i); bucket != nil {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		err = errors.Join(err, bucket.Sweep(ctx, i.Target, 0))
	}
	if err != nil && !o.Force {
		return fmt.Errorf("the integration is stopped, but its cleanup failed: %w; delete it again, or use --force to leave the warehouse as it is", err)
	} else if err != nil {
		s.env.Logger.Warn("deleting an integration without cleaning up its warehouse", "integration", name, "error", err)
	}
	return s.remove(ctx, i)
}

func (s *Service) notConfigured(name string) error {
	known := cmp.Or(strings.Join(slices.Sorted(maps.Keys(s.warehouses)), ", "), "none")
	if !namePattern.MatchString(name) { // it may be a URL with a password
		return storage.Validationf("a warehouse is selected by the name that --warehouse gives it on the nodes (configured: %s)", known)
	}
	return storage.Validationf("warehouse %s is not configured on node %s: set --warehouse NAME=URL (configured: %s)", name, s.env.Node().ID(), known)
}

func (s *Service) connect(ctx context.Context, i *Integration) (Target, error) {
	w := s.warehouses[i.Warehouse]
	if w == nil {
		return nil, s.notConfigured(i.Warehouse)
	}
	t, err := w(ctx, i.Target)
	if err != nil {
		return nil, fmt.Errorf("warehouse %s: %w", i.Warehouse, err)
	}
	return t, nil
}

// withTarget runs f on a new connection.
func (s *Service) withTarget(ctx context.Context, i *Integration, timeout time.Duration, f func(context.Context, Target) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	t, err := s.connect(ctx, i)
	if err != nil {
		return err
	}
	defer t.Close()
	return f(ctx, t)
}

// catalog returns the latest catalog, so that a setting made through another node holds at once.
func (s *Service) catalog(ctx context.Context) (*catalog.State, error) {
	c := s.env.Node().Catalog()
	err := c.Refresh(ctx)
	return c.State(), err
}

func (s *Service) now() time.Time { return s.env.Node().Now() }

// newID returns 80 random bits in a form that suits an SQL identifier.
func newID() string { return "i" + strings.ToLower(rand.Text()[:16]) }
