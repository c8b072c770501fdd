package lifecycle

import (
	"context"
	"errors"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// StartIdleStreams starts the streams of replicas whose records an earlier release has written.
func (tm *Manager) StartIdleStreams(ctx context.Context, s *catalog.State) error {
	var errs []error
	for name, table := range s.Tables {
		if !lacksStream(table) {
			continue
		}
		started := false
		err := tm.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
			current, ok := t.Table(name)
			if started = ok && lacksStream(current); started {
				current.StartVisibleStream()
				t.PutTable(current)
			}
			return nil
		})
		if errs = append(errs, err); err == nil && started {
			tm.opts.Logger.Warn("started a replica's stream that an earlier release had left idle; it lacks the changes made until now", "table", name)
		}
	}
	return errors.Join(errs...)
}
