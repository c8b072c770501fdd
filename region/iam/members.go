package iam

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/auth/identity"
)

// SharesAccounts reports whether another region is known to share the store, and to support member accounts.
func (s *Service) SharesAccounts(region string) bool {
	record, stored := s.record(), s.Cached()
	// Nodes that accept any credentials write no mark.
	return record != nil && stored != nil && slices.Contains(record.SharedWith, region) &&
		(stored.ByID(identity.BoundMark(region).ID()) != nil || s.Verifier.AcceptsAny())
}

// Announce returns once the nodes of all regions that respond have had time to read the changes so far.
func (s *Service) Announce(ctx context.Context) {
	s.CatchUp(ctx)
	if len(s.env.Node().Catalog().State().Nodes) > 1 || len(s.record().SharedWith) > 0 {
		loop.Sleep(ctx, 2*pollInterval)
	}
}

// CountTables returns how many tables a member account has, in this region and each linked one that shares the store.
func (s *Service) CountTables(ctx context.Context, member string) (map[string]int, error) {
	own, err := s.countOwnTables(ctx, member)
	if err != nil {
		return nil, err
	}
	counts := map[string]int{s.env.Region: own}
	for _, region := range s.env.LinkedRegions() {
		switch response, err := s.exchanger.call(ctx, s.remote(region), message{TablesOf: member}); {
		case errors.Is(err, errNotShared) && !slices.Contains(s.record().SharedWith, region):
		case err != nil:
			return nil, fmt.Errorf("ask %s: %w", region, err)
		default:
			counts[region] = response.Tables
		}
	}
	return counts, nil
}

func (s *Service) countOwnTables(ctx context.Context, member string) (count int, _ error) {
	if err := s.env.Node().Catalog().Refresh(ctx); err != nil {
		return 0, err
	}
	for _, t := range s.env.Node().Catalog().State().Tables {
		if t.Member() == member {
			count++
		}
	}
	return count, nil
}
