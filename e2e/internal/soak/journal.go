package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"
)

// journal records the finished steps of one commit, so that a later run can continue. Without a path,
// it remembers them only for this run.
type journal struct {
	path   string
	passed map[stepID]time.Duration
	// failedEarlier has the failures of earlier runs. A later pass does not explain one that depends on scheduling.
	failedEarlier []entry
}

type stepID struct {
	Kind string `json:"kind"`
	Seed uint64 `json:"seed"`
}

// entry is one line of a journal.
type entry struct {
	stepID
	Command string        `json:"command"`
	Passed  bool          `json:"passed"`
	Failed  bool          `json:"failed,omitempty"` // neither is set for a step without a result
	Took    time.Duration `json:"tookNanos"`
}

func openJournal(path string) (*journal, error) {
	j := &journal{path: path, passed: map[stepID]time.Duration{}}
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for line := range bytes.Lines(text) {
		// A crash may have cut a line short. Its step then runs again.
		if e := (entry{}); json.Unmarshal(line, &e) == nil && e.Passed {
			j.passed[e.stepID] = e.Took
		} else if e.Failed {
			j.failedEarlier = append(j.failedEarlier, e)
		}
	}
	return j, nil
}

func (j *journal) add(e entry) error {
	if e.Passed {
		j.passed[e.stepID] = e.Took
	}
	if j.path == "" {
		return nil
	}
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(j.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "\n%s", line) // the newline also ends a line that was cut short
	return errors.Join(err, f.Close())
}

// cleanCommit returns the commit that is checked out, or "" if there is none or the files differ from it.
func cleanCommit(ctx context.Context) string {
	if changes, err := exec.CommandContext(ctx, "git", "status", "--porcelain").Output(); err != nil || len(changes) > 0 {
		return ""
	}
	commit, err := exec.CommandContext(ctx, "git", "rev-parse", "HEAD").Output()
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(commit))
}
