package trigger

import (
	"cmp"
	"context"
)

// Restore stores a lost region's mapping, disabled and at the start of its stream. It is idempotent
// for one UUID. The function and the on-failure bucket need not be configured yet.
func (s *Service) Restore(ctx context.Context, m Mapping) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	m.Enabled, m.StartingPosition = false, TrimHorizon
	m.State, m.StateTransitionReason, m.LastModified = Creating, userAction, s.now()
	r := &record{Mapping: m}
	if _, err := (Change{}).apply(m.Settings); err != nil {
		return err
	}
	if err := s.findStream(ctx, r); err != nil {
		return err
	}
	stored, err := s.commit(ctx, m.UUID, func(old *record) (*record, error) { return cmp.Or(old, r), nil })
	if err == nil && stored.State == Creating {
		_, err = s.activate(ctx, r)
	}
	return err
}
