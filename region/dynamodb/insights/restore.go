package insights

import (
	"context"

	"github.com/roundtabledb/roundtable/storage"
)

// Enable enables Contributor Insights for a table, or for its index if that is not empty. Unlike the
// API, it reports an exceeded quota as an error.
func (s *Service) Enable(ctx context.Context, table, index string, throttledOnly bool) error {
	_, after, err := s.configure(ctx, change{table: table, index: index, enable: true, throttledOnly: throttledOnly})
	if err == nil && after.Failed {
		return storage.Validationf("the region's %s is reached", describeQuota(table))
	}
	return err
}
