package archive

import (
	"cmp"
	"context"
	"io"
	"slices"
)

// Changes iterates over the keys written in (src.From, src.Time]. Records have the last item, which
// is nil after a deletion, and no old item. Unlike Diff, it reads only the period's segments, so its
// cost depends on neither the table's size nor the snapshot's age.
func (a *Archive) Changes(src *Source, keys Range) *Iterator {
	return &Iterator{archive: a, source: src.withoutSnapshot(), keys: keys, base: src.From, mode: changesMode}
}

func (s *Source) withoutSnapshot() *Source {
	period := *s
	period.Snapshot = Snapshot{Start: s.From, End: s.From}
	return &period
}

func (it *Iterator) nextChange(ctx context.Context) (Record, error) {
	if it.change.Key == nil {
		return Record{}, io.EOF
	}
	return it.fold(ctx)
}

// LimitChanges moves src.Time back until Changes reads about maxBytes, and returns the size of the
// segments up to there. The period stays non-empty. A size of 0 means that it has no changes.
func (a *Archive) LimitChanges(ctx context.Context, src *Source, maxBytes int64) (size int64, err error) {
	if src.From == src.Time {
		return 0, nil
	}
	var all []Ref
	for _, p := range src.Partitions {
		segments, err := a.segments(ctx, src.withoutSnapshot(), p)
		if err != nil {
			return 0, err
		}
		all = append(all, segments...)
	}
	slices.SortFunc(all, func(r, s Ref) int { return cmp.Compare(r.Max, s.Max) })
	for _, segment := range all {
		if size += segment.Bytes; size >= maxBytes {
			src.Time = min(src.Time, Time(segment.Max))
			break
		}
	}
	return size, nil
}
