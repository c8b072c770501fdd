package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/dynamodb/tables"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// A page of a scan ends after scanBytes of items. One of undo ends after undoBytes of keys and
	// digests, and is large because each reads the period's changes again.
	scanBytes, undoBytes = 4 << 20, 16 << 20
)

// drill is one request's view of a drill.
type drill struct {
	*drillServer
	drillRecord
	// name is that of the temporary table.
	name    string
	expires time.Time
}

func (d *drill) active() bool { return d.expires.After(d.env.Node().Now()) }

// save renews the lease. Old images slow down writes, so they are held only until the restore starts.
func (d *drill) save(ctx context.Context) error {
	value, err := json.Marshal(d.drillRecord)
	if err != nil {
		return err
	}
	hold := d.env.Node().Now()
	if d.expires = hold.Add(restore.DrillLease); d.Job == "" {
		hold = d.expires
	}
	return cmp.Or(d.backups.HoldUndo(ctx, d.TableID, d.name, hold), d.env.System.Put(ctx, drillSpace, systable.Record{Key: d.name, Value: value, Expires: d.expires}))
}

func (d *drill) begin(ctx context.Context, t *catalog.Table) (_ *restore.DrillReply, err error) {
	if d.catalog().State().Tables[d.name] != nil {
		return nil, storage.Validationf("table %s already exists", d.name)
	}
	d.drillRecord = drillRecord{Table: t.Name, TableID: t.ID}
	if err := d.save(ctx); err != nil {
		return nil, err
	}
	if d.Time, err = d.backups.BeginUndo(ctx, t); err != nil {
		return nil, err
	}
	keys := &schema.Table{Name: t.Name, Partition: t.Partition, Sort: t.Sort}
	return &restore.DrillReply{Done: true, Time: d.Time, Keys: keys, Others: d.temporaryTables()}, d.save(ctx)
}

func digest(key []byte, it item.Encoded) restore.DrillItem {
	d := restore.DrillItem{Key: bytes.Clone(key)}
	if it != nil {
		sum := sha256.Sum256(it)
		d.Digest = sum[:]
	}
	return d
}

// scan reads as a consistent Scan does, and not as a snapshot does, so that a fault of snapshots shows.
func (d *drill) scan(ctx context.Context, table string, keys archive.Range) (*restore.DrillReply, error) {
	t, err := d.env.Store.Lookup(table)
	if err != nil {
		return nil, err
	}
	if table != d.Table && t.Tags[restore.DrillTag] != d.Table {
		return nil, storage.Validationf("table %s is not the drill's", table)
	}
	reply := new(restore.DrillReply)
	for size := 0; !reply.Done && size < scanBytes; size += machine.MaxPageBytes {
		page, err := d.env.Store.Page(ctx, t, machine.PageRequest{Lo: keys.After(reply.After).Lo, Limit: 8192}, true)
		if err != nil {
			return nil, err
		}
		for _, encoded := range page.Items {
			it, err := encoded.Decode()
			if err != nil {
				return nil, err
			}
			key, err := t.EncodeKey(it)
			if err != nil {
				return nil, err
			}
			reply.Items = append(reply.Items, digest(key, encoded))
		}
		reply.After, reply.Done = page.Last, !page.More
	}
	return reply, nil
}

func (d *drill) undo(ctx context.Context, t *catalog.Table, keys archive.Range) (*restore.DrillReply, error) {
	changes, err := d.backups.Undo(ctx, t, d.Time, keys)
	if errors.Is(err, archiver.ErrNotReady) {
		return &restore.DrillReply{Waiting: err.Error()}, nil
	} else if err != nil {
		return nil, err
	}
	defer changes.Close()
	reply := new(restore.DrillReply)
	for size := 0; size < undoBytes; size += len(reply.After) + sha256.Size {
		r, err := changes.Next(ctx)
		if reply.Done = errors.Is(err, io.EOF); reply.Done {
			break
		} else if err != nil {
			return nil, err
		}
		reply.Items, reply.After = append(reply.Items, digest(r.Key, r.Old)), r.Key
	}
	return reply, nil
}

func (d *drill) restore(ctx context.Context) (_ *restore.DrillReply, err error) {
	t := d.catalog().State().Tables[d.name]
	if t == nil && d.Job == "" {
		if t, err = d.start(ctx); err != nil {
			return nil, err
		}
	}
	if t != nil && t.Status == catalog.Active {
		return &restore.DrillReply{Done: true}, nil
	}
	if d.Job == "" && t.Loading != nil {
		d.Job = t.Loading.Job
		if err := d.save(ctx); err != nil {
			return nil, err
		}
	}
	j, err := d.env.Jobs.Get(ctx, d.Job)
	if err != nil {
		return nil, err
	}
	if t == nil || t.Status == catalog.Deleting {
		return nil, storage.Validationf("job %s: %s", j.ID, cmp.Or(j.Error, "it was canceled, or its table was deleted"))
	}
	return &restore.DrillReply{Waiting: strings.TrimSuffix(fmt.Sprintf("%d%%: %s", int(100*j.Fraction()), j.Retrying), ": ")}, nil
}

// start does what RestoreTableToPointInTime does, so the table has indexes but no TTL.
func (d *drill) start(ctx context.Context) (*catalog.Table, error) {
	point, err := d.backups.ResolveTime(ctx, d.env.Region, d.Table, d.Time)
	if err != nil {
		return nil, err
	}
	t, err := service.Use[*tables.Control](d.env).DefineRestore(d.name, &point.Table, new(tables.RestoreOverrides))
	if err != nil {
		return nil, err
	}
	t.Tags = map[string]string{restore.DrillTag: d.Table}
	t.Policies = map[string]schema.Policy{"": {Text: restore.DrillPolicyFor(d.Table), Millis: d.Time.UnixMilli()}}
	return d.restores.Start(ctx, restore.Request{Point: point, Table: *t, SourceARN: arn.Table(d.env.Region, d.env.Account, d.Table)})
}

// end removes the record first, so that sweep finishes what it leaves undone.
func (d *drill) end(ctx context.Context) (*restore.DrillReply, error) {
	if d.active() {
		if err := cmp.Or(d.backups.HoldUndo(ctx, d.TableID, d.name, d.env.Node().Now()), d.env.System.Delete(ctx, drillSpace, d.name)); err != nil {
			return nil, err
		}
	}
	t := d.catalog().State().Tables[d.name]
	if t == nil {
		return &restore.DrillReply{Done: true}, nil
	}
	if !restore.IsDrill(t) && t.Status != catalog.Deleting {
		return nil, storage.Validationf("table %s lacks a drill's tag or policy, so the region keeps it: delete it yourself", d.name)
	}
	if t.Loading != nil {
		_ = d.env.Jobs.Cancel(ctx, t.Loading.Job) // otherwise it fails without its table
	}
	err := d.catalog().Update(ctx, func(txn *catalog.Txn) error {
		current, ok := txn.Table(d.name)
		switch {
		case !ok || current.ID != t.ID || current.Status == catalog.Deleting:
			return nil
		case current.DeletionProtection || current.Global != nil || current.Strong != nil:
			return storage.Validationf("table %s has been given deletion protection or replicas", d.name)
		}
		current.Status = catalog.Deleting
		txn.PutTable(current)
		return nil
	})
	return &restore.DrillReply{Waiting: "DELETING"}, err
}
