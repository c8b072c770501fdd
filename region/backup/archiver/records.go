package archiver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// spaces lists the spaces of the system table that are accessed as records.
type spaces struct {
	backups   records[backupRecord]
	summaries records[summary]
	reviews   records[review]
	pins      records[pin]
	conflicts records[conflict]
	presence  records[presence]
	moves     records[moveHistory]

	handovers     records[handovers]
	handoverParts records[handoverPart]
	// sources has the tables with on-demand backups, whose deletion is to be marked in the store.
	sources records[archive.Dir]
}

func newSpaces(system *systable.Table) spaces {
	return spaces{
		backups:       records[backupRecord]{system, "backups"},
		summaries:     records[summary]{system, "pitr"},
		reviews:       records[review]{system, "backup-reviews"},
		pins:          records[pin]{system, "backup-pins"},
		conflicts:     records[conflict]{system, "backup-conflicts"},
		presence:      records[presence]{system, "backup-presence"},
		moves:         records[moveHistory]{system, "backup-moves"},
		handovers:     records[handovers]{system, "backup-handovers"},
		handoverParts: records[handoverPart]{system, "backup-handover-parts"},
		sources:       records[archive.Dir]{system, "backup-sources"},
	}
}

// records is a space of the system table whose values are JSON.
type records[T any] struct {
	table *systable.Table
	space string
}

func decode[T any](data []byte) (*T, error) {
	v := new(T)
	if err := json.Unmarshal(data, v); err != nil {
		return nil, fmt.Errorf("decode %T: %w", *v, err)
	}
	return v, nil
}

// get returns ErrNotFound for a missing record.
func (r records[T]) get(ctx context.Context, key string) (*T, error) {
	rec, err := r.table.Get(ctx, r.space, key)
	if errors.Is(err, systable.ErrNotFound) {
		return nil, ErrNotFound
	} else if err != nil {
		return nil, err
	}
	return decode[T](rec.Value)
}

func (r records[T]) put(ctx context.Context, key string, v *T) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return r.table.Put(ctx, r.space, systable.Record{Key: key, Value: data})
}

// update changes an existing record atomically.
func (r records[T]) update(ctx context.Context, key string, change func(*T) error) error {
	_, err := r.table.Update(ctx, r.space, key, func(rec *systable.Record) error {
		if rec.Revision == 0 {
			return ErrNotFound
		}
		v, err := decode[T](rec.Value)
		if err != nil {
			return err
		}
		if err := change(v); err != nil {
			return err
		}
		rec.Value, err = json.Marshal(v)
		return err
	})
	return err
}

// upsert changes a record atomically, beginning with the zero value, and returns the result.
func (r records[T]) upsert(ctx context.Context, key string, change func(*T)) (v *T, err error) {
	_, err = r.table.Update(ctx, r.space, key, func(rec *systable.Record) (err error) {
		if v = new(T); rec.Revision != 0 {
			if v, err = decode[T](rec.Value); err != nil {
				return err
			}
		}
		change(v)
		rec.Value, err = json.Marshal(v)
		return err
	})
	return v, err
}

func (r records[T]) delete(ctx context.Context, key string) error {
	return r.table.Delete(ctx, r.space, key)
}

// sweep visits a range and deletes the records that are done. One failure does not stop the others.
func (r records[T]) sweep(ctx context.Context, keys systable.Range, visit func(context.Context, *T) (done bool, err error)) (first error) {
	for rec, err := range r.table.All(ctx, r.space, keys) {
		if err != nil {
			return err
		}
		first = cmp.Or(first, within(ctx, 5*time.Minute, func(ctx context.Context) error {
			v, err := decode[T](rec.Value)
			if err != nil {
				return err
			}
			if done, err := visit(ctx, v); err != nil || !done {
				return err
			}
			return r.delete(ctx, rec.Key)
		}))
	}
	return first
}
