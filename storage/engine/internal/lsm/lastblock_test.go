package lsm

import (
	"bytes"
	"os"
	"testing"

	"github.com/dgraph-io/badger/v4/table"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestLostLastBlockEndsBeforeTheNextTable(t *testing.T) {
	tree := twoLevels(t)
	s, id := Store{Dir: tree.badger.Dir, Durable: IngestedVersion}, tablesOf(tree, len(tree.levels)-1)[0]
	path, before := table.NewFilename(id, s.Dir), scan(t, tree.db, IngestedVersion, true)
	must.Succeed(t, tree.Close())
	report, err := s.Inspect(nil, nil)
	must.Succeed(t, err)
	_, blocks, err := s.readTable(report, id, true)
	must.Succeed(t, err)
	file, err := os.ReadFile(path)
	must.Succeed(t, err)
	_, err = s.AppendSentinel(report, path, []byte{0xff}, badgerOptions(s.Dir), noSync)
	must.Succeed(t, err)
	if same, err := os.ReadFile(path); err != nil || !bytes.Equal(same, file) {
		t.Fatalf("an intact file has changed: %v", err)
	}
	file[len(blocks)-30] ^= 1
	must.Succeed(t, os.WriteFile(path, file, 0o600))

	if done, err := s.AppendSentinel(report, path, []byte{0xff}, badgerOptions(s.Dir), noSync); !done {
		t.Fatalf("no sentinel was added: %v", err)
	}
	tree = openTree(t, s.Dir) // Badger refuses a level whose tables overlap
	loss, err := tree.Locate(id, nil)
	must.Succeed(t, err)
	if len(loss.Ranges) != 1 || string(loss.Ranges[0].Last) < testKey(tableKeys-1) || string(loss.Ranges[0].Last) >= testKey(tableKeys) {
		t.Fatalf("the lost ranges are %.20q", loss.Ranges)
	}
	must.Succeed(t, tree.Salvage(id, nil, func(Loss) error { return nil }))
	want := len(before)
	for i := tableKeys - 1; testKey(i) >= string(loss.Ranges[0].First); i-- {
		want--
	}
	if got := len(scan(t, tree.db, IngestedVersion, true)); got != want {
		t.Errorf("%d of %d keys are left, want %d", got, len(before), want)
	}
}

func TestPredecessor(t *testing.T) {
	for key, below := range map[string]string{"a\x00": "a", "b": "a\xff\xff", "ab": "aa\xffz"} {
		if got := string(predecessor([]byte(key))); got >= key || got < below {
			t.Errorf("the predecessor of %q is %.10q", key, got)
		}
	}
}
