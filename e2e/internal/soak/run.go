package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// options are the flags of one run.
type options struct {
	seed     uint64
	duration time.Duration
	full     bool
	dir      string
	// commit is cleanCommit.
	commit func(context.Context) string
}

// runner is the state of one run.
type runner struct {
	options
	out      io.Writer
	kinds    []*kind
	journal  *journal
	tested   string // the commit
	start    time.Time
	failures []string
}

// soak repeatedly runs a step of the kind that has had the least time. It leaves out the steps that have
// already passed on this commit.
func soak(ctx context.Context, out io.Writer, kinds []*kind, o options) (err error) {
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	r, path := &runner{options: o, out: out, kinds: kinds, tested: o.commit(ctx), start: time.Now()}, ""
	if r.tested == "" {
		fmt.Fprintln(out, "the files differ from the last commit, so this run is not recorded and cannot be resumed")
	} else {
		path = filepath.Join(o.dir, r.tested+".jsonl")
	}
	if r.journal, err = openJournal(path); err != nil {
		return err
	}
	r.seed = cmp.Or(o.seed, seedOf(r.tested))
	for k := r.next(); k != nil && ctx.Err() == nil; k = r.next() {
		if err := r.step(ctx, k); err != nil {
			return err
		}
	}
	return cmp.Or(r.summarize(), context.Cause(ctx))
}

// seedOf gives each commit its own seeds, and every run on it the same ones.
func seedOf(commit string) uint64 {
	seed, err := strconv.ParseUint(commit[:min(len(commit), 10)], 16, 64)
	if err != nil {
		seed = rand.Uint64N(1 << 40)
	}
	return seed + 1
}

func (r *runner) id(k *kind, step int) stepID { return stepID{k.name, r.seed + uint64(step)} }

// next returns the kind whose turn it is, or nil at the end of the run.
func (r *runner) next() *kind {
	var due []*kind
	inTime := time.Since(r.start) < r.duration
	for _, k := range r.kinds {
		for took, ok := r.journal.passed[r.id(k, k.steps)]; ok; took, ok = r.journal.passed[r.id(k, k.steps)] {
			k.steps, k.spent = k.steps+1, k.spent+took
		}
		if r.full && inTime && k.steps < k.fullSize() || !r.full && (inTime || k.steps <= k.extra) {
			due = append(due, k)
		}
	}
	if len(due) == 0 {
		return nil
	}
	return slices.MinFunc(due, func(a, b *kind) int { return cmp.Compare(a.spent, b.spent) })
}

// step runs and records the next step of a kind. It returns an error only if it cannot record it.
func (r *runner) step(ctx context.Context, k *kind) error {
	id := r.id(k, k.steps)
	s := k.step(id.Seed)
	fmt.Fprintf(r.out, "[%v] %s: %s\n", time.Since(r.start).Round(time.Second), k.name, s)
	began := time.Now()
	result := s.run(ctx)
	if ctx.Err() != nil {
		return nil
	}
	for line := range strings.Lines(result.output) {
		if s.show != "" && strings.Contains(line, s.show) {
			fmt.Fprint(r.out, line)
		}
	}
	e := entry{stepID: id, Command: s.String(), Took: time.Since(began)}
	k.steps, k.spent = k.steps+1, k.spent+e.Took
	switch {
	case len(result.reproduce) > 0:
		k.failed++
		e.Failed = true
		failure := fmt.Sprintf("FAIL %s; %s\n    %s\n", k.name, result.save(r.dir, k.name), strings.Join(result.reproduce, "\n    "))
		r.failures = append(r.failures, failure)
		fmt.Fprint(r.out, failure)
	case result.detectorCrashed:
		k.inconclusive++
		fmt.Fprintf(r.out, "the race detector crashed, so this step has no result (golang/go#78156); %s\n", result.save(r.dir, k.name))
	case result.skipped:
		k.inconclusive++
		fmt.Fprintf(r.out, "its tests were skipped, so this step has no result; %s\n", result.save(r.dir, k.name))
	default:
		e.Passed = true
	}
	if r.journal.path != "" && r.commit(ctx) != r.tested {
		r.journal.path = ""
		fmt.Fprintln(r.out, "the files have changed, so the rest of this run is not recorded")
	}
	return r.journal.add(e)
}

func (r *runner) summarize() error {
	fmt.Fprintf(r.out, "\nfirst seed %d\n", r.seed)
	missing := 0
	for _, k := range r.kinds {
		passed := 0
		for step := range k.fullSize() {
			if _, ok := r.journal.passed[r.id(k, step)]; ok {
				passed++
			}
		}
		missing += k.fullSize() - passed
		fmt.Fprintf(r.out, "%-9s %3d steps in %v, %d failed, %d without a result; %d of the %d steps of a full run have passed\n",
			k.name, k.steps, k.spent.Round(time.Second), k.failed, k.inconclusive, passed, k.fullSize())
	}
	for _, e := range r.journal.failedEarlier {
		fmt.Fprintf(r.out, "FAIL %s in an earlier run on this commit: %s\n", e.Kind, e.Command)
	}
	fmt.Fprint(r.out, strings.Join(r.failures, ""))
	switch {
	case len(r.failures) > 0:
		return errors.New("there are failures: fix each, and keep its seed or input as CONTRIBUTING.md describes")
	case r.full && missing > 0:
		return fmt.Errorf("%d steps have not passed yet: run the command again to continue", missing)
	}
	return nil
}
