package regionrestore

import (
	"context"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// identitiesID takes the place of a table's ID for the stored users, roles, policies and keys.
const identitiesID = "identities"

// identityHooks are nil unless HandleIdentities has been called.
type identityHooks struct {
	save    func(context.Context) ([]byte, error)
	restore func(context.Context, []byte) (State, string, error)
}

// HandleIdentities includes the region's identity store. save returns JSON, or nil if there is nothing to save.
// restore must be idempotent. Call HandleIdentities before the service is used.
func (s *Service) HandleIdentities(save func(context.Context) ([]byte, error), restore func(context.Context, []byte) (state State, note string, err error)) {
	s.identities = identityHooks{save, restore}
}

func identitiesResource(state State, note string) Resource {
	return Resource{TableID: identitiesID, Kind: "iam", Name: "users and roles", State: state, Note: note}
}

func (p *Plan) addIdentities(list *archive.Resources, r Request) {
	switch {
	case list.Identities == nil:
	case r.SkipResources:
		p.Resources = append(p.Resources, identitiesResource(Skipped, "--skip-resources"))
	default:
		p.Resources = append(p.Resources, identitiesResource(Pending, ""))
	}
}

func (s *Service) restoreIdentities(ctx context.Context, list *archive.Resources) Resource {
	switch {
	case s.identities.restore == nil || list.Identities == nil:
		return identitiesResource(Failed, "they are no longer in the store, or this node cannot restore them")
	case list.Unauthenticated:
		return identitiesResource(Failed, "their backup is not encrypted, so anyone with access to the store could have added a user. Restore into a region without a key")
	}
	state, note, err := s.identities.restore(ctx, list.Identities)
	if err != nil {
		state, note = Failed, err.Error()
	}
	return identitiesResource(state, note)
}

// warnOfMissingAccounts names the tables that nobody could use, because the plan does not bring their account back.
func (s *Service) warnOfMissingAccounts(p *Plan) {
	if slices.Contains(p.Resources, identitiesResource(Pending, "")) {
		return
	}
	for _, t := range p.Tables {
		member, _ := schema.SplitName(t.Name)
		if a := s.env.Accounts.Member(member); member != "" && t.State == Pending && (a == nil || a.Closed) {
			p.Warnings = append(p.Warnings, fmt.Sprintf("table %s cannot be used until this region has account %s, and that is open", t.Name, member))
		}
	}
}
