package catalog

import (
	"fmt"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

func TestGroupIDsWithAnyClock(t *testing.T) {
	year := func(y int) time.Time { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC) }
	id := func(at time.Time) cluster.GroupID { return cluster.GroupID(at.UnixMicro()) }
	now := year(2027)
	for _, tt := range []struct {
		name    string
		counter cluster.GroupID
		now     time.Time
		want    cluster.GroupID // or 0 for a random step
	}{
		{"counter of an earlier release", 7, now, id(now)},
		{"counter behind", id(year(2026)), now, id(now)},
		{"another node's clock is slightly ahead", id(now.Add(time.Second)), now, id(now.Add(time.Second))},
		{"unknown time", 2, time.Unix(0, 0), 0},
		{"before 1970", id(now), year(1900), 0},
		{"clock set back", id(now), year(2026), 0},
		{"clock was ahead", id(year(2099)), now, 0},
		{"clock far ahead", id(now), year(2500), 0},
		{"clock beyond 64 bits", id(now), year(1 << 30), 0},
	} {
		seen := map[cluster.GroupID]bool{}
		for range 10 { // histories that continue from the same counter
			x := &Txn{head: head{NextGroup: tt.counter}, now: func() time.Time { return tt.now }}
			first := x.NewGroup()
			seen[first] = true
			if second := x.NewGroup(); second != first+1 || len(fmt.Sprintf("%x", uint64(second))) != 13 {
				t.Errorf("%s: IDs %v and %v", tt.name, first, second)
			}
			if tt.want != 0 && first != tt.want || tt.want == 0 && (first < tt.counter || first > max(tt.counter, minTimedGroup)+maxGroupSkip) {
				t.Errorf("%s: ID %v after counter %v", tt.name, first, tt.counter)
			}
		}
		if tt.want == 0 && len(seen) < 9 {
			t.Errorf("%s: 10 histories share %d IDs", tt.name, len(seen))
		}
	}
}
