package strong

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestRetryInAnotherRegion(t *testing.T) {
	inWorld(t, processtest.Options{}, func(w *world) {
		w.createStrong("ledger", tagged)
		w.createStrong("stock", tagged)
		w.awaitTag("stock", "enabled")
		var largest []counter
		for i := range 100 {
			largest = append(largest, counter{table: "ledger", name: fmt.Sprint(strings.Repeat("\x00", 2046), i)})
		}
		cases := map[string][]counter{
			"one partition":  w.counters("ledger", "a")[:1],
			"two partitions": w.counters("ledger", "b"),
			"two tables":     append(w.counters("ledger", "c"), w.counters("stock", "c")...),
			"largest keys":   largest,
		}
		for token, c := range cases {
			w.must(w.increment("ap", token, c...))
			w.must(w.increment("eu", token, c...))
		}
		w.At("ap").Split("ledger")
		for token, c := range cases {
			w.must(w.increment("us", token, c...))
			if got := must.Get(w.snapshot("eu", c...)); slices.Min(got) != 1 || slices.Max(got) != 1 {
				t.Errorf("%s: got %v", token, got)
			}
		}
		c := cases["two partitions"]
		w.fails(w.increment("us", "two partitions", c[0]), "IdempotentParameterMismatch")

		statements := &dynamodb.ExecuteTransactionInput{ClientRequestToken: aws.String("statements")}
		for _, c := range c {
			statements.TransactStatements = append(statements.TransactStatements, types.ParameterizedStatement{
				Statement: aws.String("UPDATE ledger SET n = n + 1 WHERE pk = '" + c.name + "'"),
			})
		}
		for _, region := range regions {
			must.Get(w.At(region).Client.ExecuteTransaction(w.t.Context(), statements))
			w.wantValue(region, 2, c...)
		}
	})
}

func TestOtherTablesAreRefused(t *testing.T) {
	inWorld(t, processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1, "sa": 1}}, func(w *world) {
		w.createStrong("ledger", tagged)
		w.createStrong("untagged")
		for _, table := range []string{"regional", "global", "elsewhere"} {
			w.At("ap").CreateTable(table, tagged)
		}
		w.At("ap").AddReplicas("global", "eu")
		w.At("ap").MakeStrong("elsewhere", "eu", "sa")
		for table, reason := range map[string]string{
			"untagged": "not supported on table untagged", "regional": "regional is not STRONG", "global": "global is not STRONG",
			"elsewhere": "elsewhere is STRONG in ap, eu, sa",
		} {
			a, b := counter{table: "ledger", name: "a"}, counter{table: table, name: "b"}
			w.fails(w.increment("ap", table, a, b), "ValidationException", reason)
			w.fails(w.increment("ap", table, b, a), "ValidationException", reason)
			_, err := w.snapshot("ap", a, b)
			w.fails(err, "ValidationException", reason)
			w.wantValue("ap", 0, a, b)
		}
	})
}

// Time is virtual, so this counts round trips. Each transaction writes the items of the one before it.
func TestRoundTrips(t *testing.T) {
	inWorld(t, processtest.Options{}, func(w *world) {
		w.createStrong("ledger", tagged)
		c := w.counters("ledger", "c")
		for partitions, limit := range map[int]float64{1: 1.3, 2: 2.5} {
			w.leadFrom("ap", c...)
			var took []time.Duration
			for i := range 11 {
				began := time.Now()
				w.must(w.increment("ap", fmt.Sprint(partitions, "-", i), c[:partitions]...))
				took = append(took, time.Since(began))
			}
			if slices.Sort(took); float64(took[len(took)/2])/float64(roundTrip) > limit {
				t.Errorf("%d partitions: got %v, want a median of %v round trips", partitions, took, limit)
			}
		}
	})
}

func TestContendingRegionsMakeProgress(t *testing.T) {
	inWorld(t, processtest.Options{}, func(w *world) {
		w.createStrong("ledger", tagged)
		c := w.counters("ledger", "c")
		w.leadFrom("ap", c[0])
		w.leadFrom("eu", c[1]) // each of the two gets its own lock first
		var clients sync.WaitGroup
		began := time.Now()
		for _, region := range regions {
			clients.Go(func() {
				for i := 0; i < 10 && time.Since(began) < time.Minute; {
					if err := w.increment(region, fmt.Sprint(region, i), c...); err == nil {
						i++
					} else if !strings.Contains(err.Error(), "TransactionConflict") {
						t.Error(err)
						return
					}
				}
			})
		}
		clients.Wait()
		t.Log(time.Since(began))
		w.wantValue("us", 30, c...)
	})
}

func TestLocksOfLostRegion(t *testing.T) {
	inWorld(t, processtest.Options{}, func(w *world) {
		w.createStrong("ledger", tagged)
		undecided, committed := w.counters("ledger", "undecided"), w.counters("ledger", "committed")
		w.leadFrom("eu", undecided...)
		w.lock(committed...).commit()
		w.lock(undecided...)
		w.Net.Cut("eu-1", "ap-1")
		w.Net.Cut("eu-1", "us-1")
		lost := time.Now()
		w.Await("the items to be writable", func() bool { return w.increment("ap", "after", append(undecided, committed...)...) == nil })
		if took := time.Since(lost); took > 10*time.Second {
			t.Errorf("the items were locked for %v", took)
		}
		w.wantValue("us", 1, undecided...)
		w.wantValue("us", 2, committed...)
	})
}

func TestThrottling(t *testing.T) {
	inWorld(t, processtest.Options{}, func(w *world) {
		w.createStrong("ledger", tagged, func(in *dynamodb.CreateTableInput) {
			in.Tags = append(in.Tags, types.Tag{Key: aws.String(catalog.ThrottlingTag), Value: aws.String("enforce")})
			in.OnDemandThroughput = &types.OnDemandThroughput{MaxWriteRequestUnits: aws.Int64(1)}
		})
		c := w.counters("ledger", "c")
		w.must(w.increment("eu", "first", c...))
		done := 1
		for ; done < 200 && w.increment("ap", fmt.Sprint(done), c...) == nil; done++ {
		}
		w.fails(w.increment("ap", "throttled", c...), "TransactionCanceledException", "Throttl")
		w.must(w.increment("ap", "first", c...))
		w.wantValue("us", done, c...)
	})
}
