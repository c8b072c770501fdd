package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func at(commit string) func(context.Context) string {
	return func(context.Context) string { return commit }
}

func TestFullRunResumes(t *testing.T) {
	t.Chdir(t.TempDir())
	// The second of three steps fails while the file "broken" exists.
	run := func(commit func(context.Context) string, duration time.Duration, wantSteps, wantError string) {
		t.Helper()
		must.Succeed(t, os.WriteFile("ran", nil, 0o600))
		k := &kind{name: "k", full: 3, step: func(seed uint64) step {
			return step{command: fmt.Sprintf("printf %d >>ran; [ %[1]d != 2 ] || [ ! -e broken ]", seed)}
		}}
		err := soak(t.Context(), io.Discard, []*kind{k}, options{seed: 1, duration: duration, full: true, dir: "logs", commit: commit})
		if ran := string(must.Get(os.ReadFile("ran"))); ran != wantSteps || (err == nil) != (wantError == "") || !strings.Contains(fmt.Sprint(err), wantError) {
			t.Fatalf("ran %q with the error %v, want %q and %q", ran, err, wantSteps, wantError)
		}
	}
	run(at("a"), 0, "", "3 steps have not passed")
	must.Succeed(t, os.WriteFile("broken", nil, 0o600))
	run(at("a"), time.Hour, "123", "there are failures")
	must.Succeed(t, os.Remove("broken"))
	run(at("a"), time.Hour, "2", "")
	run(at("a"), time.Hour, "", "")

	must.Succeed(t, os.Truncate("logs/a.jsonl", must.Get(os.Stat("logs/a.jsonl")).Size()-1))
	run(at("a"), time.Hour, "2", "")
	run(at("a"), time.Hour, "", "")

	editedInSecondStep := func(context.Context) string {
		if len(must.Get(os.ReadFile("ran"))) > 1 {
			return ""
		}
		return "b"
	}
	run(editedInSecondStep, time.Hour, "123", "")
	run(at("b"), time.Hour, "23", "")
	run(at(""), time.Hour, "123", "")
	run(at(""), time.Hour, "123", "")
}

func TestSkippedStepIsNoPass(t *testing.T) {
	for events, want := range map[string]bool{
		"pass":                               true,
		"skip TestA, pass":                   true,
		"skip TestA/1, pass TestA, pass":     true,
		"pass TestA/1, pass TestA, pass":     false,
		"pass TestA, skip TestOnLinux, pass": false,
	} {
		var out []byte
		for event := range strings.SplitSeq(events, ", ") {
			action, test, _ := strings.Cut(event, " ")
			out = fmt.Appendf(out, `{"Action": %q, "Test": %q}`+"\n", action, test)
		}
		if _, _, passed := parse(out); (passed == 0) != want {
			t.Errorf("%s: %d tests have passed", events, passed)
		}
	}
}

func TestLaterPassDoesNotHideAFailure(t *testing.T) {
	t.Chdir(t.TempDir())
	const flaky = "[ -e ran ] || ! touch ran"
	for run := range 3 {
		var out strings.Builder
		k := &kind{name: "k", step: func(uint64) step { return step{command: flaky} }}
		err := soak(t.Context(), &out, []*kind{k}, options{seed: 1, duration: time.Hour, full: true, dir: "logs", commit: at("a")})
		if listed := strings.Contains(out.String(), "in an earlier run on this commit: "+flaky); listed != (run > 0) || (err == nil) != (run > 0) {
			t.Fatalf("run %d ended with %v:\n%s", run, err, &out)
		}
	}
}
