package store

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
)

// A target keeps its latest MaxActivities activities, each for ActivityRetention.
const (
	MaxActivities     = 1000
	ActivityRetention = 6 * 7 * 24 * time.Hour
)

// deletionsPerCommit is the size limit of a transaction.
const deletionsPerCommit = 100

// Activity is a change of capacity or bounds, or an attempt at one.
type Activity struct {
	// Target is the target's key, and Number counts its activities. Record.Add sets both.
	Target string `json:"target"`
	Number int64  `json:"number"`

	Time        time.Time `json:"time"`
	Description string    `json:"description"`
	Cause       string    `json:"cause"`
	Message     string    `json:"message,omitempty"`
	Failed      bool      `json:"failed,omitempty"`
	// Maximum, if set, is the bound that prevented a scale-out.
	Maximum int64 `json:"maximum,omitempty"`
}

// Position sorts activities from the newest to the oldest.
func (a Activity) Position() string {
	return fmt.Sprintf("%016x/%s/%016x", math.MaxInt64-a.Time.UnixMilli(), a.Target, math.MaxInt64-a.Number)
}

func (a Activity) key() string { return fmt.Sprintf("%s/%016x", a.Target, a.Number) }

func (a Activity) deletions() []systable.Write {
	return []systable.Write{deletion(activitySpace, a.key()), deletion(timelineSpace, a.Position())}
}

// Add stores an activity together with the record, within Store.Update.
func (r *Record) Add(a Activity) {
	r.Activities++
	r.AtMaximum = a.Maximum != 0
	a.Target, a.Number = r.Key, r.Activities
	r.added = append(r.added, a)
}

// activityWrites stores a record's new activities, and deletes those that they displace.
func (s *Store) activityWrites(ctx context.Context, r *Record) ([]systable.Write, error) {
	var writes []systable.Write
	for _, a := range r.added {
		value, err := json.Marshal(a)
		if err != nil {
			return nil, err
		}
		expires := a.Time.Add(ActivityRetention)
		writes = append(writes,
			systable.Write{Space: activitySpace, Record: systable.Record{Key: a.key(), Value: value, Expires: expires}},
			systable.Write{Space: timelineSpace, Record: systable.Record{Key: a.Position(), Value: value, Expires: expires}})
		if a.Number <= MaxActivities {
			continue
		}
		oldest := Activity{Target: a.Target, Number: a.Number - MaxActivities}
		stored, err := s.system.Get(ctx, activitySpace, oldest.key())
		if errors.Is(err, systable.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(stored.Value, &oldest); err != nil {
			return nil, err
		}
		writes = append(writes, oldest.deletions()...)
	}
	return writes, nil
}

// ActivitiesOf iterates over the activities of a target, oldest first.
func (s *Store) ActivitiesOf(ctx context.Context, key string) iter.Seq2[Activity, error] {
	return s.activities(ctx, activitySpace, systable.Range{Prefix: key + "/"})
}

// Timeline iterates over the activities of all targets after a position. They may include those of
// targets that no longer exist.
func (s *Store) Timeline(ctx context.Context, after string) iter.Seq2[Activity, error] {
	return s.activities(ctx, timelineSpace, systable.Range{After: after})
}

func (s *Store) activities(ctx context.Context, space string, r systable.Range) iter.Seq2[Activity, error] {
	return func(yield func(Activity, error) bool) {
		for stored, err := range s.system.All(ctx, space, r) {
			var a Activity
			if err == nil {
				err = json.Unmarshal(stored.Value, &a)
			}
			if !yield(a, err) {
				return
			}
		}
	}
}

func (s *Store) deleteActivities(ctx context.Context, key string) error {
	var writes []systable.Write
	for a, err := range s.ActivitiesOf(ctx, key) {
		if err != nil {
			return err
		}
		writes = append(writes, a.deletions()...)
	}
	for batch := range slices.Chunk(writes, deletionsPerCommit) {
		if _, err := s.system.Commit(ctx, batch...); err != nil {
			return err
		}
	}
	return nil
}
