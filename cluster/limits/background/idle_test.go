package background

import (
	"context"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// model is a node with four CPUs, whose idle time and latency follow its background work.
type model struct {
	// others is the CPUs that clients and other processes take.
	others float64
	// rate is the clients' requests a second. latency is theirs beside so many processors of work.
	rate    float64
	latency func(work float64) time.Duration
	behind  bool
}

const modelCPUs, modelFloor = 4, 4 * DefaultFloor

func takes(d time.Duration) func(float64) time.Duration {
	return func(float64) time.Duration { return d }
}

// watched is a budget that watches a model.
type watched struct {
	*Budget
	mu sync.Mutex
	model
	work, requests  float64
	requestTime     time.Duration
	clients, queues int
}

// watch runs a test beside Watch.
func watch(t *testing.T, m model, test func(*testing.T, *watched)) {
	synctest.Test(t, func(t *testing.T) {
		w := &watched{model: m}
		w.Budget = NewBudget(Options{
			CPUs:        modelCPUs,
			Requests:    func() uint64 { defer w.lock()(); return uint64(w.requests) },
			RequestTime: func() time.Duration { defer w.lock()(); return w.requestTime },
		})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { w.simulate(ctx) })
		running.Go(func() {
			w.Watch(ctx, Node{
				IdleCPU:         func() (float64, float64) { defer w.lock()(); return max(0, modelCPUs-w.others-w.work), modelCPUs },
				Behind:          func() bool { defer w.lock()(); return w.behind },
				AnnounceClients: func() { defer w.lock()(); w.clients++ },
				AnnounceQueue:   func() { defer w.lock()(); w.queues++ },
			})
		})
		time.Sleep(5 * time.Second)
		test(t, w)
	})
}

func (w *watched) lock() (unlock func()) {
	w.mu.Lock()
	return w.mu.Unlock
}

// simulate ends each of its intervals just before a sample.
func (w *watched) simulate(ctx context.Context) {
	var before time.Duration
	for time.Sleep(sampleEvery - time.Microsecond); ctx.Err() == nil; time.Sleep(sampleEvery) {
		var worked time.Duration
		for _, s := range w.Stats() {
			worked += s.Worked
		}
		unlock := w.lock()
		w.work, before = float64(worked-before)/float64(sampleEvery), worked
		count := w.rate * sampleEvery.Seconds()
		w.requests += count
		w.requestTime += time.Duration(count * float64(w.latency(w.work)))
		unlock()
	}
}

func (w *watched) announcements() (clients, queues int) {
	defer w.lock()()
	return w.clients, w.queues
}

func wantUse(t *testing.T, got, want map[Class]float64) {
	t.Helper()
	for class, want := range want {
		if math.Abs(got[class]/want-1) > 0.06 {
			t.Errorf("%s took %.4f processors, want %.4f", classes[class].name, got[class], want)
		}
	}
}

func TestWorkGetsIdleTime(t *testing.T) {
	const usable = modelCPUs * (1 - reserve)
	light := model{others: 0.6, rate: 100, latency: takes(time.Millisecond)}
	for name, c := range map[string]struct {
		model
		workers map[Class]int
		want    map[Class]float64
	}{
		"one class":             {light, map[Class]int{Indexes: 8}, map[Class]float64{Indexes: usable - 0.6}},
		"equally":               {light, map[Class]int{Indexes: 32, Jobs: 2}, map[Class]float64{Indexes: 1.5, Jobs: 1.5}},
		"what another leaves":   {light, map[Class]int{Indexes: 8, Jobs: 1}, map[Class]float64{Indexes: 2, Jobs: 1}},
		"a quarter for checks":  {light, map[Class]int{Integrity: 8}, map[Class]float64{Integrity: 1}},
		"none for compactions":  {light, map[Class]int{Compaction: 2}, map[Class]float64{Compaction: modelFloor}},
		"on a slow disk":        {model{others: 0.6, rate: 500, latency: takes(50 * time.Millisecond)}, map[Class]int{Jobs: 2}, map[Class]float64{Jobs: 2}},
		"beside other programs": {model{others: 3, rate: 100, latency: light.latency}, map[Class]int{Jobs: 8}, map[Class]float64{Jobs: usable - 3}},
		"the floor without any": {model{others: 4, rate: 100, latency: light.latency}, map[Class]int{Expiry: 8}, map[Class]float64{Expiry: modelFloor}},
	} {
		t.Run(name, func(t *testing.T) {
			watch(t, c.model, func(t *testing.T, w *watched) {
				_, before := w.announcements()
				wantUse(t, use(t, w.Budget, c.workers), c.want)
				if clients, queues := w.announcements(); clients < 10 || clients > 12 || queues > before {
					t.Errorf("in 12 s, the node announced clients %d times, and a queue %d times beside the work", clients, queues-before)
				}
			})
		})
	}
}

func TestWorkKeepsToItsFloorWhileClientsQueue(t *testing.T) {
	for name, m := range map[string]model{
		"for the CPU":     {others: 4, rate: 5000, latency: takes(20 * time.Millisecond)},
		"for compactions": {rate: 100, latency: takes(time.Millisecond), behind: true},
	} {
		t.Run(name, func(t *testing.T) {
			watch(t, m, func(t *testing.T, w *watched) {
				wantUse(t, use(t, w.Budget, map[Class]int{Expiry: 8}), map[Class]float64{Expiry: modelFloor})
				if _, queues := w.announcements(); queues < 40 {
					t.Errorf("the node announced its queue %d times in 12 s", queues)
				}
			})
		})
	}
}

// The CPUs are idle, but more than one processor of work saturates the disk.
func TestWorkBacksOffBeforeItSlowsClientsDown(t *testing.T) {
	m := model{rate: 1000, latency: func(work float64) time.Duration { return time.Duration(max(1, work*work*work) * 2e6) }}
	watch(t, m, func(t *testing.T, w *watched) {
		// The latency that the work causes must not become the usual one.
		for range 10 {
			if got := use(t, w.Budget, map[Class]int{Expiry: 8})[Expiry]; got < 2*modelFloor || got > 1.4 {
				t.Fatalf("the work took %.2f processors", got)
			}
		}
		if _, queues := w.announcements(); queues < 10 {
			t.Errorf("the node announced its queue %d times", queues)
		}
	})
}

func TestWorkBacksOffForOtherNodesAndRecovers(t *testing.T) {
	watch(t, model{latency: takes(0)}, func(t *testing.T, w *watched) {
		workers := map[Class]int{Expiry: 2}
		w.NoteBusy(time.Hour)
		wantUse(t, use(t, w.Budget, workers), map[Class]float64{Expiry: 2})
		w.BackOff(8 * time.Second)
		wantUse(t, use(t, w.Budget, workers), map[Class]float64{Expiry: modelFloor})
		time.Sleep(2 * time.Second)
		wantUse(t, use(t, w.Budget, workers), map[Class]float64{Expiry: 2})
		if clients, queues := w.announcements(); clients+queues > 0 {
			t.Errorf("a node without clients made %d announcements", clients+queues)
		}
	})
}

func TestIdleNodeIsNotMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		NewBudget(Options{}).Watch(ctx, Node{IdleCPU: func() (idle, all float64) { t.Error("the CPUs were read"); return 0, 0 }})
	})
}

func TestOperatorsBounds(t *testing.T) {
	idle, light := model{latency: takes(0)}, model{rate: 100, latency: takes(time.Millisecond)}
	saturated := model{others: 4, rate: 5000, latency: takes(20 * time.Millisecond)}
	lowest := Bounds{0.01, 0.01}
	for name, c := range map[string]struct {
		model
		bounds Bounds
		class  Class
		want   float64
	}{
		"a higher floor":               {saturated, Bounds{0.25, 1}, Expiry, 1},
		"a lower floor":                {saturated, Bounds{0.02, 1}, Expiry, 0.08},
		"idle time beyond the floor":   {light, Bounds{0.25, 1}, Expiry, 3.6},
		"a maximum":                    {light, Bounds{DefaultFloor, 0.25}, Expiry, 1},
		"a maximum without clients":    {idle, lowest, Expiry, 0.04},
		"faster checks":                {idle, Bounds{0.5, 1}, Integrity, 2},
		"compactions keep their share": {saturated, lowest, Compaction, modelFloor},
		"splits keep their share":      {saturated, lowest, Splits, 0.5},
	} {
		t.Run(name, func(t *testing.T) {
			watch(t, c.model, func(t *testing.T, w *watched) {
				w.UseBounds(func() Bounds { return c.bounds })
				wantUse(t, use(t, w.Budget, map[Class]int{c.class: 8}), map[Class]float64{c.class: c.want})
				if got, want := w.Paced(), c.rate > 0 || c.bounds.Max < 1; got != want {
					t.Errorf("paced: %t", got)
				}
			})
		})
	}
}

func TestLowestBoundsDoNotSlowUrgentWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, urgency := range []float64{0.01, 0.5, 1} {
			var pauses [2]time.Duration
			for i, bounds := range []Bounds{defaultBounds(), {0.01, 0.01}} {
				b := NewBudget(Options{CPUs: 2})
				b.UseBounds(func() Bounds { return bounds })
				b.NoteBusy(time.Hour)
				pauses[i] = b.Charge(Expiry, time.Second, urgency)
			}
			if pauses[0] != pauses[1] {
				t.Errorf("at urgency %v, the pause is %v by default, and %v with the lowest bounds", urgency, pauses[0], pauses[1])
			}
		}
	})
}
