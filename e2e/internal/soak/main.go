// Command soak searches for failures with inputs that the test gate does not use. It divides a
// duration between several kinds of tests, and prints a command that reproduces each failure.
// Run it with `make soak`.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	duration := flag.Duration("duration", 30*time.Minute, "start no step after this time, except those that each kind must run")
	seed := flag.Uint64("seed", rand.Uint64N(1<<40)+1, "the first seed")
	only := flag.String("only", "", "comma-separated kinds to run, instead of all")
	logs := flag.String("logs", ".roundtable/soak", "directory for the output of failed steps")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	kinds, err := allKinds(ctx)
	if err == nil {
		kinds, err = choose(kinds, *only)
	}
	if err == nil {
		err = soak(ctx, os.Stdout, kinds, *seed, *duration, *logs)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

// choose returns the kinds that a comma-separated list names, or all for an empty list.
func choose(kinds []*kind, list string) ([]*kind, error) {
	if list == "" {
		return kinds, nil
	}
	var names []string
	for _, k := range kinds {
		names = append(names, k.name)
	}
	var chosen []*kind
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, fmt.Errorf("unknown kind %q: choose from %s", name, strings.Join(names, ","))
		}
		chosen = append(chosen, kinds[i])
	}
	return chosen, nil
}

// soak repeatedly runs a step of the kind that has had the least time.
func soak(ctx context.Context, out io.Writer, kinds []*kind, seed uint64, duration time.Duration, logs string) error {
	if err := os.MkdirAll(logs, 0o755); err != nil {
		return err
	}
	var failures []string
	for start := time.Now(); ; {
		due := kinds
		if time.Since(start) >= duration {
			due = slices.DeleteFunc(slices.Clone(kinds), func(k *kind) bool { return k.steps > k.extra })
		}
		if len(due) == 0 {
			break
		}
		k := slices.MinFunc(due, func(a, b *kind) int { return cmp.Compare(a.spent, b.spent) })
		s := k.step(seed + uint64(k.steps))
		fmt.Fprintf(out, "[%v] %s: %s\n", time.Since(start).Round(time.Second), k.name, s)
		began := time.Now()
		r := s.run(ctx)
		if ctx.Err() != nil {
			break
		}
		k.steps++
		k.spent += time.Since(began)
		if len(r.reproduce) == 0 && !r.detectorCrashed {
			continue
		}
		log := r.save(logs, k.name)
		if len(r.reproduce) == 0 {
			k.inconclusive++
			fmt.Fprintf(out, "the race detector crashed, so this step has no result (golang/go#78156); %s\n", log)
			continue
		}
		k.failed++
		failure := fmt.Sprintf("FAIL %s; %s\n    %s\n", k.name, log, strings.Join(r.reproduce, "\n    "))
		failures = append(failures, failure)
		fmt.Fprint(out, failure)
	}
	fmt.Fprintf(out, "\nfirst seed %d\n", seed)
	for _, k := range kinds {
		fmt.Fprintf(out, "%-8s %3d steps in %v, %d failed, %d without a result\n", k.name, k.steps, k.spent.Round(time.Second), k.failed, k.inconclusive)
	}
	fmt.Fprint(out, strings.Join(failures, ""))
	if len(failures) > 0 {
		return errors.New("there are failures: fix each, and keep its seed or input as CONTRIBUTING.md describes")
	}
	return context.Cause(ctx)
}
