package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// step is one shell command: either the given one, or a run of go test.
type step struct {
	command string

	env, flags, pkg string
	tests           string // the -run pattern, if not all tests
	fuzz            string // the target to fuzz instead
	show            string // if set, the lines of output that contain it are printed
}

func (s step) String() string {
	if s.command != "" {
		return s.command
	}
	words := []string{s.env, "go test -count=1 -timeout=30m", s.flags}
	switch {
	case s.fuzz != "":
		words = append(words, "-run='^$' -fuzztime=15s -fuzzminimizetime=50x -fuzz="+quote("^"+s.fuzz+"$"))
	case s.tests != "":
		words = append(words, "-run="+quote(s.tests))
	}
	return strings.Join(slices.DeleteFunc(append(words, s.pkg), func(w string) bool { return w == "" }), " ")
}

func quote(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }

// result is the outcome of a step.
type result struct {
	output          string
	reproduce       []string // one command for each failure
	detectorCrashed bool
	// skipped means that go test succeeded without running any test to its end.
	skipped bool
}

// replayCommand matches what `make sim` prints for a failure.
var replayCommand = regexp.MustCompile(`(?m)^ +(commit .*)\n +(make replay .*)$`)

func (s step) run(ctx context.Context) result {
	line := s.String()
	if s.command == "" {
		line += " -json"
	}
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	cmd.WaitDelay = time.Minute
	out, err := cmd.CombinedOutput()
	output, failed, passed := parse(out)
	if err == nil {
		return result{output: output, skipped: s.command == "" && passed == 0}
	}
	r := result{output: fmt.Sprintf("%s\n%s%v\n", s, output, err)}
	r.detectorCrashed = strings.Contains(output, "ThreadSanitizer: CHECK failed")
	for _, test := range failed {
		r.reproduce = append(r.reproduce, s.only(test, output).String())
	}
	for _, m := range replayCommand.FindAllStringSubmatch(output, -1) {
		if command := m[2] + " # at " + m[1]; !slices.Contains(r.reproduce, command) {
			r.reproduce = append(r.reproduce, command)
		}
	}
	if len(r.reproduce) == 0 && (!r.detectorCrashed || strings.Contains(output, "WARNING: DATA RACE")) {
		r.reproduce = []string{s.String()}
	}
	return r
}

// parse returns the text of go test's JSON output, and the tests that failed and have no failed subtest.
// passed counts the tests that passed and have no subtests.
func parse(out []byte) (text string, failed []string, passed int) {
	var b strings.Builder
	parents := map[string]bool{"": true}
	for line := range bytes.Lines(out) {
		var event struct{ Action, Test, Output string }
		if json.Unmarshal(line, &event) != nil {
			event.Output = string(line)
		}
		b.WriteString(event.Output)
		// A subtest ends before its parent.
		for name := event.Test; strings.Contains(name, "/"); parents[name] = true {
			name = name[:strings.LastIndex(name, "/")]
		}
		if event.Action == "pass" && !parents[event.Test] {
			passed++
		}
		isSubtest := func(name string) bool { return strings.HasPrefix(name, event.Test+"/") }
		if event.Action == "fail" && event.Test != "" && !slices.ContainsFunc(failed, isSubtest) {
			failed = append(failed, event.Test)
		}
	}
	return b.String(), failed, passed
}

var fuzzInput = regexp.MustCompile(`Failing input written to testdata/fuzz/(\S+)`)

// only narrows a step to one failed test, or to the input that the fuzzer saved.
func (s step) only(test, output string) step {
	if m := fuzzInput.FindStringSubmatch(output); m != nil && s.fuzz != "" {
		test = m[1]
	}
	s.fuzz = ""
	s.tests = "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	return s
}

// save writes the output to a new file, and returns a message that says where it is.
func (r result) save(dir, kind string) string {
	f, err := os.CreateTemp(dir, kind+"-*.log")
	if err == nil {
		_, err = f.WriteString(r.output)
		err = cmp.Or(err, f.Close())
	}
	if err != nil {
		return fmt.Sprintf("cannot save the output (%v):\n%s", err, r.output)
	}
	return "output in " + f.Name()
}
