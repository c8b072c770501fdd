package archive

import (
	"bytes"
	"context"
	"slices"
)

// work is the cost of reading some objects.
type work struct{ bytes, requests int64 }

func (w *work) add(other work) { w.bytes, w.requests = w.bytes+other.bytes, w.requests+other.requests }

// span is work that belongs to a key range.
type span struct {
	keys Range
	work
}

// planner holds the possible ends of tasks, each with the work that ends there, and the work that
// every task within a range repeats.
type planner struct{ cuts, shared []span }

// Plan divides a source into consecutive ranges of about taskBytes that cover all keys.
//
// Segments are unsorted, so a cut inside a partition makes one more task read all of its changes.
// Plan cuts only after at least as many bytes and requests, which keeps both within twice the input.
func (a *Archive) Plan(ctx context.Context, src *Source, taskBytes int64) ([]Task, error) {
	parts, err := a.readParts(ctx, src.Dir, src.Snapshot)
	if err != nil {
		return nil, err
	}
	var pl planner
	for _, p := range parts {
		index, uncut := span{keys: p.Range}, span{keys: p.Range}
		var following Ref
		err := a.walk(ctx, src.Dir, p.Items, 0, func(ref Ref, isPage bool) {
			if isPage {
				index.requests++
				return
			}
			// A few cuts per task suffice, and keep the memory independent of the table's size.
			if ref.Max < following.Min && uncut.bytes >= taskBytes/16 {
				pl.cuts, uncut = append(pl.cuts, uncut), span{keys: Range{Hi: hashKey(following.Min)}}
			}
			uncut.add(work{ref.Bytes, 1})
			following = ref
		})
		if err != nil {
			return nil, err
		}
		pl.cuts, pl.shared = append(pl.cuts, uncut), append(pl.shared, index)
	}
	for _, p := range src.Partitions {
		changes := span{keys: p.Range}
		err := a.walk(ctx, src.Dir, p.Changes, src.Snapshot.firstChange(), func(ref Ref, isPage bool) {
			if isPage || src.needs(ref) {
				changes.add(work{ref.Bytes, 1})
			}
		})
		if err != nil {
			return nil, err
		}
		pl.cuts, pl.shared = append(pl.cuts, changes), append(pl.shared, changes)
	}
	return pl.tasks(max(1, taskBytes)), nil
}

func (pl *planner) tasks(taskBytes int64) (tasks []Task) {
	slices.SortStableFunc(pl.cuts, func(c, d span) int { return bytes.Compare(c.keys.Hi, d.keys.Hi) })
	var lo []byte
	var task, last work
	for i, c := range pl.cuts {
		key := c.keys.Hi
		if len(key) == 0 {
			last.add(c.work)
			continue
		}
		if task.add(c.work); task.bytes < taskBytes || i+1 < len(pl.cuts) && bytes.Equal(key, pl.cuts[i+1].keys.Hi) {
			continue
		}
		if again := pl.repeated(key); task.bytes >= again.bytes && task.requests >= again.requests {
			tasks = append(tasks, Task{Range: Range{Lo: lo, Hi: key}, Bytes: task.bytes})
			lo, task = key, work{}
		}
	}
	return append(tasks, Task{Range: Range{Lo: lo}, Bytes: task.bytes + last.bytes})
}

// repeated is the work that the tasks on both sides of key need.
func (pl *planner) repeated(key []byte) (sum work) {
	for _, s := range pl.shared {
		if s.keys.Contains(key) && !bytes.Equal(s.keys.Lo, key) {
			sum.add(s.work)
		}
	}
	return sum
}
