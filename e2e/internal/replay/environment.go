package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/e2e/internal/replay/simkind"
)

// environment reads the settings, and keeps the first error.
type environment struct{ err error }

func (e *environment) number(name string, otherwise, least uint64) uint64 {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n < least {
		e.err = cmp.Or(e.err, fmt.Errorf("%s must be a whole number of at least %d, not %q", name, least, text))
	}
	return n
}

func (e *environment) kind(name string) simkind.Kind {
	k, err := simkind.Find(name)
	e.err = cmp.Or(e.err, err)
	return k
}

func (e *environment) run() run {
	if os.Getenv("KIND") == "" || os.Getenv("SEED") == "" {
		e.err = errors.New("KIND and SEED are required, as in: make replay KIND=combined SEED=78 SCHEDULE=1")
	}
	if os.Getenv("SCHEDULES") != "" {
		e.err = errors.New("a replay has one SCHEDULE; for several, use: make sim KIND=combined FROM=78 PLANS=1 SCHEDULES=30")
	}
	return run{e.kind(os.Getenv("KIND")), e.number("SEED", 0, 0), e.number("SCHEDULE", 1, 1)}
}

func (e *environment) searchOptions() searchOptions {
	o := searchOptions{
		from:      e.number("FROM", e.number("SIM_FROM", 1, 0), 0),
		schedules: e.number("SCHEDULES", 3, 1),
		jobs:      int(e.number("JOBS", uint64(runtime.GOMAXPROCS(0)), 1)),
		sample:    e.number("SAMPLE", 20, 0),
		failFast:  e.number("FAILFAST", 0, 0) > 0,
	}
	// The report holds only unchanged plans.
	if os.Getenv("SIM_STORM")+os.Getenv("SIM_CALM")+os.Getenv("SIM_WITHOUT")+os.Getenv("SIM_SEED") == "" {
		o.report = os.Getenv("SIM_REPORT")
	}
	if names := os.Getenv("KIND"); names == "" {
		o.kinds = slices.Clone(simkind.All)
	} else {
		for name := range strings.SplitSeq(names, ",") {
			o.kinds = append(o.kinds, e.kind(name))
		}
	}
	for i, k := range o.kinds {
		o.kinds[i].Plans = e.number(k.Variable, e.number("PLANS", k.Plans, 0), 0)
		if os.Getenv("SIM_SEED") != "" {
			o.from, o.kinds[i].Plans = e.number("SIM_SEED", 0, 0), 1
		}
	}
	return o
}

func (e *environment) simulator() *simulator {
	s := &simulator{
		logs:    stateDir,
		timeout: time.Duration(e.number("SIM_TIMEOUT", 0, 1)) * time.Second,
		storm:   time.Duration(e.number("SIM_STORM", 0, 0)) * time.Second,
		grace:   4 * time.Minute, // longer than the simulator's abortGrace, after which it saves its log
	}
	for _, setting := range slices.Sorted(slices.Values(os.Environ())) {
		name, _, _ := strings.Cut(setting, "=")
		if name == "REPLAY_TRACE" || strings.HasPrefix(name, "SIM_") && !slices.Contains([]string{"SIM_SEED", "SIM_FROM", "SIM_REPORT"}, name) {
			s.settings = append(s.settings, setting)
		}
	}
	return s
}
