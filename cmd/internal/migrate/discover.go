package migrate

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// All shards are listed every listInterval, or every listIntervalPerPage for each page if that is longer.
	listInterval        = 10 * time.Second
	listIntervalPerPage = 5 * time.Second
	// The children of a closed shard may appear late and one by one. They are looked up again after
	// relistInterval, and then less often until the shard has been closed for siblingTimeout.
	relistInterval = 500 * time.Millisecond
	siblingTimeout = 30 * time.Second
	// childlessInterval is the longest pause between lookups that have found no child.
	childlessInterval = 2 * time.Second
	// quickPages is the most pages that a cutover lists again in any case. They take two seconds.
	quickPages = 10
	// holeTimeout is how long the lineage may have a hole.
	holeTimeout = 2 * time.Minute
	// discoveryTick is how often the need for a listing or a lookup is checked.
	discoveryTick = 100 * time.Millisecond
)

// discovery is what a follower knows about the completeness of its shards. It is guarded by state.mu.
type discovery struct {
	// listed is when the last listing of all shards began, and pages how many requests it took.
	listed time.Time
	pages  int
	// first is when the first listing began. A shard that had just closed by then is not in ended.
	first time.Time
	// hole describes a shard of that listing whose parent is unknown.
	hole string
	// ended has the shards that were read to their end, and may have children that are still unknown.
	ended map[string]*shardPosition
	// unfiltered means that the source cannot list the children of one shard.
	unfiltered bool
	// settled is the time after which a cutover needs a lookup of each shard in ended.
	settled time.Time
}

// checked returns when the last request began that would have shown a shard's children.
func (d *discovery) checked(s *shardPosition) time.Time { return later(s.lookedUp, d.listed) }

// isDue reports whether the children of an ended shard must be looked up now.
func (d *discovery) isDue(s *shardPosition) bool {
	age, longest := d.checked(s).Sub(s.closed), listInterval
	if s.State == shardEnded {
		longest = childlessInterval
	}
	awaited := d.checked(s).Before(d.settled) && time.Now().After(d.settled)
	return age < 0 || awaited || time.Since(d.checked(s)) >= min(max(2*age, relistInterval), longest)
}

// due returns the number of lookups that are due, and the most urgent one: a shard without a child, if there is one.
func (d *discovery) due() (count int, next string) {
	for id, s := range d.ended {
		if s.State == shardDone && d.checked(s).Sub(s.closed) >= siblingTimeout {
			delete(d.ended, id)
		} else if d.isDue(s) {
			count++
			if n := d.ended[next]; n == nil || s.State == shardEnded && n.State != shardEnded || s.State == n.State && d.checked(s).Before(d.checked(n)) {
				next = id
			}
		}
	}
	return count, next
}

// prefersListing reports whether a listing of all shards must replace so many lookups, or is cheaper.
func (d *discovery) prefersListing(due int) bool { return due > 0 && d.unfiltered || due > d.pages }

func (d *discovery) needsListing() bool {
	for _, s := range d.ended { // the filter is not the last word on a shard without children
		if s.State == shardEnded && time.Since(later(s.closed, d.listed)) > max(listInterval, time.Duration(d.pages)*time.Second) {
			return true
		}
	}
	if d.awaitsListing() && time.Now().After(d.settled) || d.isNew() && time.Since(d.first) >= siblingTimeout {
		return true
	}
	due, _ := d.due()
	return d.hole != "" || d.prefersListing(due) || time.Since(d.listed) >= max(listInterval, time.Duration(d.pages)*listIntervalPerPage)
}

// isComplete distrusts the first lookup after a shard has closed, which may have only one of two children.
func (d *discovery) isComplete() bool {
	for _, s := range d.ended {
		if s.State == shardEnded || d.checked(s).Sub(s.closed) < relistInterval {
			return false
		}
	}
	return !d.listed.IsZero() && d.hole == ""
}

// isNew reports whether the listings may lack a late child of a shard that closed before the first.
func (d *discovery) isNew() bool { return d.listed.Sub(d.first) < siblingTimeout }

// awaitsListing reports whether a cutover needs another listing of all shards.
func (d *discovery) awaitsListing() bool {
	return d.listed.Before(d.settled) && (d.pages <= quickPages || d.isNew())
}

// isSettled reports whether all shards that may still get another child were looked up after d.settled.
func (d *discovery) isSettled() bool {
	for _, s := range d.ended {
		if d.checked(s).Before(d.settled) {
			return false
		}
	}
	return !d.awaitsListing()
}

// isBusy reports whether the lookups that a cutover needs would take longer than readyLag.
func (d *discovery) isBusy() bool {
	requests := min(len(d.ended), d.pages)
	if d.isNew() {
		requests = d.pages
	}
	return time.Duration(requests)*describeInterval > readyLag
}

// lasting describes a hole that has outlived holeTimeout. holeSince is when the listings began to have d.hole.
func (d *discovery) lasting(holeSince time.Time) string {
	for id, s := range d.ended {
		if s.State == shardEnded && d.listed.Sub(s.closed) > holeTimeout {
			return fmt.Sprintf("shard %s has ended without a successor", id)
		}
	}
	if d.listed.Sub(holeSince) > holeTimeout {
		return d.hole
	}
	return ""
}

// watchShards lists all shards now and then, and starts a reader for each one whose parent is finished.
func (f *follower) watchShards(ctx context.Context) error {
	for checked, holeSince := (time.Time{}), time.Now(); ; {
		var list bool
		if f.locked(func() { list = f.shards.needsListing() }); list || time.Since(checked) >= listInterval {
			if _, err := f.checkTables(ctx); err != nil {
				return err
			}
			checked = time.Now()
		}
		if list {
			if err := f.relist(ctx, &holeSince); err != nil {
				return err
			}
		}
		if !loop.Sleep(ctx, relistInterval) {
			return context.Cause(ctx)
		}
	}
}

func (f *follower) relist(ctx context.Context, holeSince *time.Time) (err error) {
	began := time.Now()
	listed, pages, err := f.Source.listShards(ctx, f.state.Stream.ARN, "")
	if err != nil {
		return err
	}
	f.locked(func() {
		d := &f.shards
		if d.hole == "" {
			*holeSince = began
		}
		d.first = cmp.Or(d.first, began)
		d.listed, d.pages, d.hole = began, pages, f.state.Stream.merge(listed, began)
		f.startReadersLocked(ctx)
		if hole := d.lasting(*holeSince); hole != "" {
			err = fmt.Errorf("%w: %s, so the stream may have been trimmed past the copy's position", errGap, hole)
		}
	})
	return err
}

// watchChildren looks up the children of the shards that end, which spares a listing of all shards.
func (f *follower) watchChildren(ctx context.Context) {
	for loop.Sleep(ctx, discoveryTick) {
		var parent string
		f.locked(func() {
			if f.shards.listed.IsZero() || len(f.shards.ended) == 0 {
				return
			}
			f.startReadersLocked(ctx)
			if due, next := f.shards.due(); !f.shards.prefersListing(due) {
				parent = next
			}
		})
		if parent != "" {
			f.lookUpChildren(ctx, parent)
		}
	}
}

// lookUpChildren leaves errors to the listing of all shards, which fails too unless the filter has caused them.
func (f *follower) lookUpChildren(ctx context.Context, parent string) {
	began := time.Now()
	children, _, err := f.Source.listShards(ctx, f.state.Stream.ARN, parent)
	if err != nil && ctx.Err() == nil {
		f.Console.printf("note: from now on, all shards are listed whenever one ends: %v", err)
	}
	f.locked(func() {
		if f.shards.unfiltered = err != nil; err != nil {
			return
		}
		if s := f.shards.ended[parent]; s != nil {
			s.lookedUp = began
			f.state.Stream.add(children)
			f.startReadersLocked(ctx)
		}
	})
}

func (f *follower) startReadersLocked(ctx context.Context) {
	stream := f.state.Stream
	stream.retireParents()
	for id, s := range stream.Shards {
		if s.started || s.State != shardReading || !stream.isCurrent(s) {
			continue
		}
		if parent := stream.Shards[s.Parent]; parent != nil && s.Iterator == "" && s.Next == seekAt(s.First) {
			s.Through, s.NextThrough = parent.Through, parent.Through
		}
		s.started = true
		f.group.Go(func() error { return f.readShard(ctx, id, s) })
	}
}
