// Command soak searches for failures with inputs that the test gate does not use. It divides a
// duration between several kinds of tests, and prints a command that reproduces each failure.
// Run it with `make soak`.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

func main() {
	o := options{commit: cleanCommit}
	flag.DurationVar(&o.duration, "duration", 30*time.Minute, "start no step after this time, except, without -full, those that each kind must run")
	flag.Uint64Var(&o.seed, "seed", 0, "the first seed; the default depends on the commit")
	flag.BoolVar(&o.full, "full", false, "run each kind at its full size, and fail unless all those steps have passed")
	flag.StringVar(&o.dir, "logs", ".roundtable/soak", "directory for the record of each commit, and the output of failed steps")
	only := flag.String("only", "", "comma-separated kinds to run, instead of all")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	kinds, err := allKinds(ctx)
	if err == nil {
		kinds, err = choose(kinds, *only)
	}
	if !o.full && *only == "" {
		kinds = slices.DeleteFunc(kinds, func(k *kind) bool { return k.long })
	}
	if err == nil {
		err = soak(ctx, os.Stdout, kinds, o)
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
