package principals

import (
	"context"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// CheckChange implements iam.Principals.
func (s *Service) CheckChange(ctx context.Context, stored *identity.Directory, member, from, to string) error {
	if s.Verifier.AcceptsAny() || from == to {
		return nil
	}
	if to != "" && s.state().Region.Level < command.VersionPrincipalIDs {
		ctx, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		if err := s.env.Node().Catalog().Refresh(ctx); err != nil {
			return storage.Errorf(storage.Unavailable, "The policies of the tables cannot be read. See roundtable status.")
		}
	}
	if err := s.checkFileRoles(member, from, to); err != nil || to == "" {
		return err
	}
	if from != "" {
		if err := s.checkAllRegionsBind(stored); err != nil {
			return err
		}
	}
	return s.checkUnbound(stored, member, from, to)
}

// checkAllRegionsBind refuses a rename while any region matches principals only by their ARNs. This region cannot
// know that one's policies, nor its own in backups.
func (s *Service) checkAllRegionsBind(stored *identity.Directory) error {
	const feature = "Changing the name or path of a user"
	if err := s.state().RequireVersion(command.VersionPrincipalIDs, feature); err != nil {
		return err
	}
	return s.RequireSharedVersion(stored, command.VersionPrincipalIDs, feature)
}

// checkUnbound refuses to move an ARN from or to somebody while a stored policy still matches by that ARN.
func (s *Service) checkUnbound(stored *identity.Directory, member, from, to string) error {
	for _, a := range s.policyLister.list(s.state(), stored) {
		for _, n := range a.names {
			switch _, bound := a.Bindings[n.Key]; {
			case bound, a.member != member:
			case means(n, from):
				return storage.Errorf(storage.Unavailable, "The principals in %s are not bound to their IDs yet. Try again in a few seconds.", a)
			case n.Allowed && means(n, to):
				return storage.Validationf("The new %s would inherit what %s allows an earlier one of that name. Remove the name from that policy first.", to, a)
			}
		}
	}
	return nil
}

// means reports whether a name is that of a user or role, or of one of that role's sessions.
func means(n policy.Name, resource string) bool {
	return n.Key == resource || n.Session != "" && strings.HasPrefix(resource, "role/") && strings.HasSuffix(resource, "/"+n.Name)
}

// checkFileRoles protects the trust policies of the credentials file, which cannot be bound. A user or role must not
// leave a Deny there behind, nor get an Allow that may have been meant for an earlier one of its name.
func (s *Service) checkFileRoles(member, from, to string) error {
	if member != "" {
		return nil
	}
	for _, a := range s.fileRoles() {
		has := func(resource string, denied bool) bool {
			return slices.ContainsFunc(a.names, func(n policy.Name) bool { return means(n, resource) && (denied && n.Denied || !denied && n.Allowed) })
		}
		const message = "The trust policy of role %s in the credentials file names %s by its ARN. %s there first."
		switch name := a.role.Get(identity.Name); {
		case has(from, false) && to == "":
			return storage.Validationf(message, name, from, "Remove it")
		case to != "" && (has(from, false) && !has(to, false) || has(from, true) && !has(to, true)):
			return storage.Validationf(message, name, from, "Add the new ARN")
		case has(to, false) && !has(from, false):
			return storage.Validationf("The new %s would inherit what the trust policy of role %s in the credentials file allows an earlier one of that name. "+
				"Remove the name there first, and add it again afterwards.", to, name)
		}
	}
	return nil
}
