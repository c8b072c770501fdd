package traffic

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// Failover is an application that increments a counter in a global table, and moves to the next
// region after each evacuation. It resumes a region only when it returns there, because an increment
// that has timed out could otherwise still take effect and conflict.
type Failover struct {
	Table   string
	Regions []string
	// Increment makes one attempt to add 1, and returns the new value. Read is a consistent read.
	Increment func(ctx context.Context, region int) (int, check.Outcome)
	Read      func(ctx context.Context, region int) (int, error)
	// Post calls an operator route on some node. It must wait for as long as the node may act on it.
	Post func(ctx context.Context, region int, path string) error

	// Counter has the outcomes of the increments.
	Counter check.Counter

	moves   atomic.Int64
	stop    context.CancelFunc
	running sync.WaitGroup
}

const (
	failoverStay  = 500 * time.Millisecond
	failoverPause = 50 * time.Millisecond
)

// Start evacuates all regions but the first, and starts the application. ctx bounds only the start.
func (f *Failover) Start(ctx context.Context) error {
	for region := 1; region < len(f.Regions); region++ {
		if err := f.operate(ctx, region, "evacuate"); err != nil {
			return err
		}
	}
	ctx, f.stop = context.WithCancel(context.WithoutCancel(ctx))
	// The last client is always one move behind, so the evacuated region must keep refusing it.
	for _, offset := range []int{0, 0, len(f.Regions) - 1} {
		f.running.Go(func() {
			for loop.Sleep(ctx, failoverPause) {
				f.Counter.Increment(func() (int, check.Outcome) { return f.Increment(ctx, f.region(offset)) })
			}
		})
	}
	f.running.Go(func() {
		for loop.Sleep(ctx, failoverStay) && f.operate(ctx, f.region(0), "evacuate") == nil {
			f.moves.Add(1)
			_ = f.operate(ctx, f.region(0), "resume") // it fails only when ctx ends
		}
	})
	return nil
}

// Evacuations counts those that have completed while the clients were running.
func (f *Failover) Evacuations() int { return int(f.moves.Load()) }

func (f *Failover) region(offset int) int { return (f.Evacuations() + offset) % len(f.Regions) }

func (f *Failover) operate(ctx context.Context, region int, action string) error {
	path := fmt.Sprintf("/regions/%s/%s?table=%s&timeout=3s", f.Regions[region], action, f.Table)
	if action == "evacuate" {
		path += "&force=true" // the other regions are standbys, and stay evacuated until this has finished
	}
	return retry(ctx, action+" "+f.Regions[region], func() error { return f.Post(ctx, region, path) })
}

// Stop ends the application.
func (f *Failover) Stop() {
	f.stop()
	f.running.Wait()
}

// Check evacuates the last region and reads the counter everywhere. Call it after Stop, with all faults healed.
func (f *Failover) Check(ctx context.Context) error {
	if err := f.Counter.Check(nil); err != nil {
		return err
	}
	if err := f.operate(ctx, f.region(0), "evacuate"); err != nil {
		return err
	}
	final := map[string]int{}
	for region, name := range f.Regions {
		if err := retry(ctx, "read the counter in "+name, func() (err error) {
			final[name], err = f.Read(ctx, region)
			return err
		}); err != nil {
			return err
		}
	}
	return f.Counter.Check(final)
}

// retry repeats an attempt until ctx ends, and then returns the last error that ctx did not cause.
func retry(ctx context.Context, what string, attempt func() error) error {
	for err := attempt(); err != nil; {
		if !loop.Sleep(ctx, failoverPause) {
			return fmt.Errorf("%s: %w", what, err)
		}
		if next := attempt(); next == nil || ctx.Err() == nil {
			err = next
		}
	}
	return nil
}
