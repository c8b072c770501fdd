package machine

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// churn writes 60 items, and deletes all but 3.
func churn(r *rig, prefix string) {
	for n := range 60 {
		key := fmt.Sprintf("%s%02d", prefix, n)
		if r.must(put(key, "g", "open", "s", key[1:], "ends", now-1)); n%20 != 15 {
			r.must(del(key))
		}
	}
}

func TestIndexPagesOfSeveralKeyspacesEndAtGarbage(t *testing.T) {
	e := memory(t)
	var parts []*Partition
	for i, m := range []layout.Meta{{Group: 10, Table: "t", Hi: []byte("b")}, {Group: 11, Table: "t", Lo: []byte("b")}} {
		r := createRigAt(t, e, layout.Keyspace(1+i), m)
		r.level = command.V8
		r.must(indexOn("g", "s"))
		if churn(r, "ab"[i:i+1]); i == 0 {
			r.must(put("a", "g", "open", "s", "30"))
		}
		parts = append(parts, r.p)
	}
	for _, reverse := range []bool{false, true} {
		for limit := 1; limit < 50; limit++ {
			var keys []string
			req := PageRequest{Index: 1, Reverse: reverse, WithTombstones: true, MaxGarbage: limit}
			for more := true; more; {
				page, err := parts[0].PageWith(req, parts)
				if err != nil || page.Garbage > limit+2 {
					t.Fatalf("passed %d deletions with a limit of %d: %v", page.Garbage, limit, err)
				}
				for _, s := range page.Stored {
					keys = append(keys, string(s.Key))
				}
				if more = page.More; reverse {
					req.Hi = page.Last
				} else {
					req.Lo = append(page.Last, 0)
				}
			}
			if reverse {
				slices.Reverse(keys)
			}
			if len(keys) != 7 || !slices.IsSorted(keys) {
				t.Fatalf("reverse %v, limit %d: %q", reverse, limit, keys)
			}
		}
	}
}

func TestBackgroundScansResumeAfterGarbage(t *testing.T) {
	r := expiring(t)
	churn(r, "k")
	r.p.garbageLimit = 9
	for name, step := range map[string]func(from []byte) (items int, next []byte, err error){
		"Scan": func(from []byte) (int, []byte, error) {
			page, err := r.p.Scan(PageRequest{Lo: from, WithTombstones: true})
			if !page.More {
				return page.Scanned, nil, err
			}
			return page.Scanned, append(page.Last, 0), err
		},
		"Digest": func(from []byte) (int, []byte, error) {
			d, err := r.p.Digest(DigestRequest{From: from, Limit: 100, Until: math.MaxInt64})
			return int(d.Items), d.Next, err
		},
		"Compare": func(from []byte) (int, []byte, error) {
			c, err := r.p.Compare(from, 100)
			return c.Items, c.Next, err
		},
	} {
		items, steps := 0, 0
		for from := []byte{}; from != nil; steps++ {
			n, next, err := step(from)
			if err != nil {
				t.Fatal(name, err)
			}
			items, from = items+n, next
		}
		if items != 3 || steps != 6 {
			t.Errorf("%s found %d items in %d steps, want 3 in 6", name, items, steps)
		}
	}
	for _, want := range []string{"[]", "[k15]"} {
		if due, err := r.p.Due(now*1000, 10); fmt.Sprintf("%s", due) != want || err != nil {
			t.Errorf("due: %s, %v; want %s", due, err, want)
		}
	}
	// The catalog reads only one page, and so do earlier releases to check that a table is empty.
	if page, err := r.p.Page(PageRequest{}); err != nil || page.More || page.Count != 3 || page.Garbage != 0 {
		t.Errorf("a page without a limit: %+v, %v", page, err)
	}
}

func TestScanTxnsResumesAfterGarbage(t *testing.T) {
	const expired, kept = 12, 3
	r := rigAtVersion(t, command.NewestVersion)
	for n := range expired + kept {
		if n == expired {
			r.wall += 5 * TokenWindow
		}
		key, id := fmt.Sprint("k", n), txnAt(r.wall, 1)
		r.must(locking(put(key), id))
		r.must(command.Command{Kind: command.Finish, Key: []byte(key), Txn: &command.Txn{ID: id, Decision: command.Committed, Millis: r.wall}})
	}
	for limit, want := range map[int]int{1: expired/2 + 1, expired - 1: 2, expired: 1} {
		r.p.garbageLimit = limit
		records, pages := 0, 0
		for from := []byte{}; from != nil && pages <= want; pages++ {
			page, err := r.p.ScanTxns(TxnScan{Kind: CommittedItems, From: from})
			if err != nil {
				t.Fatal(err)
			}
			records, from = records+len(page.Records), page.Next
		}
		if records != kept || pages != want {
			t.Errorf("limit %d: %d records in %d pages, want %d in %d", limit, records, pages, kept, want)
		}
	}
}
