package bulkput

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// availableTable returns a table on which an operation may start.
func (o *operations) availableTable(ctx context.Context, name string) (*catalog.Table, error) {
	tables := o.env.Node().Catalog()
	if err := tables.Refresh(ctx); err != nil {
		return nil, err
	}
	t := tables.State().Tables[name]
	switch {
	case t == nil || t.Status == catalog.Deleting:
		return nil, storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Table: %s not found", name)
	case t.Strong != nil || t.Global.HasSeveralReplicas():
		return nil, awsjson.Validationf("Invalid Request: Bulk operations are not supported on global tables, and %s has replicas", name)
	case t.Status == catalog.Creating || !t.Global.Settled(o.env.Region):
		return nil, storage.Errorf(storage.ResourceInUse, "Table %s is being created, or its replicas are changing", name)
	case slices.ContainsFunc(t.Indexes, func(x schema.Index) bool { return x.Building }),
		slices.ContainsFunc(t.VectorIndexes, func(x schema.VectorIndex) bool { return x.Building }):
		return nil, storage.Errorf(storage.ResourceInUse, "Table %s is creating an index", name)
	}
	if err := o.failover.AdmitWrite(ctx, t); err != nil {
		return nil, err
	}
	if err := o.env.Node().Quotas().AdmitLoad(t); err != nil {
		return nil, err
	}
	_, err := o.requireUnlocked(ctx, t.Name, t.ID, "")
	return t, err
}

// requireUnlocked returns the record of a table's lock, unless an operation other than id holds it.
func (o *operations) requireUnlocked(ctx context.Context, table, tableID, id string) (systable.Record, error) {
	lock, err := o.env.System.Get(ctx, tableSpace, tableID)
	if errors.Is(err, systable.ErrNotFound) {
		return systable.Record{Key: tableID}, nil
	} else if err != nil || string(lock.Value) == id {
		return lock, err
	}
	holder, err := o.jobs.Get(ctx, string(lock.Value))
	if errors.Is(err, job.ErrNotFound) || err == nil && !holder.Active() {
		return lock, nil
	} else if err != nil {
		return lock, err
	}
	return lock, job.Fail(codeTableInUse, storage.Errorf(storage.ResourceInUse, "Table %s has a bulk operation in progress: %s", table, lock.Value))
}

// lockTable makes id the table's only operation. The lock ends with the job.
func (o *operations) lockTable(ctx context.Context, sp *spec, id string) error {
	for {
		lock, err := o.requireUnlocked(ctx, sp.Table, sp.TableID, id)
		if err != nil || string(lock.Value) == id {
			return err
		}
		lock.Value, lock.Expires = []byte(id), o.env.Node().Now().Add(ingest.Retention)
		if _, err := o.env.System.CompareAndPut(ctx, tableSpace, lock); !errors.Is(err, systable.ErrConflict) {
			return err
		}
	}
}

// writableTable returns the table of a running operation. It fails the job if the table is gone or its account is full, and
// makes it wait while the region refuses writes.
func (o *operations) writableTable(ctx context.Context, sp *spec) (*catalog.Table, error) {
	tables := o.env.Node().Catalog()
	t, ok := tables.State().TableByID(sp.TableID)
	if !ok { // this node may not know of it yet
		if err := tables.Refresh(ctx); err != nil {
			return nil, err
		}
		t, ok = tables.State().TableByID(sp.TableID)
	}
	if !ok || t.Status == catalog.Deleting || t.Closed(o.env.Region) {
		return nil, job.Fail(codeTableGone, fmt.Errorf("table %s was deleted during the operation", sp.Table))
	}
	if err := o.failover.AdmitWrite(ctx, t); err != nil {
		return nil, job.Waiting(err)
	}
	if err := o.env.Node().Quotas().AdmitLoad(t); err != nil {
		return nil, job.Fail(ingest.CodeTooMany, err)
	}
	return t, nil
}

// awaitProposals returns once every write that has reached a partition is applied or lost for good.
// It sends a command without effect through the log of each partition.
func (o *operations) awaitProposals(ctx context.Context, tableID string) error {
	tables := o.env.Node().Catalog()
	if err := tables.Refresh(ctx); err != nil {
		return err
	}
	t, ok := tables.State().TableByID(tableID)
	if !ok || t.Status == catalog.Deleting {
		return nil
	}
	var checks []router.TableCommand
	for _, p := range t.Partitions {
		key := p.Lo
		if len(key) == 0 {
			key = []byte{0}
		}
		checks = append(checks, router.TableCommand{Table: t, Command: &command.Command{Kind: command.Check, Key: key}})
	}
	for _, out := range o.env.Store.ExecuteAll(ctx, checks) {
		if out.Err != nil { // a refusal in the result has passed through the log too
			return fmt.Errorf("wait for the last writes to table %s: %w", t.Name, out.Err)
		}
	}
	return nil
}
