// Package iofault fails each file operation of a node in turn, and checks that the node loses nothing,
// gives no wrong answer and recovers without an operator. See docs/design/testing/fault-testing.md.
package iofault

import (
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"github.com/roundtabledb/roundtable/e2e/iofault/internal/plan"
)

// A phase is a part of the workload in internal/subject.
type phase struct {
	name string
	// has and lacks are patterns for its trace without a fault, which prove what it does.
	has   []string
	lacks string
}

var phases = []phase{
	{name: "bootstrap", has: []string{"mkdir-state", "allocate-log", "rename-node.json"}},
	{name: "memtable", has: []string{"write-values.*sync-mem.*rename-CHECKPOINT"}, lacks: "create-sst"},
	// Its flushes bypass the memtable.
	{name: "compaction", has: []string{"(sync-sst.*sync-(NEW-)?MANIFEST.*){2}unlink-sst"}, lacks: "unlink-mem"},
	{name: "reclaim", has: []string{"write-values.*read-values.*write-values.*unlink-values", "create-sst.*unlink-mem", "unlink-sst"}},
	{name: "wal", has: []string{"write-log.*sync-log", "rename-log"}},
	{name: "scrub", has: []string{"read-log", "read-sst", "read-values"}},
	{name: "shutdown", has: []string{"create-sst.*unlink-mem"}},
	{name: "restart", has: []string{"read-log", "mmap-sst", "truncate-values", plan.RolledBack}},
	{name: "install", has: []string{"write-sst", "write-values", plan.Ingested, plan.Dropped, "unlink-mem.*sync-sst.*unlink-sst"}},
	{name: "send", has: []string{"read-values"}},
}

// attempts is how often a case runs if it does not reach its operation.
const attempts = 3

// TestSweep runs fixedCases and the failed syncs of a compaction, each of which must reach its operation.
// IOFAULT_EVERY adds one in that many of the other cases, chosen by name.
func TestSweep(t *testing.T) {
	s := &sweep{counts: map[string][outcomes]int{}}
	if text := os.Getenv("IOFAULT_EVERY"); text != "" {
		var err error
		if s.every, err = strconv.ParseUint(text, 10, 32); err != nil || s.every == 0 {
			t.Fatalf("IOFAULT_EVERY is %q, want a positive number", text)
		}
	}
	binary := buildSubject(t)
	for _, p := range phases {
		for _, disk := range []string{"plain", "encrypted"} {
			t.Run(p.name+"-"+disk, func(t *testing.T) {
				s.runPhase(t, p, &bench{binary: binary, phase: p.name, encrypted: disk == "encrypted"}, fixedCases[p.name+"-"+disk])
			})
		}
	}
	s.report()
}

type sweep struct {
	// every is IOFAULT_EVERY, or 0.
	every uint64

	mu sync.Mutex
	// counts has the rows of the report.
	counts map[string][outcomes]int
}

func (s *sweep) runPhase(t *testing.T, p phase, b *bench, fixed []string) {
	b.setUp(t)
	trace := p.trace(t, b)
	for _, name := range fixed {
		if !slices.ContainsFunc(trace, func(at point) bool { return at.hasCase(name) }) {
			t.Errorf("the trace lacks the case %s: %v", name, trace)
		}
	}
	var required []point
	if p.name == "compaction" {
		required = compactionSyncs(t, trace)
	}
	// A process spends some of its time waiting for the kernel to release its AIO contexts.
	slots := make(chan struct{}, 6*runtime.GOMAXPROCS(0))
	var cases sync.WaitGroup
	defer cases.Wait()
	for _, at := range trace {
		for _, v := range variantsOf(at.op) {
			name := at.caseName(v)
			isRequired := slices.Contains(required, at) || slices.Contains(fixed, name)
			if !isRequired && (s.every == 0 || uint64(crc32.ChecksumIEEE([]byte(t.Name()+name)))%s.every != 0) {
				continue
			}
			slots <- struct{}{}
			cases.Go(func() {
				defer func() { <-slots }()
				t.Run(name, func(t *testing.T) { s.runCase(t, b, fault{at, v}, isRequired) })
			})
		}
	}
}

// trace returns the operations of the phase without a fault.
func (p phase) trace(t *testing.T, b *bench) []point {
	result, tr := b.try(t, fault{})
	if result == failed {
		t.Fatalf("the phase fails without a fault:\n%s", &tr.output)
	}
	text := fmt.Sprint(tr.trace, tr.events)
	if testing.Verbose() {
		t.Logf("%d operations: %s", len(tr.trace), text)
	}
	for _, pattern := range p.has {
		if !regexp.MustCompile(pattern).MatchString(text) {
			t.Errorf("the trace lacks %q: %s", pattern, text)
		}
	}
	if p.lacks != "" && strings.Contains(text, p.lacks) {
		t.Errorf("the trace has %q: %s", p.lacks, text)
	}
	return tr.trace
}

// compactionSyncs returns the syncs of an SSTable and of the manifest that let the first compaction
// delete its input.
func compactionSyncs(t *testing.T, trace []point) []point {
	var outputs, commit []point
	for _, p := range trace {
		switch p.site.String() {
		case "sync-sst":
			outputs = append(outputs, p)
		case "sync-MANIFEST", "sync-NEW-MANIFEST":
			if len(outputs) > 0 { // their number varies, but there is always a first
				commit, outputs = []point{outputs[0], p}, nil
			}
		case "unlink-sst":
			if commit != nil {
				return commit
			}
		}
	}
	t.Fatalf("the trace has no compaction: %v", trace)
	return nil
}

func (s *sweep) runCase(t *testing.T, b *bench, f fault, required bool) {
	result, tr := b.try(t, f)
	for i := 1; i < attempts && result == unreached; i++ {
		result, tr = b.try(t, f)
	}
	s.count(result, "operation "+string(f.op), "phase "+b.phase, "total")
	if os.Getenv("IOFAULT_LOGS") != "" {
		t.Logf("\n%s%s", &tr.output, &tr.stacks)
	}
	switch {
	case result == failed:
		t.Errorf("after %s of %q failed:\n%s\nrepeat with: IOFAULT_EVERY=1 IOFAULT_LOGS=1 go test -v -run '%s' ./e2e/iofault", f.op, tr.hit, &tr.output, t.Name())
	case result == unreached && required:
		t.Errorf("the operation was not reached: %v", tr.trace)
	case result == unreached:
		t.Skipf("the operation was not reached in %d runs", attempts)
	}
}

func (s *sweep) count(result outcome, rows ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, row := range rows {
		c := s.counts[row]
		c[result]++
		s.counts[row] = c
	}
}

func (s *sweep) report() {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprintln(w, "\tcases\tinjected\tsurvived\trestarted\tcrashed and restarted\tfailed")
	for _, row := range slices.Sorted(maps.Keys(s.counts)) {
		c := s.counts[row]
		injected := c[survived] + c[restarted] + c[crashed] + c[failed]
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%d\t%d\n", row, injected+c[unreached], injected, c[survived], c[restarted], c[crashed], c[failed])
	}
}
