package history

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/systable"
)

var (
	oneNode    = []cluster.NodeID{"a"}
	threeNodes = []cluster.NodeID{"a", "b", "c"}
	consumed   = orders(ConsumedReadCapacityUnits)
	capacity   = orders(ProvisionedReadCapacityUnits)
)

func TestSamplesSurviveEveryStageOfStorage(t *testing.T) {
	run(t, threeNodes, func(t *testing.T, r *rig) {
		random := rand.New(rand.NewPCG(1, 2))
		want, all := map[int]float64{}, []float64{}
		for m := range 200 {
			for range random.IntN(12) {
				units := float64(1+random.IntN(400)) / 2
				r.read(threeNodes[random.IntN(3)], units)
				want[m] += units
				all = append(all, units)
			}
			if m%5 == 0 {
				r.wantSums(consumed, want)
			}
			r.pass(1)
		}
		if n := len(r.store.list(rowSpace, systable.Range{Before: minuteOf(r.minute(120)).key()})); n > 0 {
			t.Errorf("%d rows of compacted hours remain", n)
		}
		if p := r.points(consumed, 59, 61, 1); len(p) != 2 || p[0].Sum != want[59] || p[1].Sum != want[60] {
			t.Errorf("across two blocks: %+v", p)
		}
		slices.Sort(all)
		p := r.points(orders(SuccessfulRequestLatency, Operation, "GetItem"), 0, 1, 24*60)[0]
		if p.Count != float64(len(all)) || p.Min != all[0] || p.Max != all[len(all)-1] {
			t.Errorf("the day's latency is %+v", p)
		}
		for _, percent := range []int{0, 10, 50, 99, 100} {
			got, exact := p.Distribution.Percentile(float64(percent)), all[(len(all)-1)*percent/100]
			if math.Abs(got-exact) > exact/8 {
				t.Errorf("p%d is %v, want about %v", percent, got, exact)
			}
		}
	})
}

func TestHistoryOutlastsDowntimeAndExpires(t *testing.T) {
	run(t, oneNode, func(t *testing.T, r *rig) {
		r.read("a", 3)
		r.shutDown("a")
		r.pass(13 * int(day))
		r.start("a", r.store)
		r.pass(30)
		r.wantSums(consumed, map[int]float64{0: 3})
		r.wantSums(capacity, map[int]float64{0: 5})
		r.wantComplete(0, "+--")
		if !r.listed("", 0, consumed) || r.listed("", 61, consumed) || r.listed("other", 0, consumed) {
			t.Error("List ignores its table or time")
		}
		r.at("a").kill()
		r.pass(4 * int(day))
		for space := range r.store.spaces {
			if left := r.store.list(space, systable.Range{}); len(left) > 0 && space != coverageSpace && space != stepSpace && space != lastStepSpace {
				t.Errorf("%s keeps %d records", space, len(left))
			}
		}
		r.start("a", r.store)
		r.wantSums(consumed, map[int]float64{})
	})
}

func TestIdleRegionWritesNothingAndIsComplete(t *testing.T) {
	run(t, threeNodes, func(t *testing.T, r *rig) {
		r.pass(3)
		r.wantComplete(-1, "-+++--")
		r.wantSums(capacity, map[int]float64{0: 5, 1: 5, 2: 5, 3: 5})
		r.wantSums(orders(RecordedMinutes), map[int]float64{0: 1, 1: 1, 2: 1})
		r.pass(60)
		if err := r.at("c").Flush(t.Context(), false); err != nil || r.store.Exists() {
			t.Fatalf("the system table was created (error: %v)", err)
		}
		r.read("a", 1)
		r.pass(120)
		before := r.store.writes.Load()
		r.pass(60)
		if got, want := r.store.writes.Load()-before, 3*int64(hour/heartbeat); got != want {
			t.Errorf("%d writes in an idle hour, want %d", got, want)
		}
		before = r.store.writes.Load()
		if r.pass(11); r.store.writes.Load() != before {
			t.Error("a node wrote between two quarter hours")
		}
	})
}

func TestDeadNodeMakesMinutesIncompleteForALimitedTime(t *testing.T) {
	run(t, threeNodes, func(t *testing.T, r *rig) {
		r.read("c", 1)
		r.pass(1)
		r.read("c", 2)
		r.at("c").kill()
		r.pass(25)
		r.wantSums(consumed, map[int]float64{0: 1})
		r.wantComplete(0, "+"+strings.Repeat("-", int(suspicion))+"+++++-")
	})
}

func TestNodeThatNeverStoredAnythingIsMissedToo(t *testing.T) {
	run(t, threeNodes, func(t *testing.T, r *rig) {
		r.at("c").kill()
		r.pass(2)
		r.wantComplete(0, "--")
		r.pass(22)
		r.wantComplete(21, "-++")
	})
}

func TestRestarts(t *testing.T) {
	run(t, threeNodes, func(t *testing.T, r *rig) {
		r.read("b", 1)
		r.shutDown("b")
		r.start("b", r.store)
		r.read("b", 2)
		r.read("c", 4)
		r.pass(1)
		r.at("c").kill()
		r.pass(2)
		r.start("c", r.store)
		r.pass(3)
		r.wantSums(consumed, map[int]float64{0: 7})
		r.wantComplete(0, "+---++-")
	})
}

func TestRetriesCountOnce(t *testing.T) {
	run(t, threeNodes, func(t *testing.T, r *rig) {
		r.store.ambiguous.Store(true)
		r.read("b", 2)
		r.pass(2)
		r.wantSums(consumed, map[int]float64{0: 2})
		r.store.ambiguous.Store(false)
		r.pass(1)
		r.wantSums(consumed, map[int]float64{0: 2})
		if pending, _ := r.at("b").Backlog(); pending != 0 {
			t.Errorf("%d minutes are pending", pending)
		}
	})
}

func TestRetryBufferIsBounded(t *testing.T) {
	for name, fault := range map[string]func(r *rig, on bool){
		"no quorum": func(r *rig, on bool) { r.store.refusing.Store(on) },
		"full disk": func(r *rig, on bool) { r.diskFull.Store(on) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, oneNode, func(t *testing.T, r *rig) {
				fault(r, true)
				for range maxDelay + 3 {
					r.read("a", 1)
					r.pass(1)
				}
				if pending, dropped := r.at("a").Backlog(); pending != int64(maxDelay) || dropped != 3 || r.store.Exists() {
					t.Errorf("%d minutes pending, %d dropped, %d writes", pending, dropped, r.store.writes.Load())
				}
				if p := r.points(consumed, 0, 60, 60); len(p) != 1 || p[0].Sum != float64(maxDelay) {
					t.Errorf("pending minutes: %+v", p)
				}
				fault(r, false)
				time.Sleep(sampleInterval)
				r.at("a").kill()
				r.start("a", r.store)
				if p := r.points(consumed, 0, 60, 60); len(p) != 1 || p[0].Sum != float64(maxDelay) {
					t.Errorf("stored minutes: %+v", p)
				}
				r.wantComplete(0, "---++")
			})
		})
	}
}

func TestNodeWithoutHistory(t *testing.T) {
	run(t, threeNodes, func(t *testing.T, r *rig) {
		r.at("c").kill()
		r.pass(2)
		r.start("c", nil)
		r.read("c", 1)
		r.pass(2)
		r.wantComplete(2, "--")
		if _, err := r.at("c").Query(t.Context(), nil); !errors.Is(err, ErrDisabled) {
			t.Errorf("Query: %v", err)
		}
		totals := r.at("c").Totals(r.state.Load().Tables["orders"], ConsumedReadCapacityUnits)
		if len(totals) != 1 || totals[0].Sum != 1 || r.store.Exists() {
			t.Errorf("totals %+v, %d writes", totals, r.store.writes.Load())
		}
	})
}

func TestListSelectsOneAccount(t *testing.T) {
	run(t, oneNode, func(t *testing.T, r *rig) {
		const account = "111122223333:"
		r.putTable(account+"orders", 5)
		r.read("a", 3)
		members := capacity
		members.Dimensions = []Dimension{{TableName, account + "orders"}}
		for _, minutes := range []int{0, 30} {
			r.pass(minutes)
			if !r.listed(account, 0, members) || !r.listed(account+"orders", 0, members) || !r.listed("", 0, consumed) {
				t.Errorf("after %d minutes, an account's own series is missing", minutes)
			}
			if r.listed("", 0, members) || r.listed(account, 0, capacity) || r.listed(account, 0, consumed) {
				t.Errorf("after %d minutes, another account's series is listed", minutes)
			}
		}
	})
}

func TestGaugesFollowChangesDeletionAndRecreation(t *testing.T) {
	run(t, threeNodes, func(t *testing.T, r *rig) {
		r.pass(2)
		r.putTable("orders", 10)
		r.read("b", 1)
		r.pass(2)
		r.at("a").kill() // the next leader must notice the deletion
		r.dropTable("orders")
		r.pass(3)
		if !r.listed("orders", 0, capacity) || len(*r.at("b").tables.Load()) != 0 {
			t.Error("a deleted table must stay in the history and leave the collector")
		}
		r.putTable("orders", 20)
		r.read("b", 2)
		r.pass(1)
		r.wantSums(capacity, map[int]float64{0: 5, 1: 5, 2: 10, 3: 10, 4: 10, 7: 20, 8: 20})
		r.wantSums(consumed, map[int]float64{2: 1, 7: 2})
		if p := r.points(orders(ProvisionedReadCapacityUnits, GlobalSecondaryIndexName, "global"), 3, 5, 2); len(p) != 1 || p[0].Sum != 4 {
			t.Errorf("the index's capacity: %+v", p)
		}
		r.size.Store(4096)
		r.pass(20)
		if p := r.points(orders(TableSize), 14, 16, 1); len(p) != 2 || p[0].Max != 0 || p[1].Max != 4096 {
			t.Errorf("sizes: %+v", p)
		}
	})
}

func TestQueriesAreValidatedAndBounded(t *testing.T) {
	run(t, oneNode, func(t *testing.T, r *rig) {
		r.read("a", 1)
		for _, s := range []Series{
			{Namespace: Roundtable, Name: consumed.Name, Dimensions: consumed.Dimensions},
			{Namespace: DynamoDB, Name: consumed.Name},
			orders(ConsumedReadCapacityUnits, TableName, "orders"),
			orders(ConsumedReadCapacityUnits, GlobalSecondaryIndexName, ""),
			orders(ConsumedReadCapacityUnits, "Color", "red"),
		} {
			r.wantSums(s, map[int]float64{})
		}
		if _, err := r.at("a").Query(t.Context(), []Query{{Series: consumed}}); err == nil {
			t.Error("a period of 0 was accepted")
		}
		r.pass(1000)
		queries := slices.Repeat([]Query{{capacity, r.minute(0), r.minute(1000), time.Minute, false}}, maxPoints/1000+1)
		if _, err := r.at("a").Query(t.Context(), queries); !errors.Is(err, ErrTooLarge) {
			t.Errorf("too many points: %v", err)
		}
	})
}

func TestHistogramsCountTowardTheLimit(t *testing.T) {
	run(t, oneNode, func(t *testing.T, r *rig) {
		const minutes = 50
		for range minutes {
			r.read("a", 0.01)
			r.read("a", 1e7)
			r.pass(1)
		}
		for _, percentiles := range []bool{false, true} {
			q := Query{orders(SuccessfulRequestLatency, Operation, "GetItem"), r.minute(0), r.minute(minutes), time.Minute, percentiles}
			_, err := r.at("a").Query(t.Context(), slices.Repeat([]Query{q}, maxPoints/minutes/10))
			if errors.Is(err, ErrTooLarge) != percentiles {
				t.Errorf("percentiles %v: %v", percentiles, err)
			}
		}
	})
}

func TestTrafficIsVisibleAfterTheClockIsSetBack(t *testing.T) {
	run(t, oneNode, func(t *testing.T, r *rig) {
		r.ahead.Store(int64(3 * day))
		r.pass(1)
		r.read("a", 1)
		r.pass(121)
		r.ahead.Store(0)
		r.pass(1)
		want := map[int]float64{}
		for m := 123; m < 300; m += 8 {
			r.read("a", 2)
			want[m] = 2
			r.wantSums(consumed, want)
			r.pass(8)
		}
		r.wantComplete(120, "---++")
	})
}
