package backup

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"regexp"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// drillSpace has a record for each drill, by the name of its temporary table.
	drillSpace         = "drills"
	drillStepTimeout   = 3 * time.Minute
	drillSweepInterval = 30 * time.Second
)

var drillIDPattern = regexp.MustCompile(`^[a-z0-9]{8,32}$`)

type drillRecord struct {
	Table   string    `json:"table"`
	TableID string    `json:"tableId"`
	Time    time.Time `json:"time"`
	Job     string    `json:"job,omitempty"`
}

type drillServer struct {
	env      *service.Env
	backups  *archiver.Service
	restores *restore.Service
}

// DrillFeature serves `roundtable backup drill`. It restores a temporary table, lists digests of its items and
// of the live table's at the same time, and deletes the temporary tables that no client uses any more. The
// client compares the digests. See docs/design/archive.md.
func DrillFeature(env *service.Env) (service.Service, error) {
	s := &drillServer{env, service.Use[*archiver.Service](env), service.Use[*restore.Service](env)}
	return service.Service{Run: s.sweep, Routes: []opsguard.Route{{
		Pattern: "POST /drills/{table}/{id}/{step}", Class: opsguard.Operator, Action: "DrillRestore",
		Resource: func(r *http.Request) string { return arn.Table(env.Region, env.Account, r.PathValue("table")) },
		Handler: opsguard.JSON(drillStepTimeout, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
			reply, err := s.serve(ctx, r)
			if _, outside := errors.AsType[*archiver.TimeError](err); outside || archiver.Permanent(err) {
				err = opsguard.WithStatus(http.StatusBadRequest, err)
			}
			return reply, err
		}),
	}}}, nil
}

func (s *drillServer) catalog() *catalog.Catalog { return s.env.Node().Catalog() }

func (s *drillServer) serve(ctx context.Context, r *http.Request) (*restore.DrillReply, error) {
	var cursor restore.DrillCursor
	if err := json.NewDecoder(io.LimitReader(r.Body, 64<<10)).Decode(&cursor); err != nil || !drillIDPattern.MatchString(r.PathValue("id")) {
		return nil, storage.Validationf("a drill needs an ID of 8 to 32 lower-case letters and digits, and a JSON body")
	}
	if err := s.catalog().Refresh(ctx); err != nil {
		return nil, err
	}
	table, step := r.PathValue("table"), restore.DrillStep(r.PathValue("step"))
	d, err := s.load(ctx, restore.DrillPrefix+r.PathValue("id"))
	switch {
	case err != nil:
		return nil, err
	case d.active() && d.Table != table:
		return nil, storage.Validationf("the ID belongs to a drill of another table")
	case step == restore.DrillEnd:
		return d.end(ctx)
	}
	t, err := s.source(ctx, table)
	switch {
	case err != nil:
		return nil, err
	case step == restore.DrillBegin:
		return d.begin(ctx, t)
	case !d.active():
		return nil, storage.Validationf("the drill has ended: it made no request for %v", restore.DrillLease)
	case t.ID != d.TableID:
		return nil, storage.Validationf("table %s was deleted during the drill", table)
	case d.expires.Sub(s.env.Node().Now()) < restore.DrillLease-drillSweepInterval:
		if err := d.save(ctx); err != nil {
			return nil, err
		}
	}
	keys := archive.Range{}.After(cursor.After)
	switch step {
	case restore.DrillSource:
		return d.scan(ctx, table, keys)
	case restore.DrillUndo:
		return d.undo(ctx, t, keys)
	case restore.DrillRestore:
		return d.restore(ctx)
	case restore.DrillCopy:
		return d.scan(ctx, d.name, keys)
	}
	return nil, storage.Validationf("unknown step %q", step)
}

// source returns a table if it can be drilled and the caller may read all of it.
func (s *drillServer) source(ctx context.Context, name string) (*catalog.Table, error) {
	scan := access.FullScan(name, " (a drill reads all items of the table)")
	if member, _ := schema.SplitName(name); member != "" {
		// An operator needs no Allow in the table's policy. CheckCopy applies its Denies.
		scan.Resource, scan.ARN = "", arn.Table(s.env.Region, s.env.Account, name)
	}
	if err := access.Require(ctx, scan); err != nil {
		return nil, err
	}
	state := s.catalog().State()
	t := state.Tables[name]
	switch {
	case t == nil || t.Status == catalog.Deleting:
		return nil, storage.Errorf(storage.ResourceNotFound, "table %q does not exist", name)
	case t.PITR == nil || s.backups.Archive() == nil:
		return nil, storage.Validationf("a drill needs point-in-time recovery, which is not enabled for table %s. \"roundtable backup verify\" checks on-demand backups", name)
	}
	return t, access.CheckCopy(ctx, access.Source{Table: name, Policy: t.Policies[""].Text})
}

// load returns a drill, which is not active if it has no record.
func (s *drillServer) load(ctx context.Context, name string) (*drill, error) {
	stored, err := s.env.System.Get(ctx, drillSpace, name)
	d := &drill{drillServer: s, name: name, expires: stored.Expires}
	if errors.Is(err, systable.ErrNotFound) {
		return d, nil
	} else if err != nil {
		return nil, err
	}
	return d, json.Unmarshal(stored.Value, &d.drillRecord)
}

func (s *drillServer) temporaryTables() (names []string) {
	for name, t := range s.catalog().State().Tables {
		if restore.IsDrill(t) && t.Status != catalog.Deleting {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// sweep cleans up after clients that were killed.
func (s *drillServer) sweep(ctx context.Context) {
	leader.Loop{Leads: s.env.LeadsCatalog, Schedule: loop.Sleeps(ctx, drillSweepInterval)}.Run(ctx, func(ctx context.Context) {
		for _, name := range s.temporaryTables() {
			if err := s.endIfAbandoned(ctx, name); err != nil && ctx.Err() == nil {
				s.env.Logger.Warn("failed to clean up after a restore drill; will retry", "table", name, "error", err)
			}
		}
	})
}

func (s *drillServer) endIfAbandoned(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, drillSweepInterval)
	defer cancel()
	d, err := s.load(ctx, name)
	if err == nil && !d.active() {
		s.env.Logger.Info("deleting the temporary table of an abandoned restore drill", "table", name)
		_, err = d.end(ctx)
	}
	return err
}
