package admission

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// pool has the times at which a client's idle connections were opened. Like an SDK, it reuses the latest.
type pool struct{ idle []time.Time }

func openPool(n int) *pool { return &pool{slices.Repeat([]time.Time{time.Now()}, n)} }

func (p *pool) take() (connected time.Time) {
	if len(p.idle) == 0 {
		return time.Now()
	}
	connected, p.idle = p.idle[len(p.idle)-1], p.idle[:len(p.idle)-1]
	return connected
}

// flood overloads the table until it sheds, and returns a load that continues that.
func (m *model) flood() *load {
	l := load{table: "a", perSecond: 3000, timeout: 500 * ms, pool: openPool(1500)}
	m.run(new(l))
	return &l
}

func TestShedding(t *testing.T) {
	simulate(t, "keeps the connections of clients that time out", func(m *model) {
		l := m.flood()
		before := m.Stats(CPU).Rejected
		m.run(l)
		m.expect(l.goodput() > 980 && l.percentile(99) < 300*ms, "goodput, latency", l.goodput(), l.percentile(99))
		m.expect(l.lateTimeouts == 0 && l.shed > 10000, "timeouts, shed", l.lateTimeouts, l.shed)
		s := m.Stats(CPU)
		m.expect(s.Exhausted && s.Rejected-before == int64(l.shed+l.rejected), "stats", s)
	})
	simulate(t, "ends for clients that would no longer time out", func(m *model) {
		l := m.flood()
		var workers *load
		for range 6 {
			workers = &load{table: "a", clients: 400, timeout: time.Second, pool: l.pool}
			m.run(workers)
		}
		m.expect(workers.shed+workers.rejected == 0 && !m.MayShed(), "shed, rejected", workers.shed, workers.rejected)
	})
	simulate(t, "goes on with few timeouts", func(m *model) {
		l := m.flood()
		timeouts := 0
		for range 4 {
			next := &load{table: "a", perSecond: 3000, timeout: 500 * ms, pool: l.pool}
			m.run(next)
			timeouts += next.lateTimeouts
			m.expect(next.goodput() > 850, "goodput", next.goodput())
		}
		m.expect(timeouts < 1000, "timeouts of 48,000 requests", timeouts)
	})
	simulate(t, "does not count batches against single requests", func(m *model) {
		batches := &load{table: "a", perSecond: 750, items: 4, timeout: 500 * ms, pool: new(pool)}
		single := &load{table: "a", perSecond: 5, timeout: 500 * ms, pool: batches.pool}
		m.run(batches, single)
		m.expect(single.shed == 0 && batches.lateTimeouts > 1000, "shed, timeouts", single.shed, batches.lateTimeouts)
	})
	simulate(t, "spares a client that cancels a request", func(m *model) {
		other := Client{AccessKey: "other"}
		heavy, patient := m.flood(), &load{table: "a", pool: new(pool), client: other}
		m.clients.Go(func() {
			time.Sleep(warmUp)
			m.request(&load{table: "a", timeout: time.Nanosecond, client: other}, time.Time{})
			for range 10 {
				m.request(patient, time.Time{})
			}
		})
		m.run(heavy)
		m.expect(patient.shed+patient.rejected == 0, "shed, rejected", patient.shed, patient.rejected)
	})
	simulate(t, "spares other clients", func(m *model) {
		older := openPool(30)
		heavy := m.flood()
		others := map[string]*load{
			"older connections": {table: "a", clients: 30, pool: older},
			"another key":       {table: "a", perSecond: 100, pool: new(pool), client: Client{AccessKey: "other"}},
			"another address":   {table: "a", perSecond: 100, pool: new(pool), client: Client{Address: "other"}},
			"another table":     {table: "b", perSecond: 20, pool: heavy.pool},
		}
		loads := []*load{heavy}
		for _, l := range others {
			loads = append(loads, l)
		}
		m.run(loads...)
		m.expect(heavy.shed > 10000 && heavy.goodput() > 300, "shed, goodput", heavy.shed, heavy.goodput())
		for name, l := range others {
			m.expect(l.shed+l.rejected == 0 && l.percentile(99) < 500*ms, name, l.shed, l.rejected, l.percentile(99))
		}
	})
	simulate(t, "spares connections that are opened later", func(m *model) {
		heavy, late := m.flood(), &load{table: "a", pool: new(pool)}
		m.clients.Go(func() {
			time.Sleep(warmUp + 2*time.Second)
			for range 10 {
				m.request(late, time.Time{})
			}
		})
		m.run(heavy)
		m.expect(late.shed+late.rejected == 0, "shed, rejected", late.shed, late.rejected)
	})
	simulate(t, "does not starve a client beside patient ones", func(m *model) {
		patient := &load{table: "a", clients: 250, pool: openPool(250)}
		heavy := m.flood()
		m.run(heavy, patient)
		m.expect(patient.shed+patient.rejected == 0 && heavy.goodput() > 100, "shed, rejected, goodput", patient.shed, patient.rejected, heavy.goodput())
	})
}

func TestTimeoutsWithoutOverloadShedNothing(t *testing.T) {
	for name, wait := range map[string]time.Duration{"no leader": 5 * time.Second, "a slow disk": 600 * ms} {
		simulate(t, name, func(m *model) {
			l := &load{table: "a", perSecond: 500, wait: wait, timeout: 500 * ms, pool: new(pool)}
			m.run(l)
			m.expect(l.shed == 0 && l.lateTimeouts > 1000, "shed, timeouts", l.shed, l.lateTimeouts)
		})
	}
	simulate(t, "a stall of a saturated node", func(m *model) {
		l := &load{table: "a", clients: 400, timeout: time.Second, pool: openPool(400)}
		time.AfterFunc(2*time.Second, func() { m.compute(1500 * ms) })
		m.run(l)
		m.expect(l.shed == 0 && l.rejected > 100 && l.goodput() > 900, "shed, abandoned, goodput", l.shed, l.rejected, l.goodput())
	})
	simulate(t, "a burst that outlasts the timeout", func(m *model) {
		steady, burst := &load{table: "a", perSecond: 300, timeout: 500 * ms, pool: new(pool)}, &load{table: "a", timeout: 500 * ms, pool: new(pool)}
		m.clients.Go(func() {
			time.Sleep(time.Second)
			for range 500 {
				m.clients.Go(func() { m.request(burst, time.Time{}) })
			}
		})
		m.run(steady)
		m.expect(steady.shed+burst.shed == 0 && steady.lateTimeouts == 0, "shed, timeouts", steady.shed, burst.shed, steady.lateTimeouts)
	})
}

func TestSheddingRemembersABoundedNumberOfClients(t *testing.T) {
	c := New(Options{CPUs: 1})
	table := c.tableLocked("a")
	c.noteLoadLocked()
	for i := range 2 * maxImpatient {
		c.noteTimeoutLocked(t.Context(), table, Client{Address: fmt.Sprint(i)})
	}
	if n := len(table.shedding.clients); n != maxImpatient {
		t.Errorf("%d clients", n)
	}
}
