package strong

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// outdated reports whether a region is running below command.MinVersion. It may look unreachable, but still serves its tables.
func (r remotes) outdated(region string) bool {
	l := r.link(region)
	return l != nil && l.Outdated()
}

// requireUpgraded refuses a conversion that names an outdated region.
func (r remotes) requireUpgraded(regions []string) error {
	if i := slices.IndexFunc(regions, r.outdated); i >= 0 {
		return storage.Validationf("Multi-region strong consistency requires cluster version %d. Upgrade all nodes of region %s. If its upgrade is held, finalize it.",
			command.MinVersion, regions[i])
	}
	return nil
}

// explainMigration adds to the error of an embedded node that it may be waiting for an upgrade. l may be nil.
func explainMigration(l *embedded.Node, err error) error {
	if l == nil || !l.Catalog().State().Region.Migrating {
		return err
	}
	return fmt.Errorf("%w (their cluster is below version %d, so this node serves them only once two of the regions run its release)", err, command.MinVersion)
}

// A conversion that began below cluster version 7 has no origin in its ID, so other regions cannot abort it. It
// keeps the order of that version: the region drops its partitions, then enters the table into the multi-region
// cluster, and serves it without waiting for the other replicas.

func hasOrigin(s *catalog.Strong) bool {
	_, _, ok := originOf(s)
	return ok
}

// prepareWithoutOrigin drops the sealed partitions of a table. commitConversion then enters it into the cluster.
func (c *converter) prepareWithoutOrigin(ctx context.Context, t *catalog.Table, l *embedded.Node) error {
	if err := nameFree(l, t); err != nil {
		return err
	}
	if err := c.readyToHandOver(ctx, t, l); err != nil {
		return err
	}
	return c.stepConversion(ctx, t, dropPartitions)
}

// abandonReplicas ends a conversion without an origin whose replicas do not
// become ready. This region may have accepted writes, so it keeps the table, which then moves into the region.
func (r *replicas) abandonReplicas(ctx context.Context, t, shared *catalog.Table, l *embedded.Node, j *tableJob) error {
	reason := r.replicasReady(shared)
	if _, abort := errors.AsType[abortError](reason); reason == nil || !abort && time.Since(j.firstSeen) < conversionTimeout {
		return nil
	}
	_, err := l.UpdateTable(ctx, shared.Name, func(now *catalog.Table) error {
		if now.ID != shared.ID || now.Strong.Settled() {
			return errSuperseded
		}
		now.Strong.Regions, now.Strong.Witness, now.Strong.Ready = []string{r.region}, "", []string{r.region}
		return nil
	})
	if err != nil {
		return err
	}
	r.logger.Warn("conversion to STRONG rolled back", "table", t.Name, "reason", reason)
	_, err = r.regional.UpdateTable(ctx, t.Name, func(now *catalog.Table) error {
		if now.ID == t.ID {
			now.ConversionError = reason.Error()
		}
		return nil
	})
	return err
}
