package iam

import (
	"context"
	"errors"
)

// Exists implements startcheck.Users.
func (s *Service) Exists() bool { return s.record() != nil }

// Confirm implements startcheck.Users. The status reports a region that has stopped sharing the store.
func (s *Service) Confirm(ctx context.Context, region string) error {
	if err := s.exchange(ctx, region); !errors.Is(err, errNotShared) && !errors.Is(err, errNoLongerShared) {
		return err
	}
	return nil
}
