package conformance

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestStrongTables runs the cases against tables with MultiRegionConsistency STRONG. With three
// partitions, each region leads one, so requests are served both locally and through the tunnel.
func TestStrongTables(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) regions { return startRegions(t, 3, "us-east-1", "eu-north-1", "ap-south-1") }
	suite{start: start, differences: strongDifferences, staleReads: true, create: func(t *testing.T, rs regions, tables []Table) {
		for _, table := range tables {
			// Strong tables have no local indexes.
			table.Indexes = slices.DeleteFunc(slices.Clone(table.Indexes), func(x Index) bool { return x.Local })
			rs.replicate(t, table, "STRONG")
		}
		for _, table := range tables {
			rs.awaitReplicas(t, table)
		}
	}}.run(t)
}

// TestGlobalTables runs the cases against eventually consistent global tables with 8 partitions.
func TestGlobalTables(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) regions { return startRegions(t, 8, "us-east-1", "eu-north-1") }
	suite{start: start, differences: globalDifferences, create: func(t *testing.T, rs regions, tables []Table) {
		for _, table := range tables {
			rs.replicate(t, table, "EVENTUAL")
		}
		for _, table := range tables {
			rs.awaitReplicas(t, table)
		}
	}}.run(t)
}

// suite runs all cases against one kind of replicated table.
type suite struct {
	start       func(*testing.T) regions
	regions     regions // those of the current batch
	create      func(*testing.T, regions, []Table)
	differences []difference
	// staleReads allows eventually consistent reads to lag, because a follower may serve them.
	staleReads bool
}

// run gives each batch of files its own regions. Idle tables cost CPU time too, and those of all
// files would starve a slow machine.
func (s suite) run(t *testing.T) {
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(readScripts(t))), 8) {
		t.Run("from "+batch[0], func(t *testing.T) {
			s.regions = s.start(t)
			// Creating replicas is mostly waiting, so more files run at once than t.Parallel would allow.
			var files sync.WaitGroup
			defer files.Wait()
			for _, name := range batch {
				files.Go(func() { t.Run(name, func(t *testing.T) { s.runFile(t, name) }) })
			}
		})
	}
}

func (s suite) runFile(t *testing.T, name string) {
	script := readScripts(t)[name]
	s.create(t, s.regions, script.Tables)
	for _, c := range script.Cases {
		t.Run(c.Title, func(t *testing.T) { s.play(t, name, c) })
	}
	for _, table := range script.Tables {
		s.converges(t, table)
	}
}

func readScripts(t *testing.T) map[string]*Script {
	scripts, err := parsedScripts()
	if err != nil || len(scripts) == 0 {
		t.Fatalf("cases: %d, %v", len(scripts), err)
	}
	return scripts
}

var parsedScripts = sync.OnceValues(func() (map[string]*Script, error) {
	files, err := filepath.Glob("cases/*.txt")
	if err != nil {
		return nil, err
	}
	scripts := map[string]*Script{}
	for _, file := range files {
		if scripts[strings.TrimSuffix(filepath.Base(file), ".txt")], err = ReadScript(file); err != nil {
			return nil, err
		}
	}
	return scripts, nil
})

func (s suite) play(t *testing.T, file string, c Case) {
	var got []byte
	for i, regional := range c.Steps {
		step, differs := expected(t, s.differences, file, c, i)
		body := withPrevious(step.Body, got)
		timeout := regional.timeout()
		if s.staleReads && eventuallyConsistent(step) {
			timeout = 30 * time.Second
		}
		diff := poll(timeout, func() string {
			status, response, err := s.regions[0].Call(t.Context(), step.Operation, body)
			if err != nil {
				t.Fatalf("cases/%s.txt:%d: %v", file, step.Line, err)
			}
			if got = response; differs && regional.mismatch(status, got) == "" {
				return "the listed difference is stale: the response is that of a regional table"
			}
			return step.mismatch(status, got)
		})
		if diff != "" {
			t.Errorf("cases/%s.txt:%d: request %d: %s %s\n%s", file, step.Line, i+1, step.Operation, short(body), diff)
		}
	}
}

func eventuallyConsistent(s Step) bool {
	switch s.Operation {
	case "GetItem", "BatchGetItem", "Query", "Scan", "SearchVectors", "GetRecords":
	case "ExecuteStatement", "BatchExecuteStatement":
		if !strings.Contains(strings.ToUpper(s.Body), `"SELECT`) {
			return false
		}
	default:
		return false
	}
	return !strings.Contains(s.Body, `"ConsistentRead":true`)
}

// converges checks that every region's own copy ends up with the items that the cases left.
func (s suite) converges(t *testing.T, table Table) {
	want := s.regions[0].scan(t, table, true)
	for _, r := range s.regions[1:] {
		eventually(t, func() string {
			if got := r.scan(t, table, false); !maps.Equal(got, want) {
				return fmt.Sprintf("%s: the %d items in %s differ from the %d written", table.Name, len(got), r.Region, len(want))
			}
			return ""
		})
	}
}
