package main

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
)

// pitr: puts keep 0.8 of their throughput with PITR and lose none without it. At half load,
// their p99 less than doubles during a backup.

const (
	pitrClients = 64
	// pitrWindow spans one upload of changes, so that every sample pays for it.
	pitrWindow = 10 * time.Second
)

func pitrCosts(l *lab) *comparison {
	puts := func(ctx context.Context, e endpoints) (load.Sample, error) {
		o := l.options(e)
		o.Clients, o.Duration = []int{pitrClients}, max(l.duration, pitrWindow)
		return sampleOnce(ctx, o, "put")
	}
	c := &comparison{extra: time.Duration(l.scaledCount(largeBackup))*time.Second/fillRate + time.Duration(l.rounds)*(2*pitrWindow+time.Minute)}
	with := c.add("with PITR", &setup{objectStore: true, prepare: (*endpoints).enablePITR}, puts)
	without := c.add("without PITR", &setup{objectStore: true}, puts)
	earlier := c.add(earlierRelease, &setup{previous: true}, puts)
	c.figures = []figure{
		{"PutItem with PITR", "op/s", series.perSecond, with, without.name, without, judge.AtLeast(0.8)},
		{"PutItem without PITR", "op/s", series.perSecond, without, earlier.name, earlier, judge.AtLeast(0.97)},
	}
	c.then = func(ctx context.Context) error {
		if err := l.cleanUp(); err != nil {
			return err
		}
		return l.putsDuringBackup(ctx)
	}
	return c
}

func (l *lab) putsDuringBackup(ctx context.Context) error {
	e, err := l.start(ctx, setup{objectStore: true})
	if err != nil {
		return err
	}
	if err := e.fill(ctx, l, l.scaledCount(largeBackup), plainItem); err != nil {
		return err
	}
	p, err := l.putsDuring(ctx, e, "a backup", func() error { _, err := e.createBackup(ctx); return err })
	if err != nil {
		return err
	}
	l.tell(
		l.noteScale(judge.Beside(l.goal, "PutItem p99 at half load during a backup", "ms", p.during, "without one", p.usual, judge.Below(2))),
		l.noteScale(judge.Alone(l.goal, "duration of that backup", "s", p.seconds, judge.Target{})),
	)
	return nil
}

// interference is the p99 of puts with and without a background task, by round.
type interference struct {
	// usual and during are medians over consecutive windows.
	usual, during []float64
	// seconds is how long the task took.
	seconds []float64
}

// putsDuring measures puts at half load during a task, and then for as long without it.
func (l *lab) putsDuring(ctx context.Context, e endpoints, name string, task func() error) (p interference, _ error) {
	e.awaitIdle(ctx, l)
	most, err := foreground(ctx, l, e, 0, l.duration)
	if err != nil {
		return p, err
	}
	for n := range l.rounds {
		l.progress.say("round %d of %d: puts with and without %s", n+1, l.rounds, name)
		begin := time.Now()
		busy, err := l.putWindows(ctx, e, most.PerSecond/2, task)
		if err != nil {
			return p, err
		}
		p.seconds = append(p.seconds, time.Since(begin).Seconds())
		var quiet series
		for range busy {
			s, err := foreground(ctx, l, e, most.PerSecond/2, foregroundWindow)
			if err != nil {
				return p, err
			}
			quiet = append(quiet, s)
		}
		p.usual, p.during = append(p.usual, judge.Median(quiet.p99())), append(p.during, judge.Median(busy.p99()))
	}
	return p, nil
}

// putWindows measures puts in consecutive windows until a task is complete.
func (l *lab) putWindows(ctx context.Context, e endpoints, rate float64, task func() error) (windows series, err error) {
	running, complete := context.WithCancel(ctx)
	var background errgroup.Group
	background.Go(func() error {
		defer complete()
		loop.Sleep(ctx, l.warmUp)
		return task()
	})
	for err == nil && (running.Err() == nil || len(windows) == 0) {
		var s load.Sample
		s, err = foreground(ctx, l, e, rate, foregroundWindow)
		windows, err = append(windows, s), errors.Join(err, s.First)
	}
	return windows, errors.Join(err, background.Wait())
}
