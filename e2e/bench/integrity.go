package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// Goal 25: reads that fail closed cost at most 5 % more CPU per put and get than the last release
// without them. A scrub and a comparison of 5 GB raise the p99 of puts at most 1.5 times.

const (
	uncheckedRelease = "a7c88cf7"
	// coldKeys take nearly ten times the value cache of a node with smallMemory.
	coldKeys    = 200_000
	smallMemory = "--memory-mb=128"

	verifiedBytes, verifiedItemBytes = 5e9, 4000
)

// integritySizes returns the number of items for the CPU measurements and for the checks.
func (l *lab) integritySizes() (cold, verified int) {
	if l.settings.quick {
		return 2 * capacityKeys, 5000
	}
	return max(capacityKeys, l.scaledCount(coldKeys)), l.scaledCount(verifiedBytes / verifiedItemBytes)
}

func durationOfIntegrity(l *lab) time.Duration {
	cold, verified := l.integritySizes()
	filled := 2*l.rounds*cold + verified*verifiedItemBytes/1000
	return l.durationOf(3) + time.Duration(filled)*time.Second/fillRate + time.Duration(l.rounds*verified)*200*time.Microsecond
}

func measureIntegrity(ctx context.Context, l *lab) error {
	if err := errors.Join(l.costOfChecks(ctx), l.cleanUp()); err != nil {
		return err
	}
	return l.putsDuringVerify(ctx)
}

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

func (l *lab) costOfChecks(ctx context.Context) error {
	const current = "this build"
	baseline, previous, err := l.baselineRelease(ctx, uncheckedRelease)
	if err != nil {
		return err
	}
	cold, _ := l.integritySizes()
	workloads := []struct {
		name, operation string
		keys            int
	}{{"uncached GetItem", "GetItem", cold}, {"cached GetItem", "GetItem", capacityKeys}, {"PutItem", "PutItem", cold}}
	names, binaries := []string{current, baseline}, map[string]string{current: l.binary, baseline: previous}
	taken := map[string]series{}
	for n := range l.rounds {
		l.progress.say("round %d of %d: new regions under load", n+1, l.rounds)
		// Identical regions differ for as long as they run, so each round has its own, in a new order.
		slices.Reverse(names)
		var regions []endpoints
		for _, name := range names {
			r, err := l.regionOf(ctx, binaries[name], 3, smallMemory)
			if err != nil {
				return err
			}
			e := endpointsOf(r)
			e.name = name
			if err := e.createTable(ctx, table, hashed); err != nil {
				return err
			}
			if err := e.fill(ctx, l, cold, plainItem); err != nil {
				return err
			}
			regions = append(regions, e)
		}
		for _, w := range workloads {
			if err := l.sampleAtOnce(ctx, regions, w.name, itemRequest(w.operation, w.keys), taken); err != nil {
				return err
			}
		}
		if err := l.cleanUp(); err != nil {
			return err
		}
	}
	for _, w := range workloads {
		l.beside(fmt.Sprintf("CPU per %s, %d items", w.name, w.keys), "µs", taken[current+" "+w.name],
			baseline, taken[baseline+" "+w.name], nil, series.serverCPU, judge.AtMost(1.05))
	}
	return nil
}

func (l *lab) putsDuringVerify(ctx context.Context) error {
	r, err := l.region(ctx, 3)
	if err != nil {
		return err
	}
	e := endpointsOf(r)
	if err := e.createTable(ctx, table, hashed); err != nil {
		return err
	}
	_, items := l.integritySizes()
	// These keys differ from those that the measured puts overwrite.
	err = e.fill(ctx, l, items, func(i int) string {
		return fmt.Sprintf(`{"pk":{"S":"%s-cold"},"v":{"S":%q}}`, peer.Key(uint64(i)), fixedValue(i, verifiedItemBytes))
	})
	if err != nil {
		return err
	}
	p, err := l.putsDuring(ctx, e, "verify", func() error { return l.verify(ctx, r) })
	if err != nil {
		return err
	}
	name := fmt.Sprintf("PutItem p99 at half load during verify of %.2g GB", float64(items)*verifiedItemBytes/1e9)
	l.tell(
		judge.Beside(l.goal, name, "ms", p.during, "without it", p.usual, judge.AtMost(1.5)),
		judge.Beside(l.goal, fmt.Sprintf("the same in the worst %v", foregroundWindow), "ms", p.duringWorst, "without it", p.usualWorst, judge.Target{}),
		judge.Alone(l.goal, "duration of verify", "s", p.seconds, judge.Target{}),
	)
	return nil
}

func (l *lab) verify(ctx context.Context, r *server.Region) error {
	out, err := exec.CommandContext(ctx, l.binary, "verify", "--endpoint", "http://"+r.Nodes[0].Operations).CombinedOutput()
	if err != nil {
		return fmt.Errorf("roundtable verify: %w: %s", err, strings.TrimSpace(string(out[max(0, len(out)-1000):])))
	}
	return nil
}
