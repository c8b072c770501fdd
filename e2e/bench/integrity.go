package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/roundtabledb/roundtable/e2e/bench/server"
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
		binary, err = filepath.Abs(l.settings.previous)
		return "the earlier release", binary, err
	}
	binary, err = l.buildRelease(ctx, commit)
	return commit, binary, err
}

func (l *lab) verify(ctx context.Context, r *server.Region) error {
	out, err := exec.CommandContext(ctx, l.binary, "verify", "--endpoint", "http://"+r.Nodes[0].Operations).CombinedOutput()
	if err != nil {
		return fmt.Errorf("roundtable verify: %w: %s", err, strings.TrimSpace(string(out[max(0, len(out)-1000):])))
	}
	return nil
}
