package iam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/storage"
)

const routeTimeout = 2 * time.Minute

// description is the response of the routes that show, enable and disable the store. It has no secrets.
type description struct {
	Enabled bool   `json:"enabled"`
	Store   string `json:"store,omitempty"`
	// Counts are those of stored entities, by the word for their kind.
	Counts map[string]int `json:"counts,omitempty"`
	// Managers are the users and roles in the credentials file whose policies may allow changes.
	Managers  []string      `json:"managers"`
	Regions   []regionState `json:"regions,omitempty"`
	Conflicts []string      `json:"conflicts,omitempty"`
}

// regionState is the outcome of an exchange with a linked region.
type regionState struct {
	Region string `json:"region"`
	// State is "current", "not shared" or "failed".
	State string `json:"state"`
	Error string `json:"error,omitempty"`
}

func (s *Service) routes() []opsguard.Route {
	serve := func(pattern, action string, f opsguard.Func) opsguard.Route {
		return opsguard.Route{
			Pattern: pattern, Class: opsguard.Operator, Action: action, Sets: []string{"keep", "name"}, Resource: s.env.ClusterResource,
			Handler: opsguard.JSON(routeTimeout, http.StatusBadRequest, func(ctx context.Context, r *http.Request) (any, error) {
				refresh, cancel := context.WithTimeout(ctx, 2*startTimeout)
				defer cancel()
				if err := s.env.Node().Catalog().Refresh(refresh); err != nil {
					return nil, fmt.Errorf("node %s cannot reach a quorum of its region; see roundtable status (%w)", s.env.Node().ID(), err)
				}
				return f(ctx, r)
			}),
		}
	}
	return []opsguard.Route{
		serve("GET /iam", "DescribeIdentityStore", func(ctx context.Context, _ *http.Request) (any, error) { return s.describe(ctx) }),
		serve("POST /iam/enable", "UpdateIdentityStore", s.enable),
		serve("POST /iam/disable", "UpdateIdentityStore", s.disable),
		serve("POST /iam/resolve", "UpdateIdentityStore", s.resolve),
		serve("GET /iam/import", "ImportIdentities", s.importFile),
		serve("POST /iam/import", "ImportIdentities", s.importFile),
	}
}

func (s *Service) describe(ctx context.Context) (*description, error) {
	out := &description{Managers: append([]string{}, s.Verifier.IdentityManagers()...)}
	record := s.record()
	if record == nil {
		return out, nil
	}
	out.Regions = s.exchangeWithAll(ctx)
	d, err := s.store.read(ctx)
	if err != nil {
		return nil, err
	}
	out.Enabled, out.Store = !record.Disabled && !d.Disabled(s.env.Region), record.Name
	out.Counts, out.Conflicts = countByKind(d), d.Conflicts(s.Verifier.File())
	return out, nil
}

func (s *Service) exchangeWithAll(ctx context.Context) []regionState {
	return loop.Map(s.env.LinkedRegions(), func(region string) regionState {
		ctx, cancel := context.WithTimeout(ctx, 2*startTimeout)
		defer cancel()
		switch err := s.exchange(ctx, region); {
		case errors.Is(err, errNotShared):
			return regionState{Region: region, State: "not shared"}
		case err != nil:
			return regionState{Region: region, State: "failed", Error: err.Error()}
		}
		return regionState{Region: region, State: "current"}
	})
}

func countByKind(d *identity.Directory) map[string]int {
	counts := map[string]int{}
	for e := range d.All() {
		if !e.Deleted() && e.Kind() != identity.Settings && e.Kind() != identity.Member {
			counts[e.Kind().String()]++
		}
	}
	if n := len(d.Members()); n > 0 {
		counts["member account"] = n
	}
	return counts
}

func (s *Service) enable(ctx context.Context, r *http.Request) (any, error) {
	var old *catalog.IdentityStore
	err := s.env.Node().Catalog().Update(ctx, func(t *catalog.Txn) error {
		old = cmp.Or(t.State().IdentityStore, &catalog.IdentityStore{})
		name := cmp.Or(r.URL.Query().Get("store"), old.Name, catalog.NewIdentityStoreName())
		if old.Name != "" && name != old.Name && r.URL.Query().Get("rename") != "true" {
			return storage.Validationf("the region's store has another name. With --rename, it stops sharing users with the regions that have that name, " +
				"and merges its users with those of the regions that have the new one")
		}
		next := catalog.IdentityStore{Name: name}
		if name == old.Name && r.URL.Query().Get("accept-unshared") != "true" {
			next.SharedWith = old.SharedWith
		}
		return t.PutIdentityStore(next)
	})
	if err != nil {
		return nil, err
	}
	if old.Name != s.record().Name { // the regions that now share the store may have this one as disabled
		s.exchangeWithAll(ctx)
	}
	if err := s.storeEnabled(ctx, old.Disabled); err != nil {
		return nil, err
	}
	return s.describe(ctx)
}

// resolve gives the users and roles that a merge has locked out their access back.
func (s *Service) resolve(ctx context.Context, r *http.Request) (any, error) {
	names, all := r.URL.Query()["name"], r.URL.Query().Get("all") == "true"
	if all == (len(names) > 0) {
		return nil, storage.Validationf("name the users and roles, as user/NAME or role/NAME, or pass --all")
	}
	var resolved []string
	err := s.store.update(ctx, func(d *identity.Directory) (changes []*identity.Entity, _ error) {
		resolved = []string{}
		for wrapped := range d.All() {
			member, e := wrapped.Unwrap()
			name := d.In(member).QualifiedName(e)
			if e.Conflicted() && (all || slices.Contains(names, name)) {
				changes, resolved = append(changes, wrapped.Edit(s.env.Node().Now(), (*identity.Draft).Resolve)), append(resolved, name)
			}
		}
		for _, name := range names {
			if !slices.Contains(resolved, name) {
				return nil, storage.Validationf("nothing was changed, because %q is not a user/NAME or role/NAME that roundtable iam lists as changed concurrently", name)
			}
		}
		return changes, nil
	})
	slices.Sort(resolved)
	return map[string][]string{"resolved": resolved}, err
}

// importFile stores the users and roles of this node's credentials file. A GET only says what that would do.
func (s *Service) importFile(ctx context.Context, r *http.Request) (any, error) {
	dryRun, keep := r.Method != http.MethodPost, r.URL.Query()["keep"]
	if _, enabled := s.current(); !enabled && !dryRun {
		return nil, storage.Validationf("the IAM API is turned off: run roundtable iam enable --import")
	}
	// An outdated file may have a key that has been removed from the others.
	if err := s.FilesAgree(ctx); err != nil {
		return nil, storage.Validationf("nothing was imported: %v", err)
	}
	if s.record() != nil { // another region may have deleted some of the file's users
		for _, r := range s.exchangeWithAll(ctx) {
			if r.Error != "" {
				return nil, storage.Validationf("nothing was imported, because the users of region %s are not known: %s", r.Region, r.Error)
			}
		}
	}
	var result identity.Imported
	err := s.Update(ctx, func(d *identity.Directory) (changes []*identity.Entity, err error) {
		if changes, result, err = s.Verifier.File().Import(d, s.env.Region, keep, s.env.Node().Now()); err != nil {
			return nil, storage.Validationf("nothing was imported: %v", err)
		}
		if version, reason := identity.RequiredVersion(changes...); version > 0 {
			feature := "Importing a policy " + reason
			if err := cmp.Or(s.env.Node().Catalog().State().RequireUpgrade(version, feature), s.RequireSharedVersion(d, version, feature)); err != nil {
				return nil, err
			}
		}
		if dryRun {
			return nil, nil
		}
		return changes, nil
	})
	if err != nil && storage.KindOf(err) != storage.Validation {
		err = fmt.Errorf("the import may be incomplete, so run it again: %w", err)
	}
	return result, err
}
