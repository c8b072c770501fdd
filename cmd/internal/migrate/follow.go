package migrate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const saveInterval = time.Second

// follower scans the source and then applies its stream, with one goroutine per current shard.
//
// The stream's position precedes the scan, and nothing is applied until the scan has ended. The last
// write of each item therefore comes from its last record, or from the scan if it has none.
type follower struct {
	Copy
	state *checkpoint
	keys  []schema.KeyAttribute
	group *errgroup.Group
	// pages limits the pages in memory, and writes the requests that apply them.
	pages, writes *semaphore.Weighted
	scanned       chan struct{}
	// checking orders the comparisons of the settings, and guards announced, the differences that were printed.
	checking  *semaphore.Weighted
	announced differences
	// verifyBlocker is the last failure of verifyItems, which stays the blocker during the next attempt.
	verifyBlocker string

	// The rest is guarded by state.mu.

	// lastWrite is when the last change that TTL did not cause was applied.
	lastWrite time.Time
	shards    discovery
	applying  int
	// policiesBack is how the source's resource policies last differed from the target's.
	policiesBack differences
	// next is the checkpoint of the opposite direction. Once it is set, nothing more is applied.
	next *checkpoint
}

// errCutOver ends the follower's goroutines.
var errCutOver = errors.New("cut over")

// follow calls scan, and applies the stream until a cutover or an error.
func (c Copy) follow(ctx context.Context, state *checkpoint, source *table, scan func(context.Context) error) error {
	rules, err := rulesOf(source.definition)
	if err != nil {
		return err
	}
	f := &follower{
		Copy: c, state: state, keys: rules.keys, shards: discovery{ended: state.Stream.childless()},
		pages: semaphore.NewWeighted(int64(max(shardRequests, c.Parallel))), writes: semaphore.NewWeighted(int64(c.Parallel)),
		scanned: make(chan struct{}), checking: semaphore.NewWeighted(1),
	}
	f.group, ctx = errgroup.WithContext(ctx)
	f.group.Go(func() error { return f.watchShards(ctx) })
	f.group.Go(func() error { f.watchChildren(ctx); return nil })
	f.group.Go(func() error { f.watchLag(ctx); return nil })
	f.group.Go(func() error { return f.watchSettings(ctx) })
	f.group.Go(func() (err error) {
		for err == nil && loop.Sleep(ctx, saveInterval) {
			f.locked(func() { state.Discovering = f.shards.isBusy(); err = state.save() })
		}
		return err
	})
	f.group.Go(func() (err error) {
		if !state.Scanned {
			if err = scan(ctx); err == nil {
				_, _, _, err = f.checkSettings(ctx)
			}
			if err == nil {
				f.locked(func() { state.Scanned = true; err = state.save() })
			}
			if err != nil {
				return err
			}
		}
		close(f.scanned)
		c.Console.printf("following the stream of %s; to finish, stop its writers and run: roundtable cutover %s", c.Table, state.path)
		f.group.Go(func() error { f.compareOnRequest(ctx); return nil })
		defer c.Console.show(f.status)()
		return f.awaitCutover(ctx)
	})
	if err = f.group.Wait(); f.next == nil {
		return errors.Join(err, state.save())
	}
	if err = f.next.save(); err == nil {
		f.next.reportCutover(c.Console)
	}
	return err
}

func (f *follower) locked(do func()) {
	f.state.mu.Lock()
	defer f.state.mu.Unlock()
	do()
}

func (f *follower) status() (text string) {
	f.locked(func() {
		text = fmt.Sprintf("following: lag %v, changes: %d", f.state.Stream.lag(), f.state.Changes)
		if n := f.state.Skipped.Items; n > 0 {
			text += fmt.Sprintf(", skipped: %d", n)
		}
	})
	if n := f.Source.retries.Load() + f.Target.retries.Load(); n > 0 {
		text += fmt.Sprintf(", retries: %d", n)
	}
	return text
}

// checkTables returns the target, unless a table or the stream is no longer the checkpoint's.
func (f *follower) checkTables(ctx context.Context) (*table, error) {
	source, err := f.Source.describe(ctx, f.Table)
	if err != nil {
		return nil, err
	}
	if source.identity() != f.state.SourceID {
		return nil, fmt.Errorf("%w: table %s was replaced", errGap, f.Table)
	}
	if source.streamARN() != f.state.Stream.ARN {
		return nil, fmt.Errorf("%w: stream %s was disabled or replaced", errGap, f.state.Stream.ARN)
	}
	target, err := f.Target.describe(ctx, f.TargetTable)
	if err == nil && target.identity() != f.state.TargetID {
		err = fmt.Errorf("%w: table %s was replaced", errGap, f.TargetTable)
	}
	return target, err
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
