package strong

import (
	"context"
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/storage/command"
)

// maxReasonBytes limits Table.ConversionError.
const maxReasonBytes = 512

// rollBack aborts a conversion at its origin. The decision is stored before the fences are
// removed, so that a former coordinator cannot drop partitions that take writes again.
func (c *converter) rollBack(ctx context.Context, t *catalog.Table, reason string) error {
	if len(t.Partitions) == 0 && c.hasStreams(t) {
		reason = "the stream has lost its earlier records and has new shards, because the last step failed: " + reason
	}
	return c.stepConversion(ctx, t, func(txn *catalog.Txn, now *catalog.Table) error {
		now.ConversionError = strings.ToValidUTF8(reason[:min(len(reason), maxReasonBytes)], "")
		txn.PutTable(now)
		return nil
	})
}

// finishRollback makes the table regional again. The region's own jobs then make it ACTIVE.
func (c *converter) finishRollback(ctx context.Context, t *catalog.Table) error {
	if _, err := c.fences.changeFence(ctx, t, t.Partitions, command.ConsumerChange{Op: command.Remove, Name: conversionFence(t)}); err != nil {
		return err
	}
	err := c.stepConversion(ctx, t, func(txn *catalog.Txn, now *catalog.Table) error {
		now.Strong, now.Committing = nil, false
		txn.PutTable(now)
		if len(now.Partitions) == 0 {
			c.regional.AddPartitions(txn, now.ID)
		}
		return nil
	})
	if err == nil {
		c.logger.Warn("conversion to STRONG rolled back", "table", t.Name, "reason", t.ConversionError)
	}
	return err
}

// resolveOrphan handles a table whose cluster is retired. A pending conversion continues in the
// next generation. Any other table is a replica that was deleted while this region was away.
func (c *converter) resolveOrphan(ctx context.Context, t *catalog.Table) error {
	if established(t) && len(t.Partitions) > 0 {
		return nil // its data has moved to this region
	}
	if established(t) {
		c.logger.Warn("deleting the replica of a strong table whose cluster is retired", "table", t.Name, "cluster", t.Strong.Cluster)
		return c.replicas.updateLocal(ctx, t, func(now *catalog.Table) { now.Status = catalog.Deleting })
	}
	if t.ConversionError != "" {
		return nil // it is being rolled back
	}
	if t.HandedOver() {
		// At this step the conversion cannot time out without a cluster.
		return c.rollBack(ctx, t, errRetired.Error())
	}
	next, err := c.clusterFor(ctx, regionsOf(t.Strong))
	if err != nil {
		return err
	}
	return c.replicas.updateLocal(ctx, t, func(now *catalog.Table) {
		if now.Strong.Cluster == t.Strong.Cluster {
			now.Strong.Cluster = next
		}
	})
}

// discard deletes a table from the multi-region cluster, unless its origin has committed.
func discard(ctx context.Context, l *embedded.Node, shared *catalog.Table, origin string) error {
	_, err := l.UpdateTable(ctx, shared.Name, func(now *catalog.Table) error {
		if now.ID != shared.ID || !uncommitted(now.Strong, origin) {
			return errSuperseded
		}
		now.Status = catalog.Deleting
		return nil
	})
	return err
}

// overdue reports whether the origin of a conversion has neither committed nor cleaned up in time.
func (r *replicas) overdue(shared *catalog.Table) (origin string, ok bool) {
	origin, started, ok := originOf(shared.Strong)
	return origin, ok && uncommitted(shared.Strong, origin) && r.regional.Now().Sub(started) > 2*conversionTimeout
}

// refuseReplica tells the origin that the name is taken here.
func (r *replicas) refuseReplica(ctx context.Context, shared, named *catalog.Table, l *embedded.Node) error {
	reason := fmt.Errorf("region %s has another table named %s", r.region, shared.Name)
	// The replica of an aborted conversion is about to release the name.
	leaving := named.Status == catalog.Deleting || named.Status == catalog.Creating && named.Strong != nil
	if leaving || shared.ConversionError != "" || len(shared.Strong.Regions) == 1 || shared.Strong.Settled() {
		return reason
	}
	_, err := l.UpdateTable(ctx, shared.Name, func(now *catalog.Table) error {
		if now.ID != shared.ID {
			return errSuperseded
		}
		now.ConversionError = reason.Error()
		return nil
	})
	return err
}
