package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/e2e/internal/replay/simkind"
)

// searchOptions are the variables of `make sim`.
type searchOptions struct {
	kinds           []simkind.Kind
	from, schedules uint64
	// One in sample runs of each kind is repeated, beginning with the first. Zero repeats none.
	sample   uint64
	jobs     int
	failFast bool
	// report is SIM_REPORT.
	report string
}

// searcher is the state of one search.
type searcher struct {
	searchOptions
	sim *simulator

	mu             sync.Mutex
	out            io.Writer
	coverage       *coverage
	runs, repeated int
	failures       []string
}

var errFailures = errors.New("there are failures")

// search runs each plan under each schedule, and prints a line for each run.
func search(ctx context.Context, out io.Writer, sim *simulator, o searchOptions) error {
	covered, err := openCoverage(o.report, o.schedules)
	if err != nil {
		return err
	}
	defer covered.close()
	if n := len(covered.earlier); n > 0 {
		fmt.Fprintf(out, "skipping the %d combined seeds in %s, whichever commit and schedules they passed with\n", n, o.report)
	}
	s, began := &searcher{searchOptions: o, sim: sim, out: out, coverage: covered}, time.Now()
	if err = errors.Join(s.runAll(ctx), ctx.Err()); err == nil {
		err = covered.check(ctx, out, sim)
	}
	fmt.Fprintf(out, "\n%s%d runs in %v: %d failed, %d were run twice\n",
		strings.Join(s.failures, ""), s.runs, time.Since(began).Round(time.Second), len(s.failures), s.repeated)
	switch {
	case err != nil:
		return err
	case len(s.failures) > 0:
		return errFailures
	case s.runs == 0 && len(covered.earlier) == 0:
		return errors.New("no simulation ran")
	}
	return nil
}

func (s *searcher) runAll(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(s.jobs)
	for _, k := range s.kinds {
		for i := uint64(0); i < k.Plans*s.schedules && ctx.Err() == nil; i++ {
			r := run{k, s.from + i/s.schedules, 1 + i%s.schedules}
			if k.Name != simkind.Combined.Name || !s.coverage.earlier[r.seed] {
				group.Go(func() error { return s.try(ctx, r, s.sim.seeded && s.sample > 0 && i%s.sample == 0) })
			}
		}
	}
	return group.Wait()
}

// try carries out and reports a run. An error ends the search.
func (s *searcher) try(ctx context.Context, r run, twice bool) error {
	res, err := s.sim.run(ctx, r)
	if err != nil {
		return err
	}
	var second string
	if twice = twice && res.failure == ""; twice {
		again, err := s.sim.run(ctx, r)
		if err != nil {
			return err
		}
		if again.hash == res.hash {
			res = again
		} else {
			res.failure = "a second run differs"
			second = fmt.Sprintf("    second run: %v; %s\n", again, s.sim.save(again))
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.runs++; twice {
		s.repeated++
	}
	line := fmt.Sprintf("%v, run %d, %.1fs of CPU\n", res, s.runs, res.cpu.Seconds())
	if res.failure == "" {
		fmt.Fprint(s.out, line)
		return s.coverage.add(res)
	}
	failure := fmt.Sprintf("%s%s    commit %s; %s\n    %s\n", line, second, s.sim.commit, s.sim.save(res), s.sim.command(r))
	s.failures = append(s.failures, failure)
	fmt.Fprint(s.out, failure)
	if s.failFast {
		return errFailures
	}
	return nil
}
