package machine

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
)

func loadItems(value string, keys ...int) command.Command {
	batch := new(command.LoadBatch)
	for _, k := range keys {
		p := put(fmt.Sprint(k), "v", value)
		batch.Items = append(batch.Items, command.ImportItem{Key: p.Key, Item: p.Item})
	}
	return command.Command{Kind: command.Load, Load: batch}
}

// New keys are not looked up, but a key that any command has written, also before a restart, is.
func TestLoadSkipsLookupsOfNewKeysOnly(t *testing.T) {
	r := rigAtVersion(t, command.VersionTableLoading)
	r.must(loadItems("a", 1, 2, 2, 3))
	if lookups := r.p.deep.Load(); lookups != 0 {
		t.Errorf("loading new keys took %d lookups", lookups)
	}
	r.must(put("4", "v", "a"))
	r.must(loadItems("b", 3, 4, 5))
	r.reopen()
	r.must(loadItems("c", 1, 5, 6))
	if items := r.must(command.Command{Kind: command.Load, Load: &command.LoadBatch{End: true}}).Seq; items != 6 {
		t.Errorf("the partition counts %d items, want 6", items)
	}
	checkMeta(t, r.p)
}
