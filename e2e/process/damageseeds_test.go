package process

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// damageTimeout bounds a case. Two damaged nodes take a minute to report a blocked repair.
const damageTimeout = 4 * time.Minute

// series is a kind of case. Its cases follow one another in a region.
type series struct {
	name          string
	nodes, tables int
	// A series has a region with so many cases for each seed that is a multiple of every.
	every, cases uint64
	// plain is set if the cases have to find items in the files.
	plain bool
	draw  func(seed uint64, encrypted bool) []fault.Damage
}

var damageSeries = []series{
	{name: "one", nodes: 3, tables: 1, every: 1, cases: 25, draw: func(seed uint64, encrypted bool) []fault.Damage {
		return []fault.Damage{fault.DrawDamage(seed, encrypted)}
	}},
	{name: "two", nodes: 3, tables: 2, every: 3, cases: 4, draw: func(seed uint64, encrypted bool) []fault.Damage {
		return []fault.Damage{fault.DrawDamage(seed, encrypted), fault.DrawDamage(^seed, encrypted)}
	}},
	{name: "tables", nodes: 3, tables: 2, every: 10, cases: 9, plain: true, draw: func(seed uint64, _ bool) []fault.Damage {
		return []fault.Damage{damagedItem(seed, 1), damagedItem(seed/6+seed+1, 2)}
	}},
	{name: "quorum", nodes: 3, tables: 2, every: 9, cases: 1, draw: func(seed uint64, _ bool) []fault.Damage {
		return []fault.Damage{
			{Seed: seed, File: "MANIFEST", Kind: "missing file", State: "stopped"},
			{Seed: seed, File: "node.json", Kind: "zeroed page", State: "killed"},
		}
	}},
	{name: "wal", nodes: 3, tables: 1, every: 20, cases: 5, plain: true, draw: func(seed uint64, _ bool) []fault.Damage {
		return []fault.Damage{{Seed: seed, File: "WAL segment", Kind: "bit flip", State: "stopped", Table: 1}}
	}},
	{name: "alone", nodes: 1, tables: 3, every: 5, cases: 1, plain: true, draw: func(seed uint64, _ bool) []fault.Damage {
		d := damagedItem(seed+seed/1000, 2)
		d.State = "running"
		return []fault.Damage{d}
	}},
}

// damagedItem flips a bit in a small or a large item. Six successive seeds give all combinations.
func damagedItem(seed uint64, table int) fault.Damage {
	d := []fault.Damage{{State: "running"}, {State: "stopped"}, {State: "killed"}}[seed/2%3]
	d.Seed, d.File, d.Kind, d.Table = seed, "SSTable data", "bit flip", table
	if seed%2 == 1 {
		d.File = "value log"
	}
	return d
}

func (s series) encrypted(seed uint64) bool { return seed%2 == 1 && !s.plain }

func (s series) start(t *testing.T, seed uint64) *local.Region {
	var conditions *local.Conditions
	if seed%8 >= 2 {
		// These nodes start much faster, have several WAL segments, and reuse old ones.
		conditions = &local.Conditions{SegmentBytes: 512 << 10}
	}
	args := damageArgs(t, s.encrypted(seed), conditions)
	if s.plain {
		args = append(args, "--partitions=1") // or most blocks would hold more than items
	}
	return harness.Start(t, local.Options{Nodes: s.nodes, Args: args}).Regions[0]
}

// TestDamageSeeds runs all series for DAMAGE_REGIONS seeds from DAMAGE_FROM on. Forty seeds have 1,000
// cases of the series "one". Each region skips DAMAGE_SKIP cases, and runs at most DAMAGE_CASES.
// `make soak` runs it.
func TestDamageSeeds(t *testing.T) {
	number := func(name string, otherwise uint64) uint64 {
		if os.Getenv(name) == "" {
			return otherwise
		}
		n, err := strconv.ParseUint(os.Getenv(name), 10, 64)
		must(t, err)
		return n
	}
	from, regions, skip := number("DAMAGE_FROM", 1), number("DAMAGE_REGIONS", 0), number("DAMAGE_SKIP", 0)
	if regions == 0 {
		t.Skip("DAMAGE_REGIONS is not set")
	}
	outcomes := &tally{counts: map[string]int{}}
	t.Cleanup(func() {
		for _, class := range slices.Sorted(maps.Keys(outcomes.counts)) {
			t.Logf("total: %4d %s", outcomes.counts[class], class)
		}
	})
	for _, s := range damageSeries {
		end := min(s.cases, skip+number("DAMAGE_CASES", s.cases))
		for seed := from; seed < from+regions; seed++ {
			if seed%s.every != 0 {
				continue
			}
			t.Run(fmt.Sprintf("%s-%d", s.name, seed), func(t *testing.T) {
				t.Parallel()
				// A failure may leave a node damaged, so the remaining cases get a new region.
				for next := skip; next < end; next++ {
					t.Run(fmt.Sprint("from-", next), func(t *testing.T) { s.run(t, seed, &next, end, outcomes) })
				}
			})
		}
	}
}

// run runs the cases from *next to end in a new region. If one fails, *next is left at it.
func (s series) run(t *testing.T, seed uint64, next *uint64, end uint64, outcomes *tally) {
	first := *next
	// This runs after the harness has searched the nodes' logs for crashes.
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		class, skip, cases := "FAILED", *next, uint64(1)
		if *next == end {
			class, skip, cases = "FAILED by a crash in a region's logs", first, end-first
		}
		outcomes.add(s.name + ": " + class)
		t.Logf("%s; repeat with: DAMAGE_FROM=%d DAMAGE_REGIONS=1 DAMAGE_SKIP=%d DAMAGE_CASES=%d go test -v -run TestDamageSeeds/%s- ./e2e/process", class, seed, skip, cases, s.name)
	})
	r := s.start(t, seed)
	run := fault.DamageRunner(r, s.tables)
	for ; *next < end; *next++ {
		id, begin := seed*1000+*next, time.Now()
		damage := s.draw(id, s.encrypted(seed))
		ctx, cancel := context.WithTimeout(t.Context(), damageTimeout)
		class, summary, err := run(ctx, int(id%uint64(s.nodes)), damage...)
		cancel()
		if err != nil {
			t.Fatalf("FAILED %s %d %q: %v", s.name, id, damage, err)
		}
		outcomes.add(s.name + ": " + class)
		t.Logf("passed %s %d %q in %v: %s; %s", s.name, id, damage, time.Since(begin).Round(100*time.Millisecond), class, summary)
	}
}

// tally counts cases by the class of their outcome.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (c *tally) add(class string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[class]++
}
