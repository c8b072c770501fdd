package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
)

// buildRelease builds an earlier release with its own profile, which Go finds by the name default.pgo.
func (l *lab) buildRelease(ctx context.Context, commit string) (string, error) {
	l.progress.say("build release %s", commit)
	source, err := l.newDir("source")
	if err != nil {
		return "", err
	}
	// cleanUp empties l.dir after each round.
	binary := filepath.Join(filepath.Dir(l.dir), "roundtable-"+commit)
	const script = `git archive --output "$2/source.tar" "$1" && cd "$2" && tar -xf source.tar &&
		CGO_ENABLED=0 go build -trimpath -buildvcs=false -o "$3" ./cmd/roundtable`
	if out, err := exec.CommandContext(ctx, "sh", "-c", script, "sh", commit, source, binary).CombinedOutput(); err != nil {
		return "", fmt.Errorf("build release %s (%w): %w: %s", commit, errNoPrevious, err, out)
	}
	return binary, nil
}

// baselineRelease returns the binary of -previous, or else builds a commit.
func (l *lab) baselineRelease(ctx context.Context, commit string) (name, binary string, err error) {
	if l.settings.previous != "" {
		binary, err = l.previousBinary()
		return earlierRelease, binary, err
	}
	binary, err = l.buildRelease(ctx, commit)
	return commit, binary, err
}

var errNoPrevious = errors.New("pass -previous with the binary of an earlier release")

const earlierRelease = "the earlier release"

// previousBinary returns the binary that -previous names, or errNoPrevious.
func (l *lab) previousBinary() (string, error) {
	if l.settings.previous == "" {
		return "", errNoPrevious
	}
	return filepath.Abs(l.settings.previous)
}
