// Package store keeps the parts of auto scaling that do not belong in the catalog: the tags,
// scheduled actions, cooldowns and activities of each scalable target.
//
// A target has at most one record in the system table, and need not have any. Its activities and
// its entry in the index of due actions change in the same transaction as that record.
package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/tracking"
)

// The spaces of the system table.
const (
	// recordSpace has a Record for each target key.
	recordSpace = "autoscaling/targets"
	// dueSpace has an empty "time:target key" for each target with a future scheduled action.
	dueSpace = "autoscaling/due"
	// Each Activity is stored by "target key/number", and by its Position.
	activitySpace = "autoscaling/activities"
	timelineSpace = "autoscaling/timeline"
)

// System is the part of systable.Table that a Store uses.
type System interface {
	Get(ctx context.Context, space, key string) (systable.Record, error)
	All(ctx context.Context, space string, r systable.Range) iter.Seq2[systable.Record, error]
	Commit(ctx context.Context, writes ...systable.Write) (systable.Revision, error)
}

// Record is the state of one target.
type Record struct {
	Key string `json:"-"`
	// Created is the target's creation time.
	Created time.Time         `json:"created"`
	Tags    map[string]string `json:"tags,omitempty"`
	// Actions are sorted by name.
	Actions []Action `json:"actions,omitempty"`
	// Applied is the latest bounds that capacity has been brought within.
	Applied  Bounds         `json:"applied,omitzero"`
	Tracking tracking.State `json:"tracking,omitzero"`
	// AtMaximum is set if the latest activity reports that the maximum prevents a scale-out.
	AtMaximum bool `json:"atMaximum,omitempty"`
	// Activities is the number of activities ever added.
	Activities int64 `json:"activities,omitempty"`

	revision systable.Revision
	added    []Activity
}

// Store is safe for concurrent use.
type Store struct{ system System }

// New returns a Store.
func New(system System) *Store { return &Store{system} }

func decode(stored systable.Record) (*Record, error) {
	r := &Record{Key: stored.Key, revision: stored.Revision}
	if err := json.Unmarshal(stored.Value, r); err != nil {
		return nil, fmt.Errorf("auto scaling record %s: %w", stored.Key, err)
	}
	return r, nil
}

// Get returns a target's record, which is empty if none is stored.
func (s *Store) Get(ctx context.Context, t Target) (*Record, error) {
	stored, err := s.system.Get(ctx, recordSpace, t.Key())
	if errors.Is(err, systable.ErrNotFound) {
		return &Record{Key: t.Key(), Created: time.UnixMilli(t.CreatedMillis)}, nil
	}
	if err != nil {
		return nil, err
	}
	return decode(stored)
}

// Records iterates in key order over the records whose keys have a prefix and are not below from.
// They may include those of targets that no longer exist.
func (s *Store) Records(ctx context.Context, prefix, from string) iter.Seq2[*Record, error] {
	return func(yield func(*Record, error) bool) {
		for stored, err := range s.system.All(ctx, recordSpace, systable.Range{Prefix: prefix, After: from[:max(0, len(from)-1)]}) {
			if err != nil {
				yield(nil, err)
				return
			}
			if stored.Key >= from && !yield(decode(stored)) {
				return
			}
		}
	}
}

// Update changes a target's record atomically. It calls change again after a conflict, and stores
// nothing if that fails.
func (s *Store) Update(ctx context.Context, t Target, change func(*Record) error) error {
	for {
		r, err := s.Get(ctx, t)
		if err != nil {
			return err
		}
		oldDue := r.dueKey()
		if err := change(r); err != nil {
			return err
		}
		if err := s.put(ctx, r, oldDue); !errors.Is(err, systable.ErrConflict) {
			return err
		}
	}
}

func (s *Store) put(ctx context.Context, r *Record, oldDue string) error {
	writes, err := s.activityWrites(ctx, r)
	if err != nil {
		return err
	}
	value, err := json.Marshal(r)
	if err != nil {
		return err
	}
	writes = append(writes, systable.Write{Space: recordSpace, Record: systable.Record{Key: r.Key, Value: value, Revision: r.revision}, Compare: true})
	if due := r.dueKey(); due != oldDue {
		if oldDue != "" {
			writes = append(writes, deletion(dueSpace, oldDue))
		}
		if due != "" {
			writes = append(writes, systable.Write{Space: dueSpace, Record: systable.Record{Key: due}})
		}
	}
	_, err = s.system.Commit(ctx, writes...)
	return err
}

func deletion(space, key string) systable.Write {
	return systable.Write{Space: space, Record: systable.Record{Key: key}, Delete: true}
}

// Delete removes a record with its activities. It returns systable.ErrConflict if the record has
// changed since it was read.
func (s *Store) Delete(ctx context.Context, r *Record) error {
	if r.revision == 0 {
		return nil
	}
	// The record goes last, because it is how an interrupted deletion is found.
	if err := s.deleteActivities(ctx, r.Key); err != nil {
		return err
	}
	writes := []systable.Write{{Space: recordSpace, Record: systable.Record{Key: r.Key, Revision: r.revision}, Delete: true, Compare: true}}
	if due := r.dueKey(); due != "" {
		writes = append(writes, deletion(dueSpace, due))
	}
	_, err := s.system.Commit(ctx, writes...)
	return err
}

func timeKey(t time.Time) string { return fmt.Sprintf("%016x", t.UnixMilli()) }

// dueKey is empty if no action will run again.
func (r *Record) dueKey() string {
	var first time.Time
	for _, a := range r.Actions {
		if !a.Next.IsZero() && (first.IsZero() || a.Next.Before(first)) {
			first = a.Next
		}
	}
	if first.IsZero() {
		return ""
	}
	return timeKey(first) + ":" + r.Key
}

// Due returns the keys of the targets that have a scheduled action to run.
func (s *Store) Due(ctx context.Context, now time.Time) (map[string]bool, error) {
	due := map[string]bool{}
	for entry, err := range s.system.All(ctx, dueSpace, systable.Range{Before: timeKey(now.Add(time.Millisecond))}) {
		if err != nil {
			return nil, err
		}
		_, key, _ := strings.Cut(entry.Key, ":")
		due[key] = true
	}
	return due, nil
}
