// Package principals binds the users and roles in resource and trust policies to their IDs, and finds the
// policies that are weaker than intended because of another account's ID or a misspelled action.
//
// It binds new policies as they are saved, and others in the background. Until then, it refuses the changes of
// users that would get around one. See docs/design/identities.md.
package principals

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/iam"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// readTimeout bounds a request's wait for the catalog or the identity store.
const readTimeout = 5 * time.Second

// Service implements tables.Principals, and completes the identity store to an iam.Store. The zero value is ready
// once its Feature has been constructed.
type Service struct {
	*iam.Service
	env *service.Env
	// empty stands in for the store of a region that has none.
	empty *identity.Directory
	// filePolicyLister has the trust policies of the credentials file.
	policyLister, filePolicyLister policyLister
}

// Feature must follow that of package identities.
func (s *Service) Feature(env *service.Env) (service.Service, error) {
	s.Service, s.env = service.Use[*iam.Service](env), env
	s.empty = identity.NewDirectory(s.Verifier.Account())
	if s.Verifier.AcceptsAny() { // it matches principals by their ARNs, so policies and users can be created in any order
		return service.Service{}, nil
	}
	return service.Service{Run: s.run, Problems: s.problems}, nil
}

func (s *Service) state() *catalog.State { return s.env.Node().Catalog().State() }

func (s *Service) file() *identity.Directory { return s.Verifier.File().Directory() }

// binders has a Binder for each account that has been needed. It is not safe for concurrent use.
type binders struct {
	stored, file *identity.Directory
	byMember     map[string]*identity.Binder
}

func newBinders(stored, file *identity.Directory) binders {
	return binders{stored, file, map[string]*identity.Binder{}}
}

func (b binders) of(member string) *identity.Binder {
	if b.byMember[member] == nil {
		b.byMember[member] = identity.NewBinder(b.stored.In(member), b.file.In(member))
	}
	return b.byMember[member]
}

// cached returns the node's copy of the identity store, or nil if it has not read it yet.
func (s *Service) cached() *identity.Directory {
	if s.state().IdentityStore == nil {
		return s.empty
	}
	return s.Cached()
}

// latest returns the identity store with every change that the region has acknowledged.
func (s *Service) latest(ctx context.Context) (*identity.Directory, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if s.state().IdentityStore == nil { // it may just have been enabled through another node
		if err := s.env.Node().Catalog().Refresh(ctx); err != nil || s.state().IdentityStore == nil {
			return s.empty, err
		}
	}
	return s.Read(ctx)
}

func unreadable(cause error) error {
	return errors.Join(storage.Errorf(storage.Unavailable, "The users and roles that the policy names cannot be looked up. See roundtable status."), cause)
}

// Bind implements tables.Principals.
func (s *Service) Bind(ctx context.Context, member, text string) (string, error) {
	d, err := policy.ParseResource([]byte(text))
	if err != nil {
		return "", err
	}
	names := s.empty.In(member).Account().Names(d)
	if len(names) == 0 || s.Verifier.AcceptsAny() {
		return text, nil
	}
	file := newBinders(s.empty, s.file()).of(member)
	namesStored := slices.ContainsFunc(names, func(n policy.Name) bool { return !file.InFile(n) })
	if namesStored {
		// Clients send all IAM requests to one region, which may just have created or replaced the user.
		s.CatchUp(ctx)
	}
	stored, err := s.latest(ctx)
	if err != nil {
		// The users of the file stay able to repair access while the store is unavailable.
		if stored = s.cached(); stored == nil || namesStored {
			return "", unreadable(err)
		}
	}
	bindings, err := s.BindNew(stored, member, d)
	return policy.Bound{Text: text, Bindings: bindings}.Encode(), err
}

// BindNew implements iam.Principals.
func (s *Service) BindNew(stored *identity.Directory, member string, d *policy.Document) (policy.Bindings, error) {
	if s.Verifier.AcceptsAny() {
		return nil, nil
	}
	bindings, err := newBinders(stored, s.file()).of(member).Bind(s.empty.In(member).Account().Names(d))
	if s.state().Region.Level < command.VersionPrincipalIDs {
		return nil, err
	}
	return bindings, err
}

// Show implements tables.Principals.
func (s *Service) Show(ctx context.Context, member, text string) (string, error) {
	p, err := policy.DecodeBound(text)
	if err != nil || len(p.Bindings) == 0 {
		return p.Text, err
	}
	d, err := policy.ParseResource([]byte(p.Text))
	if err != nil {
		return "", fmt.Errorf("read a stored policy: %w", err)
	}
	stored, err := s.latest(ctx)
	if err != nil {
		if stored = s.cached(); stored == nil {
			return "", unreadable(err)
		}
	}
	return newBinders(stored, s.file()).of(member).Show(p, s.empty.In(member).Account().Names(d))
}
