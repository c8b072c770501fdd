package union

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
)

// maxReasonBytes limits Table.ConversionError.
const maxReasonBytes = 512

// rollBack aborts a conversion at its origin. The decision is stored before the fences are
// removed, so that a former coordinator cannot drop partitions that take writes again.
func (u *Unions) rollBack(ctx context.Context, t *catalog.Table, reason string) error {
	if u.options.Home.Catalog().State().Region.Level < command.SeventhLevel {
		return u.finishRollback(ctx, t, reason)
	}
	return u.stepConversion(ctx, t, func(txn *catalog.Txn, now *catalog.Table) error {
		now.ConversionError = strings.ToValidUTF8(reason[:min(len(reason), maxReasonBytes)], "")
		txn.PutTable(now)
		return nil
	})
}

// finishRollback makes the table regional again. The region's own jobs then make it ACTIVE.
func (u *Unions) finishRollback(ctx context.Context, t *catalog.Table, reason string) error {
	if _, err := u.changeFence(ctx, t, t.Partitions, command.ConsumerChange{Op: command.Remove, Name: conversionFence(t)}); err != nil {
		return err
	}
	err := u.stepConversion(ctx, t, func(txn *catalog.Txn, now *catalog.Table) error {
		now.Strong = nil
		txn.PutTable(now)
		if len(now.Partitions) == 0 {
			u.options.Home.AddPartitions(txn, now.ID)
		}
		return nil
	})
	if err == nil {
		u.options.Logger.Warn("conversion to STRONG rolled back", "table", t.Name, "reason", reason)
	}
	return err
}

// discard deletes a table from the multi-region cluster, unless its origin has committed.
func discard(ctx context.Context, l *embeddedNode, there *catalog.Table, origin string) error {
	_, err := l.node.UpdateTable(ctx, there.Name, func(now *catalog.Table) error {
		if now.ID != there.ID || !uncommitted(now.Strong, origin) {
			return errSuperseded
		}
		now.Status = catalog.Deleting
		return nil
	})
	return err
}

// overdue reports whether the origin of a conversion has neither committed nor cleaned up in time.
func (u *Unions) overdue(there *catalog.Table) (origin string, ok bool) {
	origin, started, ok := originOf(there.Strong)
	return origin, ok && uncommitted(there.Strong, origin) && u.options.Home.Now().Sub(started) > 2*conversionTimeout
}

// refuseReplica tells the origin that the name is taken here. Below cluster version 7 it times out.
func (u *Unions) refuseReplica(ctx context.Context, there, named *catalog.Table, l *embeddedNode) error {
	reason := fmt.Errorf("region %s has another table named %s", u.options.Region, there.Name)
	// The replica of an aborted conversion is about to release the name.
	leaving := named.Status == catalog.Deleting || named.Status == catalog.Creating && named.Strong != nil
	if leaving || there.ConversionError != "" || len(there.Strong.Regions) == 1 || there.Strong.Settled() ||
		l.node.Catalog().State().Region.Level < command.SeventhLevel {
		return reason
	}
	_, err := l.node.UpdateTable(ctx, there.Name, func(now *catalog.Table) error {
		if now.ID != there.ID {
			return errSuperseded
		}
		now.ConversionError = reason.Error()
		return nil
	})
	return err
}

// abandonReplicas ends a conversion that began below cluster version 7 and whose replicas do not
// become ready. The origin may have accepted writes, so it keeps the table, which then moves home.
func (u *Unions) abandonReplicas(ctx context.Context, t, there *catalog.Table, l *embeddedNode, j *tableJob) error {
	reason := u.replicasReady(there)
	if _, abort := errors.AsType[abortError](reason); reason == nil || !abort && time.Since(j.firstSeen) < conversionTimeout {
		return nil
	}
	_, err := l.node.UpdateTable(ctx, there.Name, func(now *catalog.Table) error {
		if now.ID != there.ID || now.Strong.Settled() {
			return errSuperseded
		}
		now.Strong.Regions, now.Strong.Witness, now.Strong.Ready = []string{u.options.Region}, "", []string{u.options.Region}
		return nil
	})
	if err != nil {
		return err
	}
	u.options.Logger.Warn("conversion to STRONG rolled back", "table", t.Name, "reason", reason)
	if u.options.Home.Catalog().State().Region.Level < command.SeventhLevel {
		return nil
	}
	_, err = u.options.Home.UpdateTable(ctx, t.Name, func(now *catalog.Table) error {
		if now.ID == t.ID {
			now.ConversionError = reason.Error()
		}
		return nil
	})
	return err
}
