package archiver

import (
	"context"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// restorePITR enables PITR for the replicas that had it before their region lost its disks or was rolled back, and for
// restored tables whose source had it.
func (s *Service) restorePITR(ctx context.Context) error {
	var first error
	failed := 0
	for name, t := range s.catalog().State().Tables {
		if t.PendingPITRDays == 0 || !serving(t) {
			continue
		}
		if _, err := s.EnablePITR(ctx, name, min(t.PendingPITRDays, MaxRecoveryDays)); err != nil {
			// The same table in each round, so that the report does not change.
			if err = fmt.Errorf("table %s: %w", name, err); first == nil || err.Error() < first.Error() {
				first = err
			}
			failed++
		}
	}
	if failed > 1 {
		return fmt.Errorf("%d tables, such as %w", failed, first)
	}
	return first
}

// cancelPendingPITR lets a client do without the PITR that a table had.
func (s *Service) cancelPendingPITR(ctx context.Context, t *catalog.Table) error {
	if t.PendingPITRDays == 0 {
		return nil
	}
	_, err := updateTable(ctx, s.catalog(), t.ID, func(t *catalog.Table) error {
		t.PendingPITRDays = 0
		return nil
	})
	return err
}
