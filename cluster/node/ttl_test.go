package node_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// expireBy sets a table's TTL attribute. "" disables TTL.
func (r *region) expireBy(at cluster.NodeID, table, attribute string) {
	r.t.Helper()
	_, err := r.nodes[at].UpdateTable(context.Background(), table, func(t *catalog.Table) error {
		t.Epoch++
		t.Expires = attribute
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
}

// putEnding puts an item with a TTL relative to now.
func (r *region) putEnding(at cluster.NodeID, id, attribute string, in time.Duration) {
	r.t.Helper()
	n := r.nodes[at]
	t, _ := n.Router().Table("sessions")
	it, k := key(r.t, t, id)
	it = it.With(attribute, item.Num(item.NumberFromInt(time.Now().Add(in).Unix()))).With("v", item.String("here"))
	result, err := n.Router().Execute(context.Background(), t, &command.Command{Kind: command.Put, Key: k, Item: item.Encode(it)})
	if err != nil || result.Err != nil {
		r.t.Fatalf("put %s: %v %v", id, err, result.Err)
	}
}

// left is which of the items with these ids are there, a letter each.
func (r *region) left(at cluster.NodeID, ids ...string) (left string) {
	r.t.Helper()
	for _, id := range ids {
		if r.get(at, "sessions", id) != "" {
			left += id
		}
	}
	return left
}

// TestItemsExpire checks that items are deleted within seconds of their TTL, whether they were written before or
// after TTL was enabled, and whichever node leads. A rewritten item is not deleted.
func TestItemsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(3, "a", "b", "c")
		r.table("a", "sessions")
		r.awaitClusterVersion("a", command.NewestVersion)
		start := time.Now()
		at := func(d time.Duration) { time.Sleep(time.Until(start.Add(d))) }
		for i := range 50 {
			r.putEnding("a", fmt.Sprint("old", i), "ends", -time.Hour)
		}
		r.putEnding("a", "a", "ends", 2*time.Minute)
		r.putEnding("a", "b", "until", 2*time.Minute)
		r.putEnding("a", "c", "ends", 2*time.Minute)
		r.expireBy("a", "sessions", "ends")
		r.putEnding("b", "d", "ends", 2*time.Minute)
		r.putEnding("b", "e", "ends", 3*time.Minute)
		at(20 * time.Second)
		for i := range 50 {
			if r.get("b", "sessions", fmt.Sprint("old", i)) != "" {
				t.Errorf("item old%d is there an hour after its time", i)
			}
		}
		r.stop("c")
		r.putEnding("b", "c", "ends", 3*time.Minute)
		at(110 * time.Second)
		if left := r.left("b", "a", "b", "c", "d", "e"); left != "abcde" {
			t.Errorf("before their time, %s are left", left)
		}
		at(130 * time.Second)
		if left := r.left("b", "a", "b", "c", "d", "e"); left != "bce" {
			t.Errorf("after the time of a and d, %s are left", left)
		}
		// After a change of the TTL attribute, the times recorded for the old one are ignored.
		r.expireBy("b", "sessions", "")
		at(4 * time.Minute)
		if left := r.left("a", "b", "c", "e"); left != "bce" {
			t.Errorf("without an attribute, %s are left", left)
		}
		r.expireBy("b", "sessions", "until")
		at(4*time.Minute + 10*time.Second)
		if left := r.left("a", "b", "c", "e"); left != "ce" {
			t.Errorf("by another attribute, %s are left", left)
		}
	})
}

// During the backfill for new settings, the number of remaining items is reported.
func TestProgressOfNewSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRegion(t)
		defer r.stopAll()
		r.start(1, "a")
		r.table("a", "sessions")
		const items = 2000
		for i := range items {
			r.put("a", "sessions", fmt.Sprint(i), "here")
		}
		behind := func() (sum int64) {
			for _, p := range r.nodes["a"].StatusCollector.Local().Peers {
				sum += p.Behind
			}
			return sum
		}
		r.expireBy("a", "sessions", "ends")
		seen := map[int64]bool{}
		for end := time.Now().Add(time.Minute); time.Now().Before(end) && (len(seen) < 2 || behind() > 0); time.Sleep(100 * time.Microsecond) {
			seen[behind()] = true
		}
		if left := behind(); left != 0 {
			t.Errorf("%d items are left after a minute", left)
		}
		delete(seen, 0)
		delete(seen, items)
		if len(seen) == 0 {
			t.Error("nothing was seen between the begin and the end")
		}
	})
}
