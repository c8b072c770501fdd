package keyspace

import (
	"cmp"
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/internal/miniature"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// leastDrop is the fewest keys that are worth a drop, which makes a checkpoint and rewrites some SSTables.
var leastDrop = miniature.Size(2048, 16)

// CommitEmptied commits the batch that sets a partition's Meta.Emptied, and declares its items garbage.
func (r *Registry) CommitEmptied(b *engine.Batch, ks layout.Keyspace, group uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := garbage{keyspace: ks, group: group, itemsOnly: true}
	b.Put(d.key())
	if err := r.engine.Commit(b); err != nil {
		return err
	}
	r.mu.garbage[d] = nil
	return nil
}

// Drop frees the new garbage in bulk, if there is much of it. Sweep deletes the rest, or everything if Drop
// fails. The two must not run concurrently, and the same rules apply to both.
func (r *Registry) Drop(ctx context.Context) error {
	pending, spans, unreadable := r.planDrop()
	if len(spans) > 0 {
		var b engine.Batch
		for _, d := range pending {
			if d.group == 0 {
				b.Delete(positionKey(d.keyspace)) // or a restart would resume a partly dropped installation
			}
		}
		if err := r.engine.Commit(&b); err != nil {
			return err
		}
		if err := r.engine.Drop(ctx, spans); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, d := range pending {
		r.mu.dropped[d] = true
	}
	return unreadable
}

// planDrop returns the new garbage, and its key ranges if they are worth a drop. It leaves out the garbage
// whose ranges it cannot read.
func (r *Registry) planDrop() (planned []garbage, spans []engine.Span, unreadable error) {
	pending, groups, view := r.newGarbage()
	if view == nil {
		return nil, nil, nil
	}
	defer view.Close()
	for _, d := range pending {
		all, err := d.spans(view)
		if unreadable = cmp.Or(unreadable, err); err != nil {
			continue
		}
		planned = append(planned, d)
		for _, s := range all {
			if s.owner == nil || !isShared(view, d.keyspace, groups[d.keyspace], s.lo[layout.KeyspaceSize]) {
				spans = append(spans, engine.Span{Lo: s.lo, Hi: s.hi})
			}
		}
	}
	if hasFewKeys(view, spans) {
		spans = nil
	}
	return planned, spans, unreadable
}

// newGarbage returns what Drop has not handled. If there is any, it also returns the groups of each keyspace
// and a view of the same moment. A later view could show a parent as retired whose children are not listed.
func (r *Registry) newGarbage() (pending []garbage, groups map[layout.Keyspace][]uint64, view *engine.View) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for d := range r.mu.garbage {
		if _, busy := r.mu.installing[d.keyspace]; !busy && !r.mu.dropped[d] {
			pending = append(pending, d)
		}
	}
	if len(pending) == 0 {
		return nil, nil, nil
	}
	groups = make(map[layout.Keyspace][]uint64)
	for _, p := range r.mu.peers {
		groups[p.Keyspace] = append(groups[p.Keyspace], p.Group)
	}
	return pending, groups, r.engine.View()
}

// isShared reports whether any of the groups may have keys among those of another group in a section.
func isShared(view *engine.View, ks layout.Keyspace, groups []uint64, section byte) bool {
	return layout.Interleaved(section) && slices.ContainsFunc(groups, func(group uint64) bool {
		m, err := layout.ReadMeta(view, ks, group)
		return err != nil || !slices.Equal(layout.SectionRange(ks, section, &m))
	})
}

// hasFewKeys returns false for damaged ranges, because a drop need not read them.
func hasFewKeys(view *engine.View, spans []engine.Span) bool {
	keys := 0
	for _, s := range spans {
		it := view.IterateBounded(s.Lo, s.Hi, sweepSkips*leastDrop)
		for keys < leastDrop && it.Next() {
			keys++
		}
		if it.Close(); keys == leastDrop || it.Err() != nil {
			return false
		}
	}
	return true
}
