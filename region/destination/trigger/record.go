package trigger

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// space has a record for each mapping, by UUID.
	space = "triggers"
	// guardKey is an empty record that every creation and update rewrites, which serializes them.
	guardKey = "~guard"
)

// record is a mapping as it is stored, in JSON.
type record struct {
	Mapping
	// TableID is the region's ID of the table. Stream is a copy, because held records can outlive
	// the catalog's.
	TableID string        `json:"TableID"`
	Table   string        `json:"Table"`
	Stream  schema.Stream `json:"Stream"`
	// Version counts the changes of Mapping.
	Version uint64 `json:"Version"`
	// Started is when the mapping was created or last resumed, or zero if that is LastModified. An earlier
	// release drops it when it rewrites the record.
	Started time.Time `json:"Started,omitzero"`

	// The nodes that deliver the mapping report the rest.
	Processed bool                           `json:"Processed,omitempty"`
	Lost      uint64                         `json:"Lost,omitempty"`
	Discarded uint64                         `json:"Discarded,omitempty"`
	Problems  map[cluster.NodeID]nodeProblem `json:"Problems,omitempty"`

	revision systable.Revision
}

func (r *record) started() time.Time {
	if r.Started.IsZero() {
		return r.LastModified
	}
	return r.Started
}

// nodeProblem is a node's latest failure. The node renews it while it lasts.
type nodeProblem struct {
	Text    string    `json:"Text"`
	Since   time.Time `json:"Since"`
	Renewed time.Time `json:"Renewed"`
}

func notFound(uuid string) error {
	return errorf(ErrNotFound, "The event source mapping %.64s does not exist", uuid)
}

func (r *record) encode() systable.Record {
	value, err := json.Marshal(r)
	if err != nil {
		panic(err) // strings, numbers and times of the region's clock
	}
	stored := systable.Record{Key: r.UUID, Value: value, Revision: r.revision}
	if r.State == Creating {
		stored.Expires = r.LastModified.Add(2 * createTimeout)
	}
	return stored
}

func decode(stored systable.Record) (*record, error) {
	r := &record{revision: stored.Revision}
	if err := json.Unmarshal(stored.Value, r); err != nil {
		return nil, fmt.Errorf("decode event source mapping %s: %w", stored.Key, err)
	}
	r.Member, _ = schema.SplitName(r.Table)
	return r, nil
}

func (s *Service) get(ctx context.Context, uuid string) (*record, error) {
	stored, err := s.opts.System.Get(ctx, space, uuid)
	if errors.Is(err, systable.ErrNotFound) || uuid == guardKey {
		return nil, notFound(uuid)
	}
	if err != nil {
		return nil, err
	}
	return decode(stored)
}

func (s *Service) list(ctx context.Context) ([]*record, error) {
	stored, err := s.opts.System.List(ctx, space, systable.Range{Before: guardKey})
	if err != nil {
		return nil, err
	}
	all := make([]*record, len(stored))
	for i := range stored {
		if all[i], err = decode(stored[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// announce makes all nodes reload the mappings.
func (s *Service) announce(ctx context.Context) error {
	return s.setMarker(ctx, func(uint64) uint64 { return rand.Uint64()>>11 | 1 })
}

func (s *Service) setMarker(ctx context.Context, next func(old uint64) uint64) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	return s.opts.Node().Catalog().Update(ctx, func(txn *catalog.Txn) error {
		region := txn.State().Region
		if marker := next(region.Triggers); marker != region.Triggers {
			region.Triggers = marker
			txn.PutRegion(&region)
		}
		return nil
	})
}

// view returns a mapping with its LastProcessingResult.
func (s *Service) view(r *record) Mapping {
	m := r.Mapping
	switch p := s.problemOf(r); {
	case p.Text != "":
		m.LastProcessingResult = "PROBLEM: " + p.Text
	case r.Processed:
		m.LastProcessingResult = "OK"
	default:
		m.LastProcessingResult = "No records processed"
	}
	return m
}

// problemOf returns the newest problem that a node still reports, or else that the stream has ended.
func (s *Service) problemOf(r *record) (newest nodeProblem) {
	for _, p := range r.Problems {
		if !p.expired(s.now()) && p.Since.After(newest.Since) {
			newest = p
		}
	}
	if err := s.streamProblem(r); errors.Is(err, errStreamGone) || err != nil && newest.Text == "" {
		return nodeProblem{Text: err.Error()}
	}
	return newest
}

var errStreamEnded = errors.New("the stream has been disabled or its table deleted, so there are no new records")

// streamProblem says why a mapping gets no new records, as far as this node can tell.
func (s *Service) streamProblem(r *record) error {
	at, err := s.locate(r)
	if err != nil {
		return err
	}
	// A catalog that is behind may not list the stream yet.
	if last := at.Table.LatestStream(); last != nil && (last.ID > r.Stream.ID || last.ID == r.Stream.ID && last.ClosedMillis != 0) {
		return errStreamEnded
	}
	return nil
}
