package archiver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

const (
	// handoverPartBytes leaves room in a record for the base64 encoding.
	handoverPartBytes = systable.MaxValueBytes * 2 / 3
	// concurrentParts is how many parts are written at a time.
	concurrentParts = 8
)

// errLostHandover means that the system table lacks a handover that the partitions refer to.
var errLostHandover = &brokenError{reason: reasonRollback}

// handovers lists the sets of partitions that a capture's table has left, oldest first. An entry
// counts only once sinkState.Moves includes it, since a conversion can be rolled back.
type handovers struct {
	capture
	Former []handover `json:"former"`
}

// handover refers to what a capture uploaded from one set of partitions. That takes up to several
// KiB per partition, so it is stored in parts, which are written first and never change.
type handover struct {
	ID       string       `json:"id"`
	Parts    int          `json:"parts"`
	Resolved archive.Time `json:"resolved"`
	// Confirmed is the cut-over whose new partitions all had the consumer before their first write.
	Confirmed string `json:"confirmed,omitempty"`
}

// handoverPart is a piece of the JSON of an uploaded.
type handoverPart struct {
	capture
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
	Data    []byte    `json:"data"`
}

func partKey(c capture, id string, index int) string {
	return fmt.Sprintf("%s/%s/%d", c.consumer(), id, index)
}

// saveHandover stores u as the entry that follows a number of earlier ones.
func (m *captureManager) saveHandover(ctx context.Context, c capture, earlier int, u uploaded) error {
	entry, err := m.saveParts(ctx, c, u)
	if err != nil {
		return err
	}
	_, err = m.handovers.table.Update(ctx, m.handovers.space, c.consumer(), func(rec *systable.Record) (err error) {
		h := &handovers{capture: c}
		if rec.Revision != 0 {
			if h, err = decode[handovers](rec.Value); err != nil {
				return err
			}
		}
		switch n := len(h.Former); {
		case n < earlier:
			return errLostHandover
		case n > 0 && h.Former[n-1].Resolved > u.Resolved:
			return errTakenOver
		case n > earlier: // a repetition that fails must not undo an earlier success
			entry.Confirmed = h.Former[earlier].Confirmed
		}
		h.Former = append(h.Former[:earlier], entry)
		rec.Value, err = json.Marshal(h)
		return err
	})
	return err
}

func (m *captureManager) saveParts(ctx context.Context, c capture, u uploaded) (handover, error) {
	data, err := json.Marshal(u)
	if err != nil {
		return handover{}, err
	}
	parts := slices.Collect(slices.Chunk(data, handoverPartBytes))
	entry := handover{ID: m.newID(), Parts: len(parts), Resolved: u.Resolved}
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(concurrentParts)
	for i, part := range parts {
		writers.Go(func() error {
			return m.handoverParts.put(ctx, partKey(c, entry.ID, i), &handoverPart{c, entry.ID, m.now(), part})
		})
	}
	return entry, writers.Wait()
}

// loadHandovers returns what the entries refer to.
func (m *captureManager) loadHandovers(ctx context.Context, c capture, entries []handover) ([]uploaded, error) {
	sets := make([]uploaded, len(entries))
	for i, entry := range entries {
		var data []byte
		for index := range entry.Parts {
			part, err := m.handoverParts.get(ctx, partKey(c, entry.ID, index))
			if errors.Is(err, ErrNotFound) {
				return nil, errLostHandover
			} else if err != nil {
				return nil, err
			}
			data = append(data, part.Data...)
		}
		u, err := decode[uploaded](data)
		if err != nil {
			return nil, err
		}
		sets[i] = *u
	}
	return sets, nil
}
