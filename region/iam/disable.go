package iam

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/identity"
)

// A region is disabled if its catalog or the store says so. The catalog can be written while the disks are full, and
// the store outlives the region, in the other regions and in backups.

// disable needs only the catalog, so it also works while the store cannot be read or written.
func (s *Service) disable(ctx context.Context, _ *http.Request) (any, error) {
	if err := s.setDisabled(ctx); err != nil {
		return nil, err
	}
	if err := s.storeDisabled(ctx); err != nil {
		s.env.Logger.Warn("the IAM API is disabled, but other regions cannot learn of that yet; will retry", "error", err)
	}
	return description{Store: cmp.Or(s.record(), &catalog.IdentityStore{}).Name}, nil
}

func (s *Service) setDisabled(ctx context.Context) error {
	return s.env.Node().Catalog().Update(ctx, func(t *catalog.Txn) error {
		if t.State().IdentityStore == nil {
			return nil
		}
		r := *t.State().IdentityStore
		r.Disabled = true
		return t.PutIdentityStore(r)
	})
}

// storeDisabled copies to the store that the catalog has the region disabled.
func (s *Service) storeDisabled(ctx context.Context) error {
	pending := func(d *identity.Directory) bool {
		r := s.record()
		return r != nil && r.Disabled && s.revisesMerges() && (d == nil || !d.Disabled(s.env.Region))
	}
	if !pending(s.store.current.Load()) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return s.store.update(ctx, func(d *identity.Directory) ([]*identity.Entity, error) {
		// An operator may just have enabled the region through another node.
		if err := s.env.Node().Catalog().Refresh(ctx); err != nil || !pending(d) {
			return nil, err
		}
		return []*identity.Entity{d.SetDisabled(s.env.Region, true, s.env.Node().Now())}, nil
	})
}

// storeEnabled undoes storeDisabled. If the catalog had the region disabled, it writes in any case, which makes a
// storeDisabled that is under way start over.
func (s *Service) storeEnabled(ctx context.Context, wasDisabled bool) error {
	err := s.store.update(ctx, func(d *identity.Directory) ([]*identity.Entity, error) {
		if d.Disabled(s.env.Region) || wasDisabled && s.revisesMerges() {
			return []*identity.Entity{d.SetDisabled(s.env.Region, false, s.env.Node().Now())}, nil
		}
		return nil, nil
	})
	if _, enabled := s.current(); err != nil && !enabled {
		return fmt.Errorf("the IAM API is still turned off: %w", err)
	}
	return nil
}
