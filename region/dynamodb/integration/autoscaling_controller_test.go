package integration

import (
	"context"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	aas "github.com/aws/aws-sdk-go-v2/service/applicationautoscaling"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/controller"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// load offers writes of 2 units to a token bucket with 300 seconds of burst.
type load struct{ tokens, offered, throttled, provisioned float64 }

// minute must begin on a whole minute.
func (l *load) minute(f *scalingFixture, perSecond float64) {
	start := time.Now()
	var consumed, throttled float64
	for range 6 {
		capacity := float64(f.orders().WriteUnits)
		l.tokens = min(l.tokens+10*capacity, 300*capacity)
		served := min(10*perSecond, l.tokens)
		l.tokens, l.provisioned = l.tokens-served, l.provisioned+10*capacity
		consumed, throttled = consumed+served, throttled+10*perSecond-served
		pass(10 * time.Second)
	}
	l.offered, l.throttled = l.offered+60*perSecond, l.throttled+throttled
	f.history.record(history.ConsumedWriteCapacityUnits, "", start, consumed/2, consumed)
	f.history.record(history.WriteProvisionedThroughputThrottleEvents, "", start, throttled/2, throttled/2)
}

func (l *load) hold(f *scalingFixture, minutes int, perSecond float64) {
	for range minutes {
		l.minute(f, perSecond)
	}
}

func TestDayOfTraffic(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		f.do("RegisterScalableTarget", writes+bounds(5, 10000))
		f.do("PutScalingPolicy", writes+policy("Write", ""))
		stop := f.start(f.env)
		noise := rand.New(rand.NewPCG(1, 2))
		var l load
		overloaded := 0
		for minute := range 24 * 60 {
			// A curve from 20 to 1,000 units a second, a surge at 18:00, and an idle last hour.
			perSecond := (510 - 490*math.Cos(2*math.Pi*float64(minute)/(24*60))) * (0.95 + noise.Float64()/10)
			switch {
			case minute >= 18*60 && minute < 18*60+20:
				perSecond *= 5
			case minute >= 23*60:
				perSecond = 0
			case minute%300 == 299:
				stop()
				stop = f.start(f.env)
			}
			if perSecond > 0.8*float64(f.orders().WriteUnits) {
				overloaded++
			}
			l.minute(f, perSecond)
		}
		utilization, throttled, changes := (l.offered-l.throttled)/l.provisioned, l.throttled/l.offered, len(f.activities(writes))
		t.Logf("utilization %.3f, throttled %.5f, %d changes, %d minutes above 80%%", utilization, throttled, changes, overloaded)
		if utilization < 0.55 || utilization > 0.70 || throttled > 0.001 || changes < 20 || changes > 80 || overloaded > 10 {
			t.Error("the policy did not follow the traffic")
		}
		f.wantWrites("when idle", 5)
	})
}

func TestThrottledTableGrowsQuickly(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		f.do("RegisterScalableTarget", writes+bounds(1, 1200))
		f.do("PutScalingPolicy", writes+policy("Write", ""))
		f.start(f.env)
		var l load
		l.hold(f, 2, 1000)
		f.wantWrites("before two minutes are recorded", 10)
		l.hold(f, 6, 1000)
		f.wantWrites("after eight minutes", 1200)
		l.hold(f, 10, 1000)
		all := f.activities(writes + `, "IncludeNotScaledActivities": true`)
		if len(all) != len(f.activities(writes))+1 || *all[0].NotScaledReasons[0].Code != "AlreadyAtMaxCapacity" {
			t.Errorf("want one report of the maximum among %d activities", len(all))
		}
	})
}

func TestMissingDataAndCooldownDelayScaleIn(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		f.change(func(t *catalog.Table) { t.WriteUnits = 1000 })
		f.do("RegisterScalableTarget", writes+bounds(1, 1000))
		f.do("PutScalingPolicy", writes+policy("Write", `, "ScaleInCooldown": 3600`))
		f.history.lose(time.Now().Add(10 * time.Minute))
		stop := f.start(f.env)
		var l load
		l.hold(f, 26, 70)
		f.wantWrites("while a minute is missing", 1000)
		l.hold(f, 1, 70)
		f.wantWrites("after 15 complete minutes", 100)
		stop()
		f.start(f.env)
		l.hold(f, 59, 0)
		f.wantWrites("in the cooldown, after a failover", 100)
		l.hold(f, 1, 0)
		f.wantWrites("after the cooldown", 1)
	})
}

func TestIndexScalesOnItsOwnMetrics(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		for _, target := range []string{reads, indexReads} {
			f.do("RegisterScalableTarget", target+bounds(1, 1000))
			f.do("PutScalingPolicy", target+policy("Read", ""))
		}
		f.start(f.env)
		for range 3 {
			f.history.record(history.ConsumedReadCapacityUnits, "by-day", time.Now(), 60, 60*14)
			pass(time.Minute)
		}
		if table := f.orders(); table.ReadUnits != 10 || table.Index("by-day").ReadUnits != 20 {
			t.Errorf("got %+v", table.Table)
		}
	})
}

func TestBoundsApplyOnce(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		f.do("RegisterScalableTarget", writes+bounds(20, 50))
		f.wantWrites("after registering", 20)
		f.change(func(t *catalog.Table) { t.WriteUnits = 70 })
		f.start(f.env)
		pass(time.Minute)
		f.wantWrites("after UpdateTable", 70)
		f.do("RegisterScalableTarget", writes)
		f.wantWrites("after registering again", 50)
		f.change(func(t *catalog.Table) {
			t.SetScalingTarget(catalog.ScalingTarget{ScalingDimension: catalog.ScalingDimension{Write: true}, MinUnits: 1, MaxUnits: 30})
		})
		pass(0)
		f.wantWrites("after another region set bounds", 30)
	})
}

func TestTargetsOutliveIndexAndBillingMode(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		f.start(f.env)
		f.do("RegisterScalableTarget", indexReads+bounds(1, 50))
		f.do("RegisterScalableTarget", writes+bounds(1, 50))
		f.do("PutScalingPolicy", writes+policy("Write", ""))
		f.change(func(t *catalog.Table) { t.BillingMode, t.WriteUnits, t.Indexes = schema.PayPerRequest, 0, nil })
		f.do("RegisterScalableTarget", writes+bounds(2, 50))
		pass(time.Hour)
		f.wantWrites("on demand", 0)
		if out := call[aas.DescribeScalableTargetsOutput](f, "DescribeScalableTargets", dynamodbOnly); len(out.ScalableTargets) != 2 {
			t.Errorf("%d targets are left", len(out.ScalableTargets))
		}
		f.change(func(t *catalog.Table) { t.BillingMode, t.WriteUnits = schema.Provisioned, 40 })
		pass(10 * time.Minute)
		f.wantWrites("provisioned again", 40)
		pass(7 * time.Minute)
		f.wantWrites("idle since", 2)
	})
}

// runs returns when a scheduled action ran, as days and times.
func (f *scalingFixture) runs(name string) string {
	var times []string
	for _, a := range f.activities(writes) {
		if *a.Cause == "scheduled action name "+name+" was triggered" {
			times = append([]string{a.StartTime.UTC().Format("2/15:04")}, times...)
		}
	}
	return strings.Join(times, " ")
}

func (f *scalingFixture) wantRuns(name, want string) {
	f.t.Helper()
	if got := f.runs(name); got != want {
		f.t.Errorf("%s ran at %q, want %q", name, got, want)
	}
}

func TestScheduledActions(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		// Two controllers stand for a failover that never ends.
		f.start(f.env)
		f.start(f.env)
		f.do("RegisterScalableTarget", writes+bounds(1, 100))
		f.do("PutScheduledAction", writes+action("zoned", "cron(30 10 * * ? *)", 200, 300)+`, "Timezone": "Asia/Tokyo"`)
		f.do("PutScheduledAction", writes+action("window", "rate(20 minutes)", 1, 5)+`, "StartTime": 946685400, "EndTime": 946687800`)
		f.do("PutScheduledAction", writes+action("now", "at(1999-12-31T23:59:58)", 1, 100))
		f.do("PutScheduledAction", writes+action("past", "at(1999-12-31T00:00:00)", 1, 100))
		f.do("PutScheduledAction", writes+action("hourly", "rate(1 hour)", 2, 100))
		f.do("PutScheduledAction", writes+action("inverted", "at(2000-01-01T01:40:00)", 1, 1)+`, "ScalableTargetAction": {"MaxCapacity": 7}`)
		pass(55 * time.Minute)
		f.wantWrites("after a lower maximum", 5)
		f.do("PutScheduledAction", writes+action("hourly", "rate(1 hour)", 3, 100))
		pass(50 * time.Minute)
		f.wantWrites("after a higher minimum", 200)
		if latest := f.activities(writes)[0]; latest.StatusCode != "Failed" {
			t.Errorf("a maximum below the minimum is %s", latest.StatusCode)
		}
		f.do("RegisterScalableTarget", writes+`, "SuspendedState": {"ScheduledScalingSuspended": true}`)
		pass(time.Hour)
		f.do("RegisterScalableTarget", writes+`, "SuspendedState": {"ScheduledScalingSuspended": false}`)
		pass(time.Hour)
		f.do("DeleteScheduledAction", writes+`, "ScheduledActionName": "hourly"`)
		pass(time.Hour)
		for name, want := range map[string]string{
			"zoned": "1/01:30", "window": "1/00:10 1/00:30 1/00:50", "now": "1/00:00", "past": "", "hourly": "1/00:00 1/01:00 1/03:00",
		} {
			f.wantRuns(name, want)
		}
	})
}

func TestMissedActionsRunInOrder(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		f.do("RegisterScalableTarget", writes+bounds(1, 100))
		f.do("PutScheduledAction", writes+action("morning", "cron(0 8 * * ? *)", 50, 100))
		f.do("PutScheduledAction", writes+action("night", "cron(0 20 * * ? *)", 1, 5))
		pass(58 * time.Hour)
		f.start(f.env)
		pass(time.Minute)
		f.wantWrites("at 10:00 after an outage", 50)
		f.wantRuns("morning", "3/10:00")
		f.wantRuns("night", "3/10:00")
	})
}

func TestInterruptedRunIsNotRepeated(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		f.do("RegisterScalableTarget", writes+bounds(1, 100))
		f.do("PutScheduledAction", writes+action("up", "at(2000-01-01T00:01:00)", 50, 100))
		f.system.setReadOnly(true)
		stop := f.start(f.env)
		pass(time.Minute)
		stop()
		f.wantWrites("after the run", 50)
		f.system.setReadOnly(false)
		f.do("RegisterScalableTarget", writes+bounds(1, 20))
		f.start(f.env)
		pass(time.Minute)
		f.wantWrites("after the failover", 20)
		f.wantRuns("up", "1/00:01")
	})
}

// stalledTables delays changes of targets, as a paused process would.
type stalledTables struct{ controller.Tables }

func (s stalledTables) UpdateScaling(ctx context.Context, name string, change func(*catalog.Table) error) (*catalog.Table, error) {
	time.Sleep(5 * time.Minute)
	return s.Tables.UpdateScaling(ctx, name, change)
}

func TestDeposedControllerCannotRepeatARun(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		f.do("RegisterScalableTarget", writes+bounds(1, 100))
		f.do("PutScheduledAction", writes+action("up", "at(2000-01-01T00:01:00)", 50, 100))
		f.do("PutScheduledAction", writes+action("down", "at(2000-01-01T00:02:00)", 1, 5))
		stalled := f.env
		stalled.Tables = stalledTables{f.tables}
		f.start(stalled)
		pass(time.Minute)
		f.start(f.env)
		pass(20 * time.Minute)
		f.wantWrites("after both runs", 5)
	})
}

func TestRecordsGoWithTheirTableAndIdleControllerIsFree(t *testing.T) {
	runScaling(t, func(t *testing.T, f *scalingFixture) {
		stop := f.start(f.env)
		for _, failover := range []bool{false, true} {
			f.do("RegisterScalableTarget", writes+bounds(20, 100)+`, "Tags": {"a": "b"}`)
			f.do("PutScheduledAction", writes+action("up", "rate(1 day)", 50, 100))
			pass(10 * time.Second)
			if failover {
				stop()
			}
			f.create("orders")
			if failover {
				f.start(f.env)
			}
			pass(2 * time.Minute)
			records, requests := f.system.counts()
			pass(24 * time.Hour)
			if _, later := f.system.counts(); records != 0 || later != requests {
				t.Errorf("%d records are left, and an idle day took %d requests", records, later-requests)
			}
		}
	})
}

func TestRetriesDoNotInflateCapacity(t *testing.T) {
	for _, offered := range []float64{12, 25, 60, 300} {
		runScaling(t, func(t *testing.T, f *scalingFixture) {
			f.do("RegisterScalableTarget", writes+bounds(1, 10000))
			f.do("PutScalingPolicy", writes+policy("Write", ""))
			f.start(f.env)
			for range 10 {
				start := time.Now()
				pass(30 * time.Second)
				served := min(offered, float64(f.orders().WriteUnits))
				pass(30 * time.Second)
				// Each of a request's ten attempts is rejected with this probability.
				p := math.Pow(1-served/offered, 0.1)
				events := 60 * served * p / (1 - p)
				f.history.record(history.ConsumedWriteCapacityUnits, "", start, 60*served, 60*served)
				f.history.record(history.WriteProvisionedThroughputThrottleEvents, "", start, events, events)
			}
			if units, needed := float64(f.orders().WriteUnits), offered/0.7; units < needed || units > 1.35*needed {
				t.Errorf("%v writes a second got %v units, and need %.0f", offered, units, needed)
			}
		})
	}
}
