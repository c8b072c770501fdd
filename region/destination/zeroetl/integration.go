package zeroetl

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/destination/zeroetl/sqldb"
	"github.com/roundtabledb/roundtable/storage"
)

// space holds the integrations in the system table, by name.
const space = "integrations"

// State is an integration's phase.
type State string

// The states of an integration.
const (
	// Loading precedes the first load's end. The target table does not exist yet.
	Loading State = "LOADING"
	Active  State = "ACTIVE"
	// Reloading leaves the target at its watermark until the new copy is complete.
	Reloading State = "RELOADING"
	// Stopped says that the source table was deleted, and its archive has nothing more to apply.
	Stopped  State = "STOPPED"
	Deleting State = "DELETING"
)

// Integration is the stored record of an integration.
type Integration struct {
	Name      string      `json:"name"`
	Table     string      `json:"table"`
	TableID   string      `json:"tableId"`
	Warehouse string      `json:"warehouse"`
	Target    sqldb.Table `json:"target"`
	Created   time.Time   `json:"created"`
	// RefreshSeconds is the refresh interval. With 0, changes are applied continuously.
	RefreshSeconds int64 `json:"refreshSeconds,omitempty"`
	Status
	// Node runs the integration until LeaseExpires. The lease only avoids duplicate work: the
	// warehouse rejects the writes of a stale runner.
	Node         cluster.NodeID `json:"node,omitempty"`
	LeaseExpires time.Time      `json:"leaseExpires,omitzero"`
}

// Status is what the runner last reported.
type Status struct {
	State State `json:"state"`
	// Watermark is the time at which the source equaled the target. It is zero before the first load.
	Watermark time.Time `json:"watermark,omitzero"`
	// Stored is the position in the warehouse's state table. The source has no changes between it and
	// Watermark. It is recorded only with a refresh interval.
	Stored StoredPosition `json:"stored,omitzero"`
	// NextRefresh is when changes are next applied. It stays in the past until that has succeeded.
	NextRefresh time.Time `json:"nextRefresh,omitzero"`
	sqldb.Counts
	// Archive is the source's latest archive. The catalog forgets it when the table is deleted.
	Archive archive.Dir `json:"archive,omitzero"`
	// Job is the load in progress, and Progress its fraction from 0 to 1.
	Job      string  `json:"job,omitempty"`
	Progress float64 `json:"progress,omitempty"`
	// ReloadReason explains the current or latest reload.
	ReloadReason string `json:"reloadReason,omitempty"`
	// Failing says that LastError has not been resolved.
	Failing       bool      `json:"failing"`
	LastError     string    `json:"lastError,omitempty"`
	LastErrorTime time.Time `json:"lastErrorTime,omitzero"`
}

// StoredPosition is sqldb.Position in a record.
type StoredPosition struct {
	Archive   string `json:"archive"`
	Watermark int64  `json:"watermarkMs"`
}

// Description is an integration at a moment.
type Description struct {
	Integration
	// LagSeconds is the age of the watermark, or of the integration before its first load.
	LagSeconds float64 `json:"lagSeconds"`
	// OverdueSeconds is the part of the lag that the intervals of refreshes and of the archive do not explain.
	OverdueSeconds float64 `json:"overdueSeconds"`
}

func (i *Integration) id() string { return i.Target.Owner }

// unredacted matches a data error that a node of cluster version 8 has stored, whole or truncated.
var unredacted = regexp.MustCompile(`(?s)ERROR: (?:.*( \(SQLSTATE (?:22|23|P0|XX)...\))$|.{800,})`)

func (i *Integration) describe(now time.Time) Description {
	d := Description{Integration: *i}
	d.LastError = unredacted.ReplaceAllString(d.LastError, "the message may quote an item, and is withheld$1")
	since := i.Watermark
	if since.IsZero() {
		since = i.Created
	}
	lag := max(0, now.Sub(since).Round(time.Millisecond))
	d.LagSeconds, d.OverdueSeconds = lag.Seconds(), i.overdue(now, lag).Round(time.Millisecond).Seconds()
	if i.State != Deleting && i.State != Disabled && now.After(i.LeaseExpires.Add(lease)) {
		d.Node = ""
		d.fail(now, fmt.Errorf("no node is running the integration: set --warehouse %s=URL on the nodes", i.Warehouse))
	}
	return d
}

func (s *Status) fail(now time.Time, err error) {
	s.Failing, s.LastError, s.LastErrorTime = true, fmt.Sprintf("%.1000s", err), now.UTC()
}

func notFound(name string) error {
	return storage.Errorf(storage.ResourceNotFound, "integration %q does not exist", name)
}

func isNotFound(err error) bool { return storage.KindOf(err) == storage.ResourceNotFound }

func (s *Service) get(ctx context.Context, name string) (*Integration, error) {
	r, err := s.env.System.Get(ctx, space, name)
	if errors.Is(err, systable.ErrNotFound) {
		return nil, notFound(name)
	} else if err != nil {
		return nil, err
	}
	return decode[Integration](r.Value)
}

// live returns an integration's current record, or a not-found error once its deletion has begun.
func (s *Service) live(ctx context.Context, i *Integration) (*Integration, error) {
	stored, err := s.get(ctx, i.Name)
	if err == nil && (stored.id() != i.id() || stored.State == Deleting) {
		return nil, notFound(i.Name)
	}
	return stored, err
}

func (s *Service) list(ctx context.Context) (all []*Integration, _ error) {
	for r, err := range s.env.System.All(ctx, space, systable.Range{}) {
		if err != nil {
			return nil, err
		}
		i, err := decode[Integration](r.Value)
		if err != nil {
			return nil, err
		}
		all = append(all, i)
	}
	return all, nil
}

// update changes an integration's record atomically, but not that of a later one with its name.
func (s *Service) update(ctx context.Context, i *Integration, change func(*Integration) error) (stored *Integration, err error) {
	_, err = s.env.System.Update(ctx, space, i.Name, func(r *systable.Record) (err error) {
		if r.Revision == 0 {
			return notFound(i.Name)
		}
		if stored, err = decode[Integration](r.Value); err != nil {
			return err
		}
		if stored.id() != i.id() {
			return notFound(i.Name)
		}
		err = change(stored)
		r.Value = encode(stored)
		return err
	})
	return stored, err
}

// remove deletes an integration's record, but not that of a later one with its name.
func (s *Service) remove(ctx context.Context, i *Integration) error {
	for {
		r, err := s.env.System.Get(ctx, space, i.Name)
		if errors.Is(err, systable.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		if stored, err := decode[Integration](r.Value); err != nil || stored.id() != i.id() {
			return err
		}
		if err := s.env.System.CompareAndDelete(ctx, space, i.Name, r.Revision); !errors.Is(err, systable.ErrConflict) {
			return err
		}
	}
}

func encode(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("warehouse: encode %T: %v", v, err))
	}
	return data
}

func decode[T any](data []byte) (*T, error) {
	v := new(T)
	if err := json.Unmarshal(data, v); err != nil {
		return nil, fmt.Errorf("decode %T: %w", *v, err)
	}
	return v, nil
}
