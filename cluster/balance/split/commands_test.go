package split

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
)

func TestBudgetLetsALongCountFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget, began := background.NewBudget(background.Options{CPUs: 2}), time.Now()
		budget.NoteBusy(24 * time.Hour)
		r := run{
			Splitter: &Splitter{opts: Options{Budget: budget, WALWritten: func() float64 { return 0 }, Now: func() (time.Time, error) { return time.Now(), nil }}},
			parent:   &catalog.Partition{Split: &catalog.Split{BeganMillis: began.UnixMilli()}},
		}
		const work = maxDuration / 3
		viewUrgency := 1.0
		pause := r.paceCount(t.Context(), func() float64 { return viewUrgency })
		for range 100 {
			time.Sleep(background.LocalSlice)
			if before := time.Now(); pause() != nil || time.Since(before) > 0 {
				t.Fatal("the count paused although its view keeps too much garbage")
			}
		}
		viewUrgency = 0
		for range work / background.LocalSlice {
			time.Sleep(background.LocalSlice)
			if err := pause(); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took > maxDuration || took < work*3/2 {
			t.Errorf("a count of %v took %v", work, took)
		}
	})
}

// A count of 10 GB at 125 MB/s runs beside clients, with a WAL budget of 2 GB.
func TestCountHurriesAsTheWALFills(t *testing.T) {
	count := func(mbPerSecond float64) (took time.Duration) {
		synctest.Test(t, func(t *testing.T) {
			budget, began := background.NewBudget(background.Options{CPUs: 2}), time.Now()
			budget.NoteBusy(24 * time.Hour)
			r := run{
				Splitter: &Splitter{opts: Options{
					Budget: budget, Now: func() (time.Time, error) { return time.Now(), nil },
					WALWritten: func() float64 { return 7 + time.Since(began).Seconds()*mbPerSecond/2000 },
				}},
				parent: &catalog.Partition{Split: &catalog.Split{BeganMillis: began.UnixMilli()}},
			}
			pause := r.paceCount(t.Context(), func() float64 { return 0 })
			for range 80 * time.Second / background.LocalSlice {
				time.Sleep(background.LocalSlice)
				if err := pause(); err != nil {
					t.Fatal(err)
				}
			}
			took = time.Since(began)
		})
		return took
	}
	paced, hurried := count(0), count(10)
	t.Logf("the count takes %v without writes, and %v beside 10 MB/s", paced, hurried)
	if paced < 200*time.Second || hurried > 110*time.Second {
		t.Error("want at least 200 s and at most 110 s")
	}
}
