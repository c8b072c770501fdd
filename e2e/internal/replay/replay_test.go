package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/internal/replay/simkind"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const (
	scheduled = "echo replay: schedule $REPLAY_SEED; "
	observed  = "echo replay: observed 1; "
	passes    = scheduled + observed
)

// fake returns a simulator that is a shell script.
func fake(t *testing.T, script string) *simulator {
	s := &simulator{binary: filepath.Join(t.TempDir(), "sim"), commit: "abc", seeded: true, logs: t.TempDir()}
	must.Succeed(t, os.WriteFile(s.binary, []byte("#!/bin/sh\n"+script), 0o755))
	return s
}

func plans(n uint64) searchOptions {
	k := simkind.Combined
	k.Plans = n
	return searchOptions{kinds: []simkind.Kind{k}, from: 7, schedules: 3, sample: 4, jobs: 2}
}

func wantSearch(t *testing.T, s *simulator, o searchOptions, ok bool, want ...string) {
	t.Helper()
	var out strings.Builder
	err := search(t.Context(), &out, s, o)
	fmt.Fprint(&out, err)
	for _, text := range want {
		if (err == nil) != ok || !strings.Contains(out.String(), text) {
			t.Errorf("want success %t and %q, got:\n%s", ok, text, &out)
		}
	}
}

func TestVerdicts(t *testing.T) {
	wantSearch(t, fake(t, passes), plans(2), true, "ok   KIND=combined SEED=8 SCHEDULE=3", "6 runs", "0 failed, 2 were run twice")
	wantSearch(t, fake(t, passes), plans(0), false, "no simulation ran")
	for script, want := range map[string]string{
		"echo PASS":                            "0 simulations ran",
		passes + observed:                      "2 simulations ran",
		observed:                               "not seeded",
		scheduled + "echo replay: observed $$": "a second run differs",
		observed + "echo replay: schedule $$":  "a second run differs",
	} {
		wantSearch(t, fake(t, script), plans(1), false, want)
	}

	ordinary := fake(t, "echo replay: observed $$")
	ordinary.seeded = false
	wantSearch(t, ordinary, plans(1), true, "hash none", "0 were run twice")
}

func TestEndlessRunIsKilled(t *testing.T) {
	s := fake(t, "trap 'exit 2' QUIT; while :; do :; done")
	s.timeout = 500 * time.Millisecond
	if res, err := s.run(t.Context(), run{simkind.Combined, 1, 1}); err != nil || !strings.Contains(res.failure, "time limit") {
		t.Errorf("got %v, %v", res, err)
	}
}

func TestFailureIsReportedAndSaved(t *testing.T) {
	t.Setenv("SIM_WITHOUT", "bulk put")
	s, o := fake(t, passes+`echo "without $SIM_WITHOUT" >nodes.log; [ $SIM_SEED.$REPLAY_YIELD != 8.0 ]`), plans(3)
	s.settings = new(environment).simulator().settings
	wantSearch(t, s, o, false, "commit abc", "    make replay KIND=combined SEED=8 SCHEDULE=1 ", "SIM_WITHOUT='bulk put'", "9 runs", "1 failed")
	logs := must.Get(filepath.Glob(s.logs + "/*"))
	if len(logs) != 1 || !strings.Contains(string(must.Get(os.ReadFile(logs[0]))), "without bulk put") {
		t.Errorf("want one file with the nodes' log, got %q", logs)
	}
	o.failFast, o.jobs = true, 1
	wantSearch(t, s, o, false, "4 runs")
}

func TestReplayEndsWithTheHash(t *testing.T) {
	for script, ok := range map[string]bool{passes: true, passes + "exit 1": false, scheduled + "exit 2": false} {
		var out strings.Builder
		err := replay(t.Context(), &out, fake(t, script), run{simkind.Combined, 1, 1})
		if (err == nil) != ok || !regexp.MustCompile(`hash [0-9a-f]{32}\n$`).MatchString(out.String()) {
			t.Errorf("%s: %v\n%s", script, err, &out)
		}
	}
}

func TestCoverageIsCheckedAndResumed(t *testing.T) {
	const records = `[ "$SIM_SEED" ] || exit $verdict; ` + passes + `echo "{\"Seed\":$SIM_SEED}" >$SIM_REPORT; `
	o := plans(2)
	wantSearch(t, fake(t, "verdict=1; "+records), o, false, "0 failed", "check the coverage")
	o.report = filepath.Join(t.TempDir(), "report")
	wantSearch(t, fake(t, "verdict=0; "+records+"[ $SIM_SEED.$REPLAY_YIELD != 8.0 ]"), o, false, "6 runs")
	wantSearch(t, fake(t, "verdict=0; "+records), o, true, "3 runs", "SEED=8 SCHEDULE=1")
}

func TestBadSettingsAreRefused(t *testing.T) {
	for _, tt := range []struct {
		one               bool
		name, value, want string
	}{
		{true, "KIND", "combind", "choose from combined, basic"},
		{true, "SEED", "", "required"},
		{true, "SEED", "-1", "SEED must be"},
		{true, "SCHEDULE", "0", "SCHEDULE must be"},
		{false, "KIND", "strong,", "unknown KIND"},
		{false, "JOBS", "0", "JOBS must be"},
		{false, "SEEDS", "many", "SEEDS must be"},
	} {
		t.Run(tt.name+"="+tt.value, func(t *testing.T) {
			t.Setenv("KIND", "basic")
			t.Setenv("SEED", "1")
			t.Setenv(tt.name, tt.value)
			if err := execute(t.Context(), io.Discard, tt.one); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
		})
	}
}

func TestKindsMatchTheSimulatorsTests(t *testing.T) {
	var source string
	for _, name := range must.Get(filepath.Glob("../../sim/*_test.go")) {
		source += string(must.Get(os.ReadFile(name)))
	}
	for _, k := range simkind.All {
		before, after, ok := strings.Cut(source, "func "+k.Test+"(")
		if source = before + after; !ok {
			t.Errorf("the simulator has no %s", k.Test)
		}
	}
	if rest := regexp.MustCompile(`func Test\w*Seeds\(`).FindAllString(source, -1); rest != nil {
		t.Errorf("no kind runs %q", rest)
	}
}
