// Command replay runs simulations under seeded schedules, each in its own process. `make sim` searches
// for failures with it, and `make replay` repeats one run. It takes its settings from the environment,
// where make puts its variables. See docs/design/testing/replay.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// stateDir holds the simulator's binary and the saved output.
const stateDir = ".roundtable/sim"

func main() {
	one := flag.Bool("one", false, "repeat the run that KIND, SEED and SCHEDULE select, instead of searching")
	errorFile := flag.String("error-file", "", "write an error to this file and exit with 0, so that make can report it in its last line")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	err := execute(ctx, os.Stdout, *one)
	if err != nil && (*errorFile == "" || ctx.Err() != nil || os.WriteFile(*errorFile, []byte(err.Error()), 0o644) != nil) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func execute(ctx context.Context, out io.Writer, one bool) error {
	env := &environment{}
	sim := env.simulator()
	var work func() error
	if one {
		r := env.run()
		work = func() error { return replay(ctx, out, sim, r) }
	} else {
		o := env.searchOptions()
		work = func() error { return search(ctx, out, sim, o) }
	}
	if env.err != nil {
		return env.err
	}
	if err := os.MkdirAll(stateDir, 0o755); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(stateDir, "build-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := sim.build(ctx, out, dir); err != nil {
		return err
	}
	return work()
}

// replay prints the output of one run. Its last line has the hash, and is also the error if the run fails.
func replay(ctx context.Context, out io.Writer, sim *simulator, r run) error {
	res, err := sim.run(ctx, r)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "%scommit %s; %s\n%v\n", res.output, sim.commit, sim.save(res), res)
	if res.failure != "" {
		return errors.New(res.String())
	}
	return nil
}
