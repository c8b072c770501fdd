package clock

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
)

// deployment is a set of single-node regions that exchange their times.
type deployment struct {
	t *testing.T

	mu     sync.Mutex
	clocks map[string]*Clock
	stops  map[string]func()
	// walls is the error of each region's wall clock, and stored its time when it last stopped.
	walls  map[string]time.Duration
	stored map[string]time.Time
	// cut holds the isolated regions.
	cut map[string]bool
}

func inDeployment(t *testing.T, names string, test func(*deployment)) {
	synctest.Test(t, func(t *testing.T) {
		d := &deployment{
			t: t, clocks: map[string]*Clock{}, stops: map[string]func(){}, walls: map[string]time.Duration{},
			stored: map[string]time.Time{}, cut: map[string]bool{},
		}
		regions := strings.Fields(names)
		for _, name := range regions {
			d.walls[name] = 0
		}
		d.restart(regions...)
		defer d.stop(regions...)
		test(d)
	})
}

func (d *deployment) with(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *deployment) jump(region string, by time.Duration) { d.with(func() { d.walls[region] = by }) }
func (d *deployment) isolate(region string, cut bool)      { d.with(func() { d.cut[region] = cut }) }

func (d *deployment) stop(regions ...string) {
	for _, region := range regions {
		if c := d.clocks[region]; c != nil {
			d.stops[region]()
			d.stored[region], _ = c.Now()
			d.with(func() { delete(d.clocks, region) })
		}
	}
}

// restart returns once the regions have had time to compare their clocks.
func (d *deployment) restart(regions ...string) {
	d.stop(regions...)
	for _, region := range regions {
		others := slices.DeleteFunc(slices.Collect(maps.Keys(d.walls)), func(name string) bool { return name == region })
		stored := d.stored[region]
		c := New(Options{
			Wall: func() (t time.Time) {
				d.with(func() { t = time.Now().Add(d.walls[region]) })
				return t
			},
			Others: func() ([]cluster.NodeID, bool) { return nil, true },
			Linked: func() ([]string, bool) { return others, true },
			Stored: func() time.Time { return stored },
		})
		c.Retain(others)
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { c.Run(ctx) })
		running.Go(func() {
			for loop.Sleep(ctx, time.Second) {
				d.ask(region, c, others)
			}
		})
		d.stops[region] = func() { cancel(); running.Wait() }
		d.with(func() { d.clocks[region] = c })
	}
	time.Sleep(remoteWait + 2500*time.Millisecond)
}

func (d *deployment) ask(region string, c *Clock, others []string) {
	for _, name := range others {
		var other *Clock
		var cut bool
		d.with(func() { other, cut = d.clocks[name], d.cut[region] || d.cut[name] })
		if other != nil && !cut {
			c.RecordRemote(name, other.Reading())
		}
	}
}

// expect checks the error of the regions' times.
func (d *deployment) expect(off time.Duration, regions ...string) {
	d.t.Helper()
	for _, region := range regions {
		if now, err := d.clocks[region].Now(); err != nil || (time.Until(now)-off).Abs() > time.Millisecond {
			d.t.Errorf("%s is off by %v (%v), want %v", region, time.Until(now), err, off)
		}
	}
}

// expires checks the error of the time by which a table's items expire in a region.
func (d *deployment) expires(region string, off time.Duration, replicas ...string) {
	d.t.Helper()
	if passed, whyNot := d.clocks[region].Passed(replicas); whyNot != "" || (time.Until(passed)-off).Abs() > time.Millisecond {
		d.t.Errorf("with replicas %v, TTL in %s is off by %v (%s), want %v", replicas, region, time.Until(passed), whyNot, off)
	}
}

func (d *deployment) suspended(region, reason string, replicas ...string) {
	d.t.Helper()
	if _, whyNot := d.clocks[region].Passed(replicas); !strings.Contains(whyNot, reason) {
		d.t.Errorf("TTL in %s is suspended because %q, want %q", region, whyNot, reason)
	}
}

const (
	hours = 5 * time.Hour
	// settled is longer than a jump needs to be accepted.
	settled = 6 * time.Minute
)

// startWrong has a region take a wrong time while it is cut off, and reconnects it.
func (d *deployment) startWrong(region string, by time.Duration) {
	d.isolate(region, true)
	d.jump(region, by)
	d.restart(region)
	d.expect(by, region)
	d.isolate(region, false)
	time.Sleep(30 * time.Second)
}

func TestOtherRegionsAndWrongClocks(t *testing.T) {
	for name, tt := range map[string]struct {
		regions string
		test    func(*deployment)
	}{
		"a forward jump is refused, also in isolation": {"eu us", func(d *deployment) {
			d.jump("eu", hours)
			time.Sleep(settled)
			d.isolate("eu", true)
			time.Sleep(settled)
			d.expect(0, "eu", "us")
			d.expires("eu", 0, "us")
		}},
		"a small jump is accepted": {"eu us", func(d *deployment) {
			d.jump("eu", 5*time.Second)
			time.Sleep(settled)
			d.expect(5*time.Second, "eu")
			d.expires("eu", 0, "us")
		}},
		"a jump of all regions is accepted, after the usual wait": {"eu us ap", func(d *deployment) {
			for _, region := range []string{"eu", "us", "ap"} {
				d.jump(region, hours)
			}
			time.Sleep(time.Minute)
			d.expect(0, "eu", "us", "ap")
			time.Sleep(settled)
			d.expect(hours, "eu", "us", "ap")
		}},
		"a restart with a fast clock keeps the right time": {"eu us", func(d *deployment) {
			d.jump("eu", hours)
			d.restart("eu")
			d.expect(0, "eu")
			d.restart("eu", "us")
			time.Sleep(settled)
			d.expect(0, "eu", "us")
		}},
		"a restart in isolation suspends TTL in global tables only": {"eu us ap", func(d *deployment) {
			d.isolate("eu", true)
			d.restart("eu")
			d.expect(0, "eu")
			d.suspended("eu", "waiting for us or ap", "us", "ap")
			d.expires("eu", 0)
			d.stop("ap")
			d.isolate("eu", false)
			time.Sleep(2 * time.Second)
			d.expires("eu", 0, "us", "ap")
		}},
		"of two regions, the one ahead suspends TTL until it is corrected": {"eu us", func(d *deployment) {
			d.startWrong("eu", hours)
			d.expect(hours, "eu")
			d.suspended("eu", "ahead", "us")
			d.expires("eu", 0)
			d.expires("us", 0, "eu")
			d.jump("eu", 0)
			time.Sleep(30 * time.Second)
			d.expect(0, "eu", "us")
			d.expires("eu", 0, "us")
		}},
		"two regions outvote a fast one": {"eu us ap", func(d *deployment) {
			d.startWrong("eu", hours)
			d.expect(0, "eu")
			time.Sleep(settled)
			d.expect(0, "eu", "us", "ap")
		}},
		"two fast regions do not move a third, or expire its items": {"eu us ap", func(d *deployment) {
			d.jump("eu", hours)
			d.jump("ap", hours)
			time.Sleep(settled)
			d.expect(hours, "eu", "ap")
			d.expect(0, "us")
			d.expires("eu", 0, "us", "ap")
		}},
		"a slow region delays TTL, and sets nobody back": {"eu us", func(d *deployment) {
			d.startWrong("us", -10*time.Minute)
			d.expires("us", -10*time.Minute, "eu")
			d.stop("eu")
			time.Sleep(time.Hour)
			d.restart("eu")
			d.expect(0, "eu")
			d.jump("us", 0)
			time.Sleep(30 * time.Second)
			d.expect(0, "eu", "us")
		}},
		"a time before the stored data is not taken": {"eu us", func(d *deployment) {
			d.jump("us", -year)
			d.restart("eu", "us")
			d.expect(0, "eu")
		}},
		"an unlinked region is forgotten": {"eu us", func(d *deployment) {
			d.startWrong("us", -hours)
			d.expires("eu", -hours)
			d.stop("us")
			d.clocks["eu"].Retain(nil)
			d.expires("eu", 0)
		}},
	} {
		t.Run(name, func(t *testing.T) { inDeployment(t, tt.regions, tt.test) })
	}
}
