package relocate

import (
	"context"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
)

const (
	// ancestorRecords and ancestorBytes limit a batch of an ancestor's stream records.
	ancestorRecords = command.MaxImportRecords / 2
	ancestorBytes   = 2 << 20
	// keepAll is the ImportBatch.FirstEvent with which a target deletes no stream record.
	keepAll = 1
)

// Ancestor is a retired partition. Its stream records no longer change, except that they expire.
type Ancestor struct {
	// End is the number that follows its last record.
	End    uint64
	Events func(ctx context.Context, from uint64, limit, maxBytes int) (journal.Events, error)
}

// copyAncestor copies one batch of an ancestor's stream records.
func (c *copier) copyAncestor(ctx context.Context, a Ancestor) error {
	reading, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	found, err := a.Events(reading, c.cursor.Event, ancestorRecords, ancestorBytes)
	if err != nil {
		return err
	}
	b := &command.ImportBatch{Next: c.cursor, FirstEvent: keepAll}
	b.Next.Step++
	if found.First > c.cursor.Event { // earlier records have expired
		b.FirstEvent, b.Next.Event = found.First, found.First
	}
	for _, e := range found.Events {
		if e.Seq != b.Next.Event {
			break
		}
		b.Events = append(b.Events, e.Export())
		b.Next.Event++
	}
	if b.Next.Event == c.cursor.Event {
		return storage.Errorf(storage.Unavailable, "a closed shard did not return stream record %d", c.cursor.Event)
	}
	return c.deliver(ctx, b)
}
