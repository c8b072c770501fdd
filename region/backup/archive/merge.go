package archive

import (
	"context"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// A partition that is written continuously uploads a small segment in every interval. Its writer replaces those at
// the end of the chain with one, so that restores and verification need few requests. See "Merging" in
// docs/design/archive.md.

const (
	// defaultMinMerged is the fewest segments that are worth an upload.
	defaultMinMerged = 16
	// maxMergedPeriod keeps old changes from outliving the recovery period in a segment with new ones.
	maxMergedPeriod = 24 * time.Hour
	// maxMerges limits the concurrent merges of an Archive, each of which holds up to three blocks.
	maxMerges = 2
	// mergeTimeout keeps a slow store from delaying new changes for long.
	mergeTimeout = 20 * time.Second
)

// uploads counts the segments that a segment was made of.
func (r Ref) uploads() int64 { return max(1, r.Merged) }

// mergeable returns the last segments of a list that may become one. A segment joins those after it only once they
// are made of as many uploads, so each change is rewritten a logarithmic number of times.
func (a *Archive) mergeable(refs []Ref) []Ref {
	merged, first := Ref{Min: math.MaxUint64}, len(refs)
	for ; first > 0; first-- {
		r := refs[first-1]
		if r.uploads() > merged.uploads() {
			break
		}
		merged = merged.with(r)
		if merged.Bytes > int64(a.blockBytes) || merged.Max-merged.Min > uint64(maxMergedPeriod.Milliseconds()) {
			break
		}
	}
	return refs[first:]
}

// with adds a segment to the description of a merged one.
func (r Ref) with(segment Ref) Ref {
	r.Bytes, r.Merged = r.Bytes+segment.Bytes, r.Merged+segment.uploads()
	r.Min, r.Max = min(r.Min, segment.Min), max(r.Max, segment.Max)
	return r
}

// mergeTail replaces the last segments of the newest index page with one, if that is worthwhile. Otherwise it returns
// the page unchanged, also if the store fails: merging can wait, and the store's health shows the error.
func (a *Archive) mergeTail(ctx context.Context, dir Dir, folder string, p page) page {
	tail := a.mergeable(p.Refs)
	if len(tail) < a.minMerged || !a.merges.TryAcquire(1) {
		return p
	}
	defer a.merges.Release(1)
	ctx, cancel := context.WithTimeout(ctx, mergeTimeout)
	defer cancel()
	tail, blocks, err := a.readTail(ctx, dir, tail)
	if err != nil || len(tail) < a.minMerged {
		return p
	}
	merged := Ref{ID: folder + uniqueName(), Min: math.MaxUint64}
	for _, r := range tail {
		merged = merged.with(r)
	}
	payload := codec.AppendBytes(make([]byte, 0, merged.Bytes), blocks[0].previous)
	for _, b := range blocks {
		payload = append(payload, b.r.Rest...)
	}
	merged.Bytes = int64(len(payload))
	if merged.Sum, err = a.objects.put(ctx, dir.Region, dir.in(dataArea)+merged.ID, payload); err != nil {
		return p
	}
	p.Refs = append(slices.Clip(p.Refs[:len(p.Refs)-len(tail)]), merged)
	return p
}

// readTail downloads the segments that follow the last unreadable one. That one may have expired, so it is left to
// verification to report it.
func (a *Archive) readTail(ctx context.Context, dir Dir, refs []Ref) ([]Ref, []block, error) {
	blocks := make([]block, len(refs))
	for end := len(refs); end > 0; end -= maxRequests {
		var group errgroup.Group
		start := max(0, end-maxRequests)
		for i := start; i < end; i++ {
			group.Go(func() error {
				name := dir.in(dataArea) + refs[i].ID
				payload, _, err := a.objects.get(ctx, name, refs[i].Sum)
				if err == nil {
					blocks[i], err = openBlock(name, payload)
				}
				if Permanent(err) {
					return nil
				}
				return err
			})
		}
		if err := group.Wait(); err != nil {
			return nil, nil, err
		}
		for i := end - 1; i >= start; i-- {
			if !blocks[i].more() {
				return refs[i+1:], blocks[i+1:], nil
			}
		}
	}
	return refs, blocks, nil
}
