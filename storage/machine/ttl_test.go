package machine

import (
	"fmt"
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const now = 1_800_000_000 // seconds

// expiring returns a partition with the TTL attribute "ends", at a wall time.
func expiring(t *testing.T) *rig {
	r := newRig(t)
	r.level, r.wall, r.now = command.VersionTableSettings, now*1000, hlc.FromMillis(now*1000)
	r.must(command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: 1, TTLAttribute: "ends"}})
	return r
}

func expireKey(key string) command.Command {
	return command.Command{Kind: command.Tend, Key: []byte(key)}
}

// Exactly the values that DynamoDB accepts as a TTL make an item expire.
func TestTTLAttributeValues(t *testing.T) {
	number := func(s string) item.Value {
		n, err := item.ParseNumber(s)
		if err != nil {
			t.Fatal(err)
		}
		return item.Num(n)
	}
	r := expiring(t)
	for _, tt := range []struct {
		ends item.Value
		want int64
	}{
		{number("1800000001"), now + 1},
		{number("18e8"), now},
		{number("1800000000.01"), now + 1},
		{number("1799999999.99"), now},
		{number("1642320001"), now - maxTTLAge + 1},
		{number("1642320000"), 0},
		{number("0"), 0},
		{number("-5"), 0},
		{number("0.5"), 0},
		{number("9e30"), 0},
		{number("99999999999999"), 0},
		{item.String("1800000000"), 0},
	} {
		it := item.NewItem(item.Attribute{Name: "pk", Value: item.String("a")}, item.Attribute{Name: "ends", Value: tt.ends})
		r.must(command.Command{Kind: command.Put, Key: []byte("a"), Item: item.Encode(it)})
		if got := r.get("a").Expires; got != tt.want {
			t.Errorf("%v expires at %d, want %d", tt.ends, got, tt.want)
		}
	}
}

// A rewrite of an item wins over its TTL deletion, even with the lowest possible version. This
// holds for remote and local writes.
func TestARefreshWins(t *testing.T) {
	r := expiring(t)
	r.must(consumer(command.Register, RegionPrefix+"us", 0, ""))
	old := r.must(put("a", "ends", now-1)).Version

	elsewhere := createRig(t, memory(t), layout.Meta{Group: 7, Table: "t"})
	elsewhere.level, elsewhere.wall = command.VersionTableSettings, 1 // its clock is behind
	elsewhere.must(merge("a", old, "ends", now-1))
	refreshed := elsewhere.must(put("a", "ends", now+100)).Version

	if res := r.must(expireKey("a")); !res.Applied || r.get("a").Exists {
		t.Fatalf("the item is there after its time: %+v", res)
	}
	if res := r.must(merge("a", refreshed, "ends", now+100)); !res.Applied {
		t.Errorf("the refresh at %v is lost to the deletion of %v", refreshed, old)
	}
	if res := r.must(expireKey("a")); res.Applied || !r.get("a").Exists {
		t.Errorf("an item is gone before its time: %+v", res)
	}
}

// Due does not return to the entries of expired items, unless an earlier expiry time is written.
func TestDueSkipsDeletedEntries(t *testing.T) {
	r := expiring(t)
	expectDue := func(want ...string) {
		t.Helper()
		due, err := r.p.Due(now*1000, 10)
		if fmt.Sprintf("%s", due) != fmt.Sprint(want) || err != nil {
			t.Fatalf("due: %s, %v; want %s", due, err, want)
		}
	}
	r.must(put("a", "ends", now-10))
	r.must(put("b", "ends", now-5))
	r.must(put("later", "ends", now+5))
	expectDue("a", "b")
	r.must(expireKey("b"))
	expectDue("a") // it stays due until it is deleted
	r.must(expireKey("a"))
	expectDue()

	// An entry that bypasses Apply shows whether Due passes that part of the queue.
	var b engine.Batch
	b.Put(layout.TTLKey(r.p.ks, now-10, []byte("marker")))
	if err := r.p.engine.Commit(&b); err != nil {
		t.Fatal(err)
	}
	expectDue()
	r.do(put("c", "ends", now), put("d", "ends", now-7), put("e", "ends", now+9))
	r.must(put("later", "ends", now-1))
	expectDue("d", "later", "c")
	r.must(put("f", "ends", now-20))
	expectDue("f", "marker", "d", "later", "c")
}
