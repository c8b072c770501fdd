package model

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// defaultSeeds have one table of each kind.
var defaultSeeds = []uint64{1, 2, 3}

// tableKinds are taken in turn by successive seeds.
var tableKinds = []kind{regional, global, strong}

func kindOf(seed uint64) kind { return tableKinds[seed%uint64(len(tableKinds))] }

// regressionSeeds have found bugs. They run as they do with MODEL_SEED, slow actions included.
var regressionSeeds []uint64

// setting parses an environment variable.
func setting[T any](t *testing.T, name, fallback string, parse func(string) (T, error)) T {
	v, err := parse(cmp.Or(os.Getenv(name), fallback))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return v
}

// selected returns the actions for a kind of table that match MODEL_ACTIONS and have
// none of the skipped flags.
func selected(t *testing.T, k kind, skipped flag) []action {
	filter := setting(t, "MODEL_ACTIONS", "", regexp.Compile)
	if !slices.ContainsFunc(actions, func(a action) bool { return filter.MatchString(a.name) }) {
		t.Fatalf("MODEL_ACTIONS: no action matches %q", filter)
	}
	return slices.DeleteFunc(slices.Clone(actions), func(a action) bool {
		return a.kinds&k == 0 || !filter.MatchString(a.name) || a.flags&skipped != 0 && filter.String() == ""
	})
}

// defaultActions returns the actions of a default seed. With -short, the seeds share them: only the frequent
// ones run on every kind of table, and the hazards are left to TestHazardsUnderLoad.
func defaultActions(t *testing.T, k kind) []action {
	all := selected(t, k, slow|rare)
	if !testing.Short() || os.Getenv("MODEL_ACTIONS") != "" {
		return all
	}
	return slices.DeleteFunc(all, func(a action) bool { return a.isHazard() || a.flags&frequent == 0 && shortKind(a) != k })
}

// shortKind picks one of the kinds that an action applies to. It depends only on the action, so a new
// action moves no other.
func shortKind(a action) kind {
	candidates := slices.DeleteFunc(slices.Clone(tableKinds), func(k kind) bool { return a.kinds&k == 0 })
	return candidates[crc32.ChecksumIEEE([]byte(a.name))%uint32(len(candidates))]
}

// command is the shell command that repeats a test.
func command(t *testing.T, variables string) string {
	if filter := os.Getenv("MODEL_ACTIONS"); filter != "" {
		variables += "MODEL_ACTIONS='" + filter + "' "
	}
	return fmt.Sprintf("%sgo test -count=1 -timeout=30m -short=%t -run '%s$' ./e2e/model", variables, testing.Short(), t.Name())
}

func TestSeeds(t *testing.T) {
	t.Parallel()
	duration := setting(t, "MODEL_DURATION", "0", time.ParseDuration)
	if duration == 0 && os.Getenv("MODEL_SEED") == "" {
		for _, seed := range defaultSeeds {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Parallel()
				runSeed(t, seed, defaultActions(t, kindOf(seed)), command(t, ""))
			})
		}
		for _, seed := range regressionSeeds {
			t.Run(fmt.Sprint(seed), func(t *testing.T) { runSeed(t, seed, selected(t, kindOf(seed), rare), command(t, "")) })
		}
		return
	}
	seed := setting(t, "MODEL_SEED", fmt.Sprint(time.Now().Unix()), func(s string) (uint64, error) { return strconv.ParseUint(s, 10, 64) })
	for end := time.Now().Add(duration); ; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runSeed(t, seed, selected(t, kindOf(seed), rare), command(t, fmt.Sprintf("MODEL_SEED=%d ", seed)))
		})
		if !time.Now().Before(end) {
			return
		}
	}
}

// runSeed runs actions on the seed's table, in a random order.
func runSeed(t *testing.T, seed uint64, steps []action, rerun string) {
	k := kindOf(seed)
	for _, a := range steps {
		if a.flags&frequent != 0 {
			steps = append(steps, a, a, a)
		}
	}
	r := newRun(t, seed, rerun)
	r.deployment = deploy(t, topology{
		nodes:      pick(r, 3, 3, 4),
		partitions: times(3, func() int { return pick(r, 1, 1, 2, 3, 8) }),
		encrypted:  r.oneIn(2),
	})
	r.step("create", func() {
		r.begin(r.drawTable(k))
		if r.oneIn(2) {
			r.openStream(r.node())
		}
		if k != strong && r.oneIn(2) {
			r.setTTL(true)
		}
	})
	for _, i := range r.rand.Perm(len(steps)) {
		r.step(steps[i].name, func() {
			r.prune()
			steps[i].do(r)
		})
	}
	r.finish()
}
