package main

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// Goal 16: puts keep 0.8 of their throughput with PITR and lose none without it. At half load,
// their p99 less than doubles during a backup.

const (
	pitrClients = 64
	// pitrWindow spans one upload of changes, so that every sample pays for it.
	pitrWindow = 10 * time.Second
)

func durationOfPITR(l *lab) time.Duration {
	return time.Duration(l.scaledCount(largeBackup))*time.Second/fillRate + time.Duration(l.rounds)*(3*pitrWindow+time.Minute)
}

func measurePITR(ctx context.Context, l *lab) error {
	if err := errors.Join(l.putsWithPITR(ctx), l.cleanUp()); err != nil {
		return err
	}
	return l.putsDuringBackup(ctx)
}

func (l *lab) putsWithPITR(ctx context.Context) error {
	const with, without, previous = "with PITR", "without PITR", "the earlier release"
	var all []measurement
	missing := errNoPrevious
	for _, name := range []string{with, without, previous} {
		start := l.regionWithStore
		if name == previous {
			if l.settings.previous == "" {
				continue
			}
			start, missing = func(ctx context.Context) (*server.Region, error) { return l.previousRegion(ctx) }, nil
		}
		r, err := start(ctx)
		if err != nil {
			return err
		}
		e := endpointsOf(r)
		if err := e.createTable(ctx, table); err != nil {
			return err
		}
		if name == with {
			if err := e.enablePITR(ctx); err != nil {
				return err
			}
		}
		o := l.options(e)
		o.Clients, o.Duration = []int{pitrClients}, max(l.duration, pitrWindow)
		all = append(all, measurement{[]string{name}, func(ctx context.Context) ([]load.Sample, error) { return samples(ctx, o, []string{"put"}) }})
	}
	taken, err := l.inRounds(ctx, all)
	if err != nil {
		return err
	}
	l.beside("PutItem with PITR", "op/s", taken[with], without, taken[without], nil, series.perSecond, judge.AtLeast(0.8))
	l.beside("PutItem without PITR", "op/s", taken[without], previous, taken[previous], missing, series.perSecond, judge.AtLeast(0.97))
	return nil
}

func (l *lab) regionWithStore(ctx context.Context) (*server.Region, error) {
	arguments, err := l.storeArguments()
	if err != nil {
		return nil, err
	}
	return l.region(ctx, 3, arguments...)
}

func (l *lab) putsDuringBackup(ctx context.Context) error {
	r, err := l.regionWithStore(ctx)
	if err != nil {
		return err
	}
	e := endpointsOf(r)
	if err := e.createTable(ctx, table); err != nil {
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
		duty.Sleep(ctx, l.warmUp)
		return task()
	})
	for err == nil && (running.Err() == nil || len(windows) == 0) {
		var s load.Sample
		s, err = foreground(ctx, l, e, rate, foregroundWindow)
		windows, err = append(windows, s), errors.Join(err, s.First)
	}
	return windows, errors.Join(err, background.Wait())
}
