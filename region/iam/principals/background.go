package principals

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	passInterval = time.Second
	// settleTime is how long the store must be unchanged before a name is taken to be nobody's. A restore or
	// an exchange adds users in batches.
	settleTime  = 3 * time.Second
	passTimeout = time.Minute
)

// inputs is all that the outcome of a pass depends on.
type inputs struct {
	state        *catalog.State
	stored, file *identity.Directory
	final        bool
}

// run makes the catalog's leader bind the policies that were stored without bindings: before cluster version 13, by
// another region, by an import or a restore, or while the nodes accepted any credentials. It also records the renames
// of denied users, and what the policies test of a caller.
func (s *Service) run(ctx context.Context) {
	var in, done inputs
	var seenAt time.Time // when in.stored last changed
	leader.Loop{
		Leads: func() bool {
			return in.stored != nil && in.state.Region.Level >= command.VersionPrincipalIDs && s.env.LeadsCatalog()
		},
		Schedule: loop.Sleeps(ctx, passInterval),
		EveryNode: func() {
			seen := in.stored
			if in = (inputs{state: s.state(), stored: s.cached(), file: s.file()}); in.stored != seen {
				seenAt = time.Now()
			}
		},
	}.Retry(ctx, func(ctx context.Context) error {
		// An empty store may be that of a region whose restore has not reached the users yet.
		if in.final = in.stored.Size() > 0 && time.Since(seenAt) >= settleTime; in == done {
			return nil
		}
		err := errors.Join(s.recordTested(ctx, in), s.pass(ctx, in))
		if err == nil {
			done = in
		}
		return err
	}, func(err error) {
		s.env.Logger.Warn("failed to bind the principals of stored policies to their IDs; will retry", "error", err)
	})
}

func (s *Service) pass(ctx context.Context, in inputs) error {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	binder := newBinders(in.stored, in.file)
	pending := slices.DeleteFunc(slices.Clone(s.policyLister.list(in.state, in.stored)), func(a attached) bool {
		return a.nextBindings(binder, in.final) == nil
	})
	if len(pending) > 0 {
		if err := s.bindAll(ctx, pending, in); err != nil {
			return err
		}
	}
	// An unused store stays empty, so that backups have nothing to restore of it.
	mark := identity.BoundMark(s.env.Region)
	if r := in.state.IdentityStore; r == nil || in.stored.ByID(mark.ID()) != nil || in.stored.Size() == 0 && len(r.SharedWith) == 0 {
		return nil
	}
	return s.Update(ctx, func(*identity.Directory) ([]*identity.Entity, error) { return []*identity.Entity{mark}, nil })
}

// recordTested tells the merges in all regions which tags and names the policies outside the store refer to.
func (s *Service) recordTested(ctx context.Context, in inputs) error {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	var policies []string
	for _, tables := range []map[string]*catalog.Table{in.state.Tables, in.state.Past} {
		for _, t := range tables {
			for _, p := range t.Policies {
				policies = append(policies, p.Text)
			}
		}
	}
	for _, role := range in.file.List(identity.Role) {
		policies = append(policies, role.Get(identity.Trust))
	}
	change := in.stored.SetTested(s.env.Region, policies, s.env.Node().Now())
	if change == nil || in.stored.Size() == 0 {
		return nil
	}
	return s.Update(ctx, func(*identity.Directory) ([]*identity.Entity, error) { return []*identity.Entity{change}, nil })
}

// nextBindings returns nil if the policy's bindings are complete and current.
func (a attached) nextBindings(all binders, final bool) policy.Bindings {
	if a.member != "" && all.stored.Member(a.member) == nil { // a restore brings the accounts after the tables
		return nil
	}
	binder := all.of(a.member)
	completed := binder.Complete(a.names, a.Bindings, final)
	if a.role != nil { // a trust policy is never restored without the users
		return completed
	}
	if completed == nil {
		return binder.FollowRenames(a.names, a.Bindings)
	}
	return completed // storing them causes another pass
}

// bindAll reads the store after the policies, so it knows every user that existed when they were saved.
func (s *Service) bindAll(ctx context.Context, pending []attached, in inputs) error {
	stored, err := s.latest(ctx)
	if err != nil {
		return err
	}
	binder, now := newBinders(stored, in.file), s.env.Node().Now()
	var roles []*identity.Entity
	var failures []error
	for _, a := range pending {
		switch bindings := a.nextBindings(binder, in.final && stored == in.stored); {
		case bindings == nil:
		case a.role != nil: // the merge discards the bindings if the policy has been saved again
			roles = append(roles, identity.Wrap(a.member, a.role.Edit(now, func(d *identity.Draft) { d.BindTrust(bindings) }))...)
		default:
			if err := s.replace(ctx, a, policy.Bound{Text: a.Text, Bindings: bindings}.Encode()); err != nil && len(failures) == 0 {
				failures = append(failures, fmt.Errorf("%s: %w", a, err))
			}
		}
	}
	if len(roles) > 0 {
		failures = append(failures, s.Update(ctx, func(*identity.Directory) ([]*identity.Entity, error) { return roles, nil }))
	}
	return errors.Join(failures...)
}

// replace stores another form of a resource policy, unless that has changed. The revision stays, since the policy
// reads the same. The region's own catalog has the policies of all kinds of table.
func (s *Service) replace(ctx context.Context, a attached, text string) error {
	old := a.table.Policies[a.label]
	return s.env.Node().Catalog().Update(ctx, func(txn *catalog.Txn) error {
		t, put := txn.State().Tables[a.table.Name], txn.PutTable
		if t == nil || t.ID != a.table.ID {
			t, put = txn.State().Past[a.table.ID], txn.RetireTable
		}
		if t != nil && t.Policies[a.label] == old {
			t = t.Clone()
			t.Policies[a.label] = schema.Policy{Text: text, Millis: old.Millis}
			put(t)
		}
		return nil
	})
}
