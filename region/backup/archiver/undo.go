package archiver

import (
	"context"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// undoSpace has an empty record, TABLE-ID/HOLDER, for each reader that needs old images.
const undoSpace = "pitr-undo"

// HoldUndo keeps the recording that BeginUndo starts from ending before a time. It replaces the
// holder's earlier time.
func (s *Service) HoldUndo(ctx context.Context, tableID, holder string, until time.Time) error {
	return s.env.System.Put(ctx, undoSpace, systable.Record{Key: tableID + "/" + holder, Expires: until})
}

// undoHeld assumes a hold if it cannot tell. The archiver asks again in its next round.
func (s *Service) undoHeld(ctx context.Context, t *catalog.Table) bool {
	holds, err := s.env.System.List(ctx, undoSpace, systable.Range{Prefix: t.ID + "/"})
	return err != nil || slices.ContainsFunc(holds, func(r systable.Record) bool { return r.Expires.After(s.now()) })
}

// BeginUndo makes a table with PITR archive the old image of each change after the returned time.
// Call HoldUndo first.
func (s *Service) BeginUndo(ctx context.Context, t *catalog.Table) (time.Time, error) {
	sum, err := s.summaries.get(ctx, t.PITR.ID)
	if err != nil {
		return time.Time{}, err
	}
	since, err := s.env.Feed.SetOldImages(ctx, t, sum.consumer(), true)
	return time.UnixMilli(since).UTC(), err
}

// Undo returns archive.Undo of all writes from the time of BeginUndo until now, or ErrNotReady.
func (s *Service) Undo(ctx context.Context, t *catalog.Table, since time.Time, keys archive.Range) (*archive.Iterator, error) {
	now, err := s.captures.barrier(ctx, t)
	if err != nil {
		return nil, err
	}
	p := pointIn(s.pitrDir(t), t.Table, "", time.UnixMilli(now))
	p.From = since
	src, err := s.findSource(ctx, &p)
	if err != nil {
		return nil, err
	}
	return s.archive.Undo(src, keys), nil
}
