package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/e2e/internal/replay/simkind"
)

// kind is one way to search for failures, with its totals so far.
type kind struct {
	name string
	// step returns the step for a seed. Successive seeds take turns at packages, targets or scenarios.
	step func(seed uint64) step
	// extra is how many steps must follow the first, even after the duration.
	extra int
	// full is how many steps cover all its packages, targets or scenarios, if that is more.
	full int
	// long means that it runs only in a full run, or by name.
	long bool

	steps, failed, inconclusive int
	spent                       time.Duration
}

func (k *kind) fullSize() int { return max(k.full, 1+k.extra) }

func allKinds(ctx context.Context) ([]*kind, error) {
	t, err := findTargets(ctx)
	if err != nil {
		return nil, err
	}
	return []*kind{
		{name: "sim", full: len(simkind.All) + 1, step: simStep},
		{name: "integration", full: len(t.integration), step: func(seed uint64) step {
			return step{command: "make test-integration FULL=1 PACKAGES=" + strings.TrimPrefix(pick(t.integration, seed), "./")}
		}},
		{name: "placement", step: func(seed uint64) step {
			return step{env: fmt.Sprintf("PLACEMENT_FROM=%d PLACEMENT_SEEDS=50", seed*50), tests: "^TestRegionHeals$", pkg: "./cluster/catalog/placement"}
		}},
		{name: "property", full: len(t.property), step: func(seed uint64) step {
			return step{env: fmt.Sprintf("RAPID_SEED=%d RAPID_CHECKS=500", seed*1e6), pkg: pick(t.property, seed)}
		}},
		{name: "fuzz", full: len(t.fuzz), step: func(seed uint64) step { return pick(t.fuzz, seed) }},
		{name: "model", full: 8, step: func(seed uint64) step {
			if seed%8 == 0 {
				return step{env: "MODEL_DURATION=1s", tests: "^TestHazardsUnderLoad$", pkg: "./e2e/model"}
			}
			return step{env: fmt.Sprintf("MODEL_SEED=%d", seed), tests: "^TestSeeds$", pkg: "./e2e/model"}
		}},
		{name: "chaos", full: 10, step: func(seed uint64) step {
			return step{command: fmt.Sprintf("make chaos DURATION=1m ARGS=--seed=%d", seed)}
		}},
		// Five steps of eight regions with 25 cases each make 1,000 cases.
		{name: "damage", extra: 4, step: func(seed uint64) step {
			return step{env: fmt.Sprintf("DAMAGE_FROM=%d DAMAGE_REGIONS=8", seed*8), flags: "-parallel=8", tests: "^TestDamageSeeds$", pkg: "./e2e/process"}
		}},
		{name: "iofault", step: func(uint64) step {
			return step{env: "IOFAULT_EVERY=1", flags: "-timeout=2h", tests: "^TestSweep$", pkg: "./e2e/iofault"}
		}},
		{name: "zones", step: func(uint64) step {
			return step{env: "ZONE_OUTAGES=1", tests: "^TestSuccessiveZoneOutages$", pkg: "./e2e/process"}
		}},
		{name: "packets", long: true, step: func(uint64) step {
			return step{env: "PACKETS=.", flags: "-timeout=2h", tests: "^TestDroppedPackets$", pkg: "./e2e/process", show: "requests recovered in"}
		}},
		{name: "kafka", step: func(seed uint64) step {
			return step{env: fmt.Sprintf("KAFKA_SEED=%d", seed), flags: "-timeout=30m", tests: "^TestKafkaSurvivesCrashes$", pkg: "./e2e/destinations"}
		}},
		{name: "collector", step: func(uint64) step { return step{command: "make collector-test"} }},
		{name: "race", full: len(t.race), step: func(seed uint64) step {
			s := pick(t.race, seed)
			s.env = fmt.Sprintf("CGO_ENABLED=1 RAPID_SEED=%d", seed*1e6)
			return s
		}},
		{name: "endurance", long: true, step: func(seed uint64) step {
			return step{env: fmt.Sprintf("ENDURANCE_DURATION=1h ENDURANCE_SEED=%d", seed), flags: "-timeout=3h", tests: "^TestEndurance$", pkg: "./e2e/endurance"}
		}},
		{name: "large-store", long: true, step: func(seed uint64) step {
			return step{env: fmt.Sprintf("LARGE_STORE_SEED=%d", seed), flags: "-timeout=8h", tests: "^TestLargeStore$", pkg: "./e2e/endurance"}
		}},
	}, nil
}

// simStep takes turns at the kinds of simulation, and at the tests of the overlay that they are built with.
func simStep(seed uint64) step {
	steps := []step{{env: "OVERLAY_BUILD=1", pkg: "./e2e/internal/replay/overlay"}}
	for _, k := range simkind.All {
		steps = append(steps, step{command: fmt.Sprintf("make sim KIND=%s FROM=%d PLANS=%d", k.Name, seed*100, k.SoakPlans)})
	}
	return pick(steps, seed)
}

func pick[T any](list []T, seed uint64) T { return list[seed%uint64(len(list))] }

// targets are what the module's test files offer to the kinds.
type targets struct {
	property, integration []string // packages
	fuzz, race            []step
}

var fuzzTarget = regexp.MustCompile(`(?m)^func (Fuzz\w*)\(`)

// soakOnly matches the calls that leave a test, or some of its cases, out of the gate.
var soakOnly = regexp.MustCompile(`(?m)^\s*(harness\.SoakOnly\(t\)$|if .*testing\.Short\(\))`)

// virtualTime matches the imports through which a test runs under testing/synctest.
var virtualTime = regexp.MustCompile(`(testing/synctest|e2e/processtest|membership/clustertest)"`)

func findTargets(ctx context.Context) (targets, error) {
	var t targets
	list := exec.CommandContext(ctx, "go", "list", "-json=Dir,ImportPath,Module,TestGoFiles,XTestGoFiles", "./...")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return t, fmt.Errorf("go list: %w", err)
	}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p struct {
			Dir, ImportPath           string
			Module                    struct{ Path string }
			TestGoFiles, XTestGoFiles []string
		}
		if err := d.Decode(&p); err != nil {
			return t, fmt.Errorf("go list: %w", err)
		}
		var source []byte
		for _, name := range append(p.TestGoFiles, p.XTestGoFiles...) {
			text, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				return t, err
			}
			source = append(source, text...)
		}
		t.add("."+strings.TrimPrefix(p.ImportPath, p.Module.Path), source)
	}
	return t, nil
}

// add records what the test files of a package contain.
func (t *targets) add(pkg string, source []byte) {
	if len(source) > 0 && !strings.HasPrefix(pkg, "./e2e/") {
		s := step{flags: "-race", pkg: pkg}
		// With more threads the detector corrupts its own state, and the crashes look like ours (golang/go#78156).
		if virtualTime.Match(source) {
			s.flags += " -cpu=1"
		}
		t.race = append(t.race, s)
	}
	if bytes.Contains(source, []byte(`"pgregory.net/rapid"`)) {
		t.property = append(t.property, pkg)
	}
	if soakOnly.Match(source) {
		t.integration = append(t.integration, pkg)
	}
	for _, m := range fuzzTarget.FindAllSubmatch(source, -1) {
		t.fuzz = append(t.fuzz, step{fuzz: string(m[1]), pkg: pkg})
	}
}
