package sim_test

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim"
)

// number is a setting from the environment.
func number(t *testing.T, name string, otherwise uint64) uint64 {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseUint(text, 0, 64)
	if err != nil {
		t.Fatalf("%s=%s: %v", name, text, err)
	}
	return n
}

// TestMain lets the heap grow: most of it is the memory of storage engines,
// which a collector that comes often visits in vain.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	os.Exit(m.Run())
}

// regressionSeeds have found bugs. They are listed by test.
var regressionSeeds = map[string][]uint64{
	"TestSeeds": {
		116, // a response is lost directly after a new peer's snapshot
	},
	"TestCombinedSeeds": {
		8,  // an increment of the TTL attribute is older than a concurrent expiry
		7,  // a transaction commits after its retry was canceled
		12, // a consistent page returns an item that a transaction has deleted
		99, // a node with a stale catalog describes a table as ACTIVE before its new stream records anything
	},
	"TestReplicaSeeds": {
		4, // an unreachable replica is removed after a fast clock has left its membership's version in the future
	},
}

// chosenSeeds returns a test's seeds: only SIM_SEED, or as many as a variable says, beginning at
// SIM_FROM. Without SIM_FROM they begin at 1 and include the test's regression seeds. If no
// variable is set, a test that has defaultSeeds runs those and its regression seeds.
func chosenSeeds(t *testing.T, variable string, otherwise uint64) (seeds []uint64, single bool) {
	if os.Getenv("SIM_SEED") != "" {
		return []uint64{number(t, "SIM_SEED", 0)}, true
	}
	first, count := number(t, "SIM_FROM", 1), number(t, variable, otherwise)
	for i := range count {
		seeds = append(seeds, first+i)
	}
	if os.Getenv("SIM_FROM") == "" {
		if fixed, ok := defaultSeeds[t.Name()]; ok && os.Getenv(variable) == "" {
			if few, ok := shortSeeds[t.Name()]; ok && testing.Short() {
				fixed = few
			}
			seeds = slices.Clone(fixed)
		}
		seeds = append(seeds, regressionSeeds[t.Name()]...)
	}
	slices.Sort(seeds)
	return slices.Compact(seeds), false
}

// TestSeeds runs many seeds. SIM_SEEDS says how many, SIM_FROM where to begin,
// SIM_STORM how many seconds each storm lasts. SIM_SEED runs one again. Without
// SIM_FROM, the regression seeds run too. Without any setting, it runs its defaultSeeds.
func TestSeeds(t *testing.T) {
	seeds, single := chosenSeeds(t, "SIM_SEEDS", 12)
	storm := time.Duration(number(t, "SIM_STORM", 0)) * time.Second
	began := time.Now()
	total := summary{seeds: uint64(len(seeds)), began: began}
	t.Run("seeds", func(t *testing.T) {
		for _, seed := range seeds {
			t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
				t.Parallel()
				rec := run(t, sim.Draw(seed, storm), sim.Twist{})
				total.add(rec)
				err := rec.Check()
				if err != nil || single {
					explain(t, rec, err)
				}
				total.tell(seed, err != nil)
			})
		}
	})
	t.Logf("%v in %v, on %d processors, %v of processor time", &total, time.Since(began).Round(time.Second), runtime.GOMAXPROCS(0), cpu())
}

func cpu() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Round(time.Second)
}

// explain reports a failure with all that leads back to it. What the nodes
// logged goes to a file.
func explain(t *testing.T, rec *sim.Record, err error) {
	var b strings.Builder
	fmt.Fprintf(&b, "SIM_SEED=%d\n", rec.Plan.Seed)
	for _, line := range rec.Log.Lines(false) {
		fmt.Fprintln(&b, line)
	}
	fmt.Fprintf(&b, "%+v\n%d operations checked, %v virtual, %v to settle", rec.Tally, rec.Operations(), rec.Virtual, rec.Settling)
	t.Log(b.String())
	if err == nil {
		return
	}
	t.Log(saveLog(rec.Plan.Seed, rec.Log))
	t.Error(err)
}

// saveLog writes the whole log to a file, and returns a message that says where.
func saveLog(seed uint64, log *sim.Log) string {
	name := logPath(seed)
	if err := os.WriteFile(name, []byte(strings.Join(log.Lines(true), "\n")), 0o644); err != nil {
		return "cannot save the nodes' log: " + err.Error()
	}
	return "what the nodes logged is in " + name
}

// tellEvery is how often TestSeeds says how far it is.
const tellEvery = 15 * time.Second

// tell says how far the test is, now and then, and at once how a failure can be repeated: the
// test's own output comes at its end.
func (s *summary) tell(seed uint64, failed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.over++; failed && !isolated {
		s.failed++
		storm := ""
		if text := os.Getenv("SIM_STORM"); text != "" {
			storm = " SIM_STORM=" + text
		}
		fmt.Fprintf(os.Stderr, "seed %d has failed; this runs it again: SIM_SEED=%[1]d%s go test -count 1 -run TestSeeds ./e2e/sim\n", seed, storm)
	}
	if now := time.Now(); now.Sub(s.told) >= tellEvery && s.over < s.seeds {
		s.told = now
		left := time.Duration(float64(now.Sub(s.began)) / float64(s.over) * float64(s.seeds-s.over))
		fmt.Fprintf(os.Stderr, "%d of %d seeds, %d failed, about %v to go\n", s.over, s.seeds, s.failed, left.Round(time.Second))
	}
}

// summary adds up what many runs came to.
type summary struct {
	mu                     sync.Mutex
	began, told            time.Time
	seeds, over, failed    uint64
	runs, operations       int
	sights, events         int
	writes, own, conflicts int
	compared, repaired     int64
	sim.Tally
	virtual, settling, slowest time.Duration
	slowestSeed                uint64
}

func (s *summary) add(rec *sim.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs++
	s.events += len(rec.Plan.Events)
	s.operations += rec.Operations()
	s.virtual += rec.Virtual
	s.settling += rec.Settling
	if rec.Settling > s.slowest {
		s.slowest, s.slowestSeed = rec.Settling, rec.Plan.Seed
	}
	s.compared += rec.Compared
	s.repaired += rec.Repaired
	s.Done += rec.Tally.Done
	s.Refused += rec.Tally.Refused
	s.Unknown += rec.Tally.Unknown
	if rec.Newest == nil {
		return
	}
	s.sights += rec.Versions.Count()
	writes, own, conflicts := rec.Newest.Overwritten()
	s.writes += writes
	s.own += own
	s.conflicts += conflicts
}

func (s *summary) String() string {
	runs := time.Duration(max(s.runs, 1))
	return fmt.Sprintf("%d seeds, %v of virtual time, %d events; "+
		"%d operations done, %d refused, %d of unknown outcome; "+
		"%d checked for linearizability, %d sights of versions; "+
		"%d acknowledged writes of shared tables, %d overwritten by their own region, %d by another; "+
		"%d times two regions compared, %d items given back; "+
		"%v to settle on average, %v at most (seed %d)",
		s.runs, s.virtual.Round(time.Second), s.events, s.Done, s.Refused, s.Unknown,
		s.operations, s.sights, s.writes, s.own, s.conflicts, s.compared, s.repaired,
		(s.settling / runs).Round(time.Millisecond), s.slowest.Round(time.Millisecond), s.slowestSeed)
}
