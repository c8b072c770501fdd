package archiver_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func everyMinute(o processtest.Options) processtest.Options {
	o.Configure = func(c *process.Config) { c.ObjectStore.PITRInterval = time.Minute }
	return o
}

// monthlyCost returns what the requests of a period would cost in 30 days, in dollars at S3's prices.
func (r *rig) monthlyCost(period time.Duration, during func()) (tables, region float64) {
	prices := map[objstore.Op]float64{objstore.OpPut: 5e-6, objstore.OpList: 5e-6, objstore.OpGet: 4e-7}
	var mu sync.Mutex
	r.d.Store.SetFault(func(_ context.Context, op objstore.Op, key string) error {
		mu.Lock()
		defer mu.Unlock()
		if cost := prices[op] * float64(30*24*time.Hour/period); strings.Contains(key, "/pitr-") {
			tables += cost
		} else {
			region += cost
		}
		return nil
	})
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(20 * time.Second) {
		during()
	}
	r.healStore()
	mu.Lock()
	defer mu.Unlock()
	return tables, region
}

// checkLags requires that both the store and the status have all tables up to two and a half intervals ago.
func (r *rig) checkLags(tables int) {
	r.Helper()
	const most = 150 * time.Second
	entries, err := r.node.Backups().Archive().Inventory(r.ctx, archive.Dir{})
	r.must(err)
	stats := r.service().Stats()
	if len(entries) != tables || len(stats) != tables {
		r.Fatalf("%d archives and %d reports, want %d", len(entries), len(stats), tables)
	}
	stored := map[string]time.Time{}
	for _, e := range entries {
		stored[e.Manifest.Schemas[0].Table.Name] = time.UnixMilli(e.Manifest.Resolved)
	}
	for _, s := range stats {
		if s.Error != "" || s.Lag > most || s.Archived.After(stored[s.Table]) {
			r.Fatalf("at %v the store ends at %v, and the status is %+v", time.Now(), stored[s.Table], s)
		}
	}
}

func TestRequestCostOfSmallTables(t *testing.T) {
	run(t, everyMinute(processtest.Options{Partitions: 1}), func(r *rig) {
		names := []string{orders, "second", "third"}
		for _, name := range names {
			if name != orders {
				r.node.CreateTable(name)
			}
			_, err := r.service().EnablePITR(r.ctx, name, 0)
			r.must(err)
			time.Sleep(13 * time.Second)
		}
		write := func() {
			for _, name := range names {
				_, err := r.node.Client.PutItem(r.ctx, &dynamodb.PutItemInput{TableName: &name, Item: itemOf("k", fmt.Sprint(time.Now()))})
				r.must(err)
			}
		}
		// With 100 tables the shared heartbeats are written every 10 s, for $1.40. Hourly collection adds $2.
		const unseen = 3.4
		for _, c := range []struct {
			name   string
			during func()
			most   float64
		}{{"written", write, 100}, {"idle", func() {}, 10}} {
			r.monthlyCost(2*time.Minute, c.during)
			tables, region := r.monthlyCost(20*time.Minute, c.during)
			total := tables*100/float64(len(names)) + region + unseen
			if t.Logf("100 %s tables cost $%.2f a month", c.name, total); total > c.most {
				t.Errorf("want at most $%v", c.most)
			}
			for range 7 {
				r.checkLags(len(names))
				time.Sleep(10 * time.Second)
			}
		}
		r.check(r.mark())
	})
}

func TestLongIntervalThroughARestartAnOutageAndCleanup(t *testing.T) {
	archiver.ShortenDays(t, 24*time.Hour)
	run(t, everyMinute(processtest.Options{Durable: true}), func(r *rig) {
		r.enable(0)
		r.put(3, "a")
		first := r.mark()
		r.check(first) // a restore in the region does not wait for the interval
		if waited := time.Since(first.at); waited > 10*time.Second {
			t.Errorf("the restore waited for %v", waited)
		}
		time.Sleep(150 * time.Second)
		r.d.Stop("eu")
		r.d.Start("eu")
		time.Sleep(5 * time.Second)
		for range 18 {
			r.checkLags(1)
			time.Sleep(10 * time.Second)
		}

		r.failUploads("/all") // the table then writes its own heartbeats
		time.Sleep(150 * time.Second)
		r.checkLags(1)
		r.failUploads("")
		time.Sleep(70 * time.Second)
		if s := r.service().Stats()[0]; s.Error == "" || s.Archived.After(time.UnixMilli(r.manifest().Resolved)) {
			t.Errorf("the status has no error, or claims more than the store has: %+v", s)
		}
		r.healStore()
		time.Sleep(2 * time.Minute)
		r.checkLags(1)
		r.check(first)

		r.must(r.service().DisablePITR(r.ctx, orders))
		r.awaitClean()
	})
}

func TestCopyNoticesAnIdleOriginalWithALongInterval(t *testing.T) {
	(&clone{originalInterval: time.Minute}).run(t, "", func(r *rig, c *clone) {
		r.enable(0)
		r.put(3, "before")
		time.Sleep(3 * time.Minute)
		c.copyDisk(r)
		time.Sleep(time.Minute)
		staging := r.start("clone")
		time.Sleep(3 * time.Minute)
		staging.awaitConflict()
		if keys := c.changes(); len(keys) > 0 {
			r.Fatalf("the copy changed %v", keys)
		}
		r.checkLags(1)
	})
}

func TestSmallTableGetsAWeeklySnapshot(t *testing.T) {
	archiver.ShortenDays(t, 10*time.Second)
	run(t, oneNode, func(r *rig) {
		r.enable(0)
		r.put(3, "a")
		time.Sleep(60 * time.Second)
		if n := len(r.manifest().Snapshots); n != 1 {
			t.Fatalf("%d snapshots after six days", n)
		}
		time.Sleep(150 * time.Second)
		if n := len(r.manifest().Snapshots); n != 2 {
			t.Errorf("%d snapshots after three weeks, of which only the first had changes", n)
		}
	})
}

func TestTimesThatOccurTwiceBetweenTwoRoundsAreRefused(t *testing.T) {
	var offset atomic.Int64
	skewed := func(c *process.Config) {
		c.Node.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
		c.Node.Clock.Every, c.Node.Clock.JumpDelay = time.Second, time.Second
		c.ObjectStore.PITRInterval = 5 * time.Minute
	}
	run(t, processtest.Options{Configure: skewed, Partitions: 1}, func(r *rig) {
		jump := func(to time.Duration) {
			offset.Store(int64(to))
			r.d.Await("region time to follow", func() bool { return (time.Until(r.node.Node().Now()) - to).Abs() < time.Second })
		}
		r.enable(0)
		time.Sleep(15 * time.Second)
		jump(4 * time.Minute)
		r.put(4, "ahead")
		for time.Until(time.UnixMilli(r.manifest().Resolved)) < 200*time.Second {
			r.must(r.service().CatchUp(r.ctx, r.node.Record(orders)))
			time.Sleep(5 * time.Second)
		}
		jump(0)
		r.put(5, "corrected")
		time.Sleep(90 * time.Second)
		twice := r.mark()
		time.Sleep(6 * time.Minute)
		r.refused(twice.at)
		r.check(r.mark())
	})
}

func TestDeletionAfterAChangeOfLeaderRaisesNoAlarm(t *testing.T) {
	for name, c := range map[string]struct {
		options processtest.Options
		most    time.Duration
	}{"failover": {threeNodes, 20 * time.Second}, "restart": {processtest.Options{Durable: true}, 50 * time.Second}} {
		t.Run(name, func(t *testing.T) {
			run(t, everyMinute(c.options), func(r *rig) {
				time.Sleep(90 * time.Second)
				r.enable(0)
				r.put(3, "a")
				time.Sleep(5 * time.Second)
				if c.options.Durable {
					r.d.Stop("eu")
					r.d.Start("eu")
				} else {
					leader, other := r.catalogLeader("eu-1", "eu-2", "eu-3")
					r.d.Stop(leader.node.Name)
					r = other
					time.Sleep(10 * time.Second)
				}
				r.deleteTable()
				for began := time.Now(); time.Since(began) < 100*time.Second; time.Sleep(time.Second) {
					if time.Since(began) > c.most && len(r.list(archiver.System)) == 0 {
						t.Fatalf("no system backup after %v", c.most)
					}
					if h, j := r.service().Health(), r.job("system-backup"); h.Degraded() || j != nil && j.Error != "" {
						t.Fatalf("after %v: %+v, %+v", time.Since(began), h, j)
					}
				}
			})
		})
	}
}

func everyFiveMinutes(c *process.Config) { c.ObjectStore.PITRInterval = 5 * time.Minute }

func TestDeletionAfterARestartDoesNotWaitForTheInterval(t *testing.T) {
	run(t, processtest.Options{Durable: true, Partitions: 1, Configure: everyFiveMinutes}, func(r *rig) {
		r.enable(0)
		time.Sleep(20 * time.Second)
		r.put(3, "a")
		want := r.scan(orders)
		r.d.Stop("eu")
		r.d.Start("eu")
		began := time.Now()
		r.deleteTable()
		b := r.systemBackup()
		if waited := time.Since(began); waited > 50*time.Second {
			t.Errorf("the system backup took %v", waited)
		}
		r.expect("the system backup", r.readBackup(b), want)
	})
}

func TestFreshCopyDoesNotEndTheArchiveOfATableThatItDeletes(t *testing.T) {
	for name, restart := range map[string]bool{"running original": false, "restarted original": true} {
		t.Run(name, func(t *testing.T) {
			(&clone{originalInterval: 5 * time.Minute, interval: 5 * time.Minute}).run(t, "", func(r *rig, c *clone) {
				r.enable(0)
				r.put(3, "before")
				time.Sleep(20 * time.Second)
				if restart {
					r.d.Stop("eu")
					r.d.Start("eu")
					time.Sleep(5 * time.Second)
				}
				c.copyDisk(r)
				staging := r.start("clone")
				staging.deleteTable()
				time.Sleep(90 * time.Second)
				for _, key := range c.changes() {
					if !strings.Contains(key, "/changes/") {
						t.Errorf("the copy changed %s", key)
					}
				}
				if r.manifest().Backup != nil || len(staging.list(archiver.System)) > 0 {
					t.Error("the copy has ended the archive")
				}
			})
		})
	}
}
