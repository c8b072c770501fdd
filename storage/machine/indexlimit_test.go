package machine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// wantIndexed checks the entries of the first index, its count, and what Compare says.
func wantIndexed(t *testing.T, r *rig, n int) {
	t.Helper()
	r.reopen()
	checkMeta(t, r.p)
	c := compareAll(t, r.p, 100)
	wrong, counted := len(c.Missing)+len(c.Stale)+len(c.LeftOver), r.p.Meta().Counts.Indexes[0].Items
	if c.Entries != n || counted != int64(n) || wrong > 0 {
		t.Fatalf("%d entries, %d counted, %d wrong; want %d", c.Entries, counted, wrong, n)
	}
}

// nulKeys is an item with four partition and four sort key attributes of NUL bytes.
func nulKeys(key string, partition, sort int) command.Command {
	p, s := strings.Repeat("\x00", partition), strings.Repeat("\x00", sort)
	return put(key, "a", p, "b", p, "c", p, "d", p, "e", s, "f", s, "g", s, "h", s)
}

func TestOversizedIndexKeyIsRefused(t *testing.T) {
	r := rigAtVersion(t, command.VersionIndexKeyLimits)
	r.must(indexOn("g", "s"))
	r.must(put("a", "g", text(2048), "s", text(1024), "v", text(2049)))
	const message = "Size limit exceeded for Index Key g Actual Size: 2049 bytes Max Size: 2048 bytes IndexName: gsi"
	for _, c := range []command.Command{put("b", "g", text(2049)), update("a", "SET g = v")} {
		r.fails(c, storage.Validation, message)
		r.fails(locking(c, txnAt(1000, 1)), storage.Validation, message)
		r.fails(transact(put("c"), c), storage.TransactionCanceled, "[None, ValidationError]")
	}
	r.fails(put("b", "g", "g", "s", text(1025)), storage.Validation, "Index Key s Actual Size: 1025 bytes Max Size: 1024")
	wantIndexed(t, r, 1)
}

func TestMultiAttributeKeysCountTogether(t *testing.T) {
	r := rigAtVersion(t, command.VersionIndexKeyLimits)
	r.must(indexOn("abcd", "efgh"))
	r.must(nulKeys(text(2*(2048+1024)+12), 512, 256))
	r.fails(nulKeys("a", 513, 256), storage.Validation, "Aggregated size of all hash keys")
	r.fails(nulKeys("a", 512, 257), storage.Validation, "Aggregated size of all range keys")
	r.level = command.VersionIndexKeyLimits - 1
	r.must(nulKeys("a", 2048, 1024))
	wantIndexed(t, r, 1)
}

// An item that was accepted without the index is kept, and can be updated and deleted.
func TestAcceptedItemIsLeftOutOfTheIndex(t *testing.T) {
	id := txnAt(1000, 1)
	for name, cmds := range map[string]func(g string) []command.Command{
		"older": func(g string) []command.Command { return []command.Command{put("a", "g", g), indexOn("g", "")} },
		"counted before the backfill": func(g string) []command.Command {
			return []command.Command{put("a", "g", g), indexOn("g", ""), indexOn("g", "")}
		},
		"replicated": func(g string) []command.Command {
			return []command.Command{indexOn("g", ""), merge("a", at(5, "us"), "g", g)}
		},
		"locked before the index": func(g string) []command.Command {
			return []command.Command{locking(put("a", "g", g), id), indexOn("g", ""), step(command.Commit, "a", command.Txn{ID: id})}
		},
	} {
		for clusterVersion, size := range map[command.ClusterVersion]int{command.VersionIndexKeyLimits - 1: 20_000, command.VersionIndexKeyLimits: 2049} {
			t.Run(fmt.Sprint(name, " at level ", clusterVersion), func(t *testing.T) {
				r := rigAtVersion(t, clusterVersion)
				for _, c := range cmds(text(size)) {
					r.must(c)
				}
				if !r.p.Meta().Settings.Backfilled {
					(&fuzzRun{rig: r}).backfill()
				}
				wantIndexed(t, r, 0)
				r.must(when(update("a", "SET n = :one"), "attribute_exists(g)"))
				wantIndexed(t, r, 0)
				r.must(update("a", "SET g = :a"))
				wantIndexed(t, r, 1)
				r.must(merge("a", at(9000, "us"), "g", text(size)))
				wantIndexed(t, r, 0)
				r.must(del("a"))
				wantIndexed(t, r, 0)
			})
		}
	}
}

func TestOversizedEntryOfAnEarlierVersionIsRemoved(t *testing.T) {
	r := rigAtVersion(t, command.VersionIndexKeyLimits-1)
	r.must(indexOn("g", ""))
	cmds := []command.Command{del("a"), update("b", "SET n = :one"), put("c"), {Kind: command.Tend, Key: []byte("d")}}
	for _, c := range cmds {
		r.must(put(string(c.Key), "g", text(2049)))
	}
	r.level = command.VersionIndexKeyLimits
	for i, c := range cmds {
		r.must(c)
		wantIndexed(t, r, len(cmds)-1-i)
	}
}

func TestOversizedEntryLeavesItsCollection(t *testing.T) {
	r := rigAtVersion(t, command.VersionIndexKeyLimits-1)
	r.must(command.Command{Kind: command.Configure, Settings: localSettings()})
	for i, kind := range []command.Kind{command.Put, command.Tend, command.Delete} {
		r.must(post(t, kind, "a", 1, text(1025)))
		r.level = command.VersionIndexKeyLimits
		has, _ := collectionsOf(t, r.p)
		total := int64(0)
		for _, size := range has {
			total += size
		}
		if want := int64(2-i) * r.p.Meta().Bytes; total != want {
			t.Errorf("after a command of kind %d the collection has %d bytes, want %d", kind, total, want)
		}
	}
}

func TestBackfillIndexesAnExpiredLockedItem(t *testing.T) {
	r := rigAtVersion(t, command.V7)
	r.must(put("a", "g", "g", "t", 1))
	r.must(locking(update("a", "REMOVE t"), txnAt(1000, 1)))
	settings := indexOn("g", "")
	settings.Settings.TTLAttribute = "t"
	r.must(settings)
	(&fuzzRun{rig: r}).backfill()
	r.must(step(command.Commit, "a", command.Txn{ID: txnAt(1000, 1)}))
	wantIndexed(t, r, 1)
}
