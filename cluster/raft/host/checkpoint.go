package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// checkpointer makes the state of all groups durable, every so often and on
// demand, and tells each group how far its state is.
type checkpointer struct {
	every      time.Duration
	checkpoint func() error
	groups     func() []*group.Group
	fatal      func(error)
	demand     chan struct{}
	succeeded  chan struct{} // signaled after each checkpoint
	stop, done chan struct{}

	mu struct {
		sync.Mutex
		begun, finished uint64 // checkpoints, counted
		err             error  // why there will be none any more
		postponed       uint64 // the last for which there was no room
		noRoom          error
		progress        chan struct{}
		// metas are the states of groups that the last checkpoint covers.
		groups []*group.Group
		metas  []layout.Meta
	}
}

var errCheckpointerClosed = errors.New("host: closed before the checkpoint")

func newCheckpointer(every time.Duration, phase func() float64, checkpoint func() error, groups func() []*group.Group, fatal func(error)) *checkpointer {
	c := &checkpointer{
		every: every, checkpoint: checkpoint, groups: groups, fatal: fatal,
		demand: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
	}
	c.succeeded = make(chan struct{}, 1)
	c.mu.progress = make(chan struct{})
	go func() {
		defer close(c.done)
		c.run(phase)
	}()
	return c
}

func (c *checkpointer) close() {
	close(c.stop)
	<-c.done
}

// untilCheckpoint returns the wait for the next periodic checkpoint: between half of every and all of it,
// whatever the clock says. Short checkpoints converge on the node's phase of the wall clock.
func untilCheckpoint(now time.Time, every time.Duration, phase float64) time.Duration {
	now = now.Add(-time.Duration(phase * float64(every)))
	if wait := now.Truncate(every).Add(every).Sub(now); wait >= every/2 {
		return wait
	}
	return every - every/4
}

func (c *checkpointer) run(phase func() float64) {
	timer := time.NewTimer(untilCheckpoint(time.Now(), c.every, phase()))
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-c.demand:
		case <-c.stop:
			c.report(0, errCheckpointerClosed)
			return
		}
		if err := c.once(); err != nil && !errors.Is(err, engine.ErrDiskFull) {
			c.fatal(err)
			<-c.stop
			return
		}
		timer.Reset(untilCheckpoint(time.Now(), c.every, phase()))
	}
}

// once makes one checkpoint. What a group had applied when it began is durable
// when it has ended.
func (c *checkpointer) once() error {
	c.mu.Lock()
	c.mu.begun++
	number := c.mu.begun
	c.mu.Unlock()

	groups := c.groups()
	metas := make([]layout.Meta, len(groups))
	for i, g := range groups {
		metas[i] = g.Machine().Meta()
	}
	if err := c.checkpoint(); err != nil {
		err = fmt.Errorf("host: checkpoint: %w", err)
		if errors.Is(err, engine.ErrDiskFull) {
			c.postpone(number, err)
		} else {
			c.report(0, err)
		}
		return err
	}
	c.mu.Lock()
	c.mu.groups, c.mu.metas = groups, metas
	c.mu.Unlock()
	for i, g := range groups {
		g.SetDurable(metas[i].AppliedIndex)
	}
	c.report(number, nil)
	loop.Signal(c.succeeded)
	return nil
}

// durableMeta returns a peer's Meta as of the last checkpoint.
func (c *checkpointer) durableMeta(g *group.Group) (m layout.Meta, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.Index(c.mu.groups, g); i >= 0 {
		return c.mu.metas[i], true
	}
	return m, false
}

func (c *checkpointer) report(finished uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.finished = max(c.mu.finished, finished)
	if c.mu.err == nil {
		c.mu.err = err
	}
	close(c.mu.progress)
	c.mu.progress = make(chan struct{})
}

// postpone tells those who have asked for a checkpoint that there is no room for it.
// Others wait for one that succeeds.
func (c *checkpointer) postpone(number uint64, err error) {
	c.mu.Lock()
	c.mu.postponed, c.mu.noRoom = number, err
	c.mu.Unlock()
	c.report(0, nil)
}

// next waits for the next checkpoint that begins after the call. It asks for
// none, so that many groups that cut their logs cost no more than one.
func (c *checkpointer) next(ctx context.Context) error { return c.wait(ctx, false) }

// now makes a checkpoint at once and waits for it.
func (c *checkpointer) now(ctx context.Context) error { return c.wait(ctx, true) }

// request starts a checkpoint without waiting for it.
func (c *checkpointer) request() { loop.Signal(c.demand) }

func (c *checkpointer) wait(ctx context.Context, demand bool) error {
	c.mu.Lock()
	number := c.mu.begun + 1
	c.mu.Unlock()
	if demand {
		c.request()
	}
	for {
		c.mu.Lock()
		finished, err, progress := c.mu.finished, c.mu.err, c.mu.progress
		if err == nil && demand && c.mu.postponed >= number {
			err = c.mu.noRoom
		}
		c.mu.Unlock()
		switch {
		case finished >= number:
			return nil
		case err != nil:
			return err
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
