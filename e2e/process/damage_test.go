package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// TestDamage is a fixed sample with every kind of file, of damage and of node state.
func TestDamage(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) {
		t.Parallel()
		runDamage(t, damageRegion(t, false, nil),
			fault.Damage{Seed: 1, File: "SSTable data", Kind: "bit flip", State: "running"},
			fault.Damage{Seed: 2, File: "SSTable index or filter", Kind: "zeroed page", State: "running"},
			fault.Damage{Seed: 3, File: "MANIFEST", Kind: "truncation", State: "stopped"},
			fault.Damage{Seed: 4, File: "WAL segment", Kind: "bit flip", State: "killed"},
			fault.Damage{Seed: 5, File: "node.json", Kind: "missing file", State: "stopped"},
			fault.Damage{Seed: 6, File: "other file", Kind: "zeroed page", State: "killed"},
			fault.Damage{Seed: 13, File: "SSTable index or filter", Kind: "bit flip", State: "stopped"},
		)
	})
	t.Run("encrypted", func(t *testing.T) {
		t.Parallel()
		runDamage(t, damageRegion(t, true, nil),
			fault.Damage{Seed: 7, File: "value log", Kind: "bit flip", State: "running"},
			fault.Damage{Seed: 8, File: "memtable", Kind: "zeroed page", State: "killed"},
			fault.Damage{Seed: 9, File: "KEYREGISTRY", Kind: "bit flip", State: "stopped"},
			fault.Damage{Seed: 10, File: "CHECKPOINT", Kind: "missing file", State: "stopped"},
			fault.Damage{Seed: 11, File: "WAL identity", Kind: "truncation", State: "running"},
			fault.Damage{Seed: 12, File: "encryption.json", Kind: "bit flip", State: "stopped"},
		)
	})
}

// TestDamageStaysSmall is a fixed sample of damage that must cost only what it touches.
func TestDamageStaysSmall(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"tables", "wal", "alone"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := damageSeries[slices.IndexFunc(damageSeries, func(s series) bool { return s.name == name })]
			class, summary, err := fault.DamageRunner(s.start(t, 2), s.tables)(within(t, damageTimeout), 0, s.draw(0, false)...)
			must(t, err)
			t.Logf("%s; %s", class, summary)
		})
	}
}

func damageRegion(t *testing.T, encrypted bool, conditions *local.Conditions) *local.Region {
	return harness.Start(t, local.Options{Args: damageArgs(t, encrypted, conditions)}).Regions[0]
}

func damageArgs(t *testing.T, encrypted bool, conditions *local.Conditions) []string {
	dir := harness.Dir(t)
	// With short logs, a new peer needs a snapshot.
	args := []string{"--checkpoint-every", "1s", "--trailing-logs", "64", "--snapshot-threshold", "64", "--snapshot-interval", "1s"}
	if encrypted {
		key := filepath.Join(dir, "key")
		must(t, os.WriteFile(key, []byte(strings.Repeat("0a", 32)), 0o600))
		args = append(args, "--encryption-key-file", key)
	}
	if conditions != nil {
		file := filepath.Join(dir, "trial")
		must(t, conditions.Write(file))
		args = append(args, "--trial", file)
	}
	return args
}

// runDamage ends at the first failure, which may leave a node damaged.
func runDamage(t *testing.T, r *local.Region, cases ...fault.Damage) {
	var outcome string
	damage := fault.DamagedDisks(r, func(line string) { outcome = line })
	for i, d := range cases {
		begin := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		err := damage(d, int(d.Seed)%len(r.Nodes)).During(ctx, func() error { return nil })
		cancel()
		if err != nil {
			t.Fatalf("case %d, seed %d: %v", i+1, d.Seed, err)
		}
		t.Logf("case %d, seed %d, %v: %v: %s", i+1, d.Seed, time.Since(begin).Round(100*time.Millisecond), d, outcome)
	}
}

// TestChaosNoticesDamage is the negative control of TestDamage and of chaos, which share their checks.
// Without checksums, a flip in a block's structure can crash the node before it gives a wrong response. That
// depends on the file's layout, so such a run is repeated with other positions.
func TestChaosNoticesDamage(t *testing.T) {
	harness.SoakOnly(t)
	for seed := uint64(1); seed <= 5; seed++ {
		var report string
		passed := t.Run(fmt.Sprint(seed), func(t *testing.T) { report = chaosWithoutChecksums(t, seed) })
		if !passed || strings.Contains(report, "never causes a wrong response") {
			return
		}
		if !strings.Contains(report, "panic") {
			t.Fatalf("no wrong response was noticed: %q", report)
		}
	}
	t.Error("the node crashed in every run, and no wrong response was noticed")
}

// chaosWithoutChecksums flips bits on a node that ignores damage, and returns the violations that chaos reports.
func chaosWithoutChecksums(t *testing.T, seed uint64) string {
	r := damageRegion(t, false, &local.Conditions{IgnoreDamage: true})
	d := fault.Damage{Seed: seed, File: "SSTable data", Kind: "bit flip", State: "running", Extra: 30}
	result, err := chaos.Run(within(t, 3*time.Minute), chaos.Options{
		Duration: time.Second, Regions: []*local.Region{r}, Table: "chaos", Log: func(line string) { t.Log(line) },
		Plan: chaos.NewPlan(fault.DamagedDisks(r, func(line string) { t.Log(line) })(d, 0)),
	})
	must(t, err)
	r.Nodes[0].Process().ExpectCrash()
	if !errors.Is(result.Err(), chaos.ErrBroken) {
		t.Errorf("chaos has reported no violation: %v", result.Err())
	}
	return strings.Join(result.Broken, "\n")
}
