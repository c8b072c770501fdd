package traffic

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/cluster"
)

func TestWhichCredentialsFileIsStale(t *testing.T) {
	file := func(digest string, minute int64, earlier ...string) credentialsFile {
		return credentialsFile{Digest: digest, Changed: time.Unix(60*minute, 0), Earlier: earlier}
	}
	left := file("new", 2, "old")
	left.Left = true
	for name, c := range map[string]struct {
		own    credentialsFile
		others []credentialsFile
		stale  bool
	}{
		"first of a rollout":          {file("new", 2, "old"), []credentialsFile{file("old", 1), file("old", 1)}, false},
		"first of a rolling restart":  {file("new", 2), []credentialsFile{file("old", 1), file("old", 1)}, false},
		"first of a rollback":         {file("old", 3, "old", "new"), []credentialsFile{file("new", 2, "old"), file("new", 2, "old")}, false},
		"first to undo by a restart":  {file("old", 3), []credentialsFile{left, left}, false},
		"restored from an old disk":   {file("old", 1), []credentialsFile{left, left}, true},
		"one other has changed":       {file("old", 1), []credentialsFile{file("new", 2, "old"), file("old", 1)}, false},
		"one has changed, one absent": {file("old", 1), []credentialsFile{file("new", 2, "old")}, false},
		"others check no credentials": {file("old", 0), []credentialsFile{file("", 1), file("", 1)}, false},
		"same file, written later":    {file("old", 1), []credentialsFile{file("old", 2), file("old", 2)}, false},
		"last of a rollout":           {file("old", 1), []credentialsFile{file("new", 2, "old"), file("newer", 3, "old")}, true},
		"the others have restarted":   {file("old", 1), []credentialsFile{file("new", 2), file("new", 2)}, true},
		"recent copy of an old file":  {file("old", 3), []credentialsFile{file("new", 2, "old"), file("new", 2, "old")}, true},
	} {
		var others []report
		for _, f := range c.others {
			others = append(others, report{File: f})
		}
		if stale := newerFiles(c.own, others, 3) != nil; stale != c.stale {
			t.Errorf("%s: stale is %t", name, stale)
		}
	}
}

func TestOneOfTwoNodesIsStale(t *testing.T) {
	reloaded := credentialsFile{Digest: "new", Changed: time.Unix(2, 0), Earlier: []string{"old"}}
	for name, c := range map[string]struct {
		written, placed int64
		left, stale     bool
	}{
		"missed the change":         {1, 1, false, true},
		"recent copy of an old one": {3, 3, false, true},
		"restored from an old disk": {1, 1, true, true},
		"undone with cp":            {3, 3, true, false},
		"undone with mv":            {1, 3, true, false},
	} {
		started, seen := credentialsFile{Digest: "old", Changed: time.Unix(c.written, 0)}, reloaded
		seen.Left = c.left
		started.noteUndo(&seen, time.Unix(c.placed, 0))
		stale, otherIsStale := newerFiles(started, []report{{File: seen}}, 2) != nil, newerFiles(reloaded, []report{{File: started, leftOwnFile: c.left}}, 2) != nil
		if stale != c.stale || otherIsStale == c.stale {
			t.Errorf("%s: stale is %t, and %t for the other node", name, stale, otherIsStale)
		}
	}
}

// Nodes reload or restart with any files in any order.
func TestFileChangesNeverFailAllNodesOrRefuseACommonKey(t *testing.T) {
	keys := map[string][]string{"a": {"1"}, "b": {"1", "2"}, "c": {"2"}}
	rapid.Check(t, func(t *rapid.T) {
		all := make([]report, rapid.IntRange(1, 5).Draw(t, "nodes"))
		for second := range int64(20) {
			now := time.Unix(100+second, 0)
			f := &all[rapid.IntRange(0, len(all)-1).Draw(t, "node")].File
			if rapid.Bool().Draw(t, "restart") {
				*f = credentialsFile{}
			}
			written := now.Add(time.Duration(rapid.IntRange(-30, 5).Draw(t, "age")) * time.Second)
			f.note(rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "file"), now, func() time.Time { return written })
			f.Keys = keys[f.Digest]
			current := 0
			for _, r := range all {
				newer := newerFiles(r.File, all, len(all))
				if newer == nil {
					current++
				}
				for _, key := range removedKeys(slices.Clone(r.File.Keys), newer) {
					if with := slices.DeleteFunc(slices.Clone(all), func(r report) bool { return !slices.Contains(r.File.Keys, key) }); 2*len(with) > len(all) {
						t.Fatalf("key %s is refused: %+v", key, all)
					}
				}
			}
			if current == 0 {
				t.Fatalf("all nodes are stale: %+v", all)
			}
		}
	})
}

func TestStaleNodeServesIfNoNewerOneDoes(t *testing.T) {
	for _, available := range []bool{true, false} {
		s := repeat(running(), 1, observation{others: []report{{node: "b", Available: available}, {node: "d", Available: true}}})
		s.newerFileAt = []cluster.NodeID{"b", "c"}
		if err := s.check(true); (err != nil) != available || s.report().Available == available {
			t.Errorf("with available %t: %v", available, err)
		}
	}
}
