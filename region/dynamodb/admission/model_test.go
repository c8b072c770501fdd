package admission

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// model is a node whose one CPU serves 1,000 requests a second, in order of arrival.
type model struct {
	*testing.T
	*Controller
	clients sync.WaitGroup

	state sync.Mutex
	free  time.Time // when the CPU has finished its queue
	debt  float64
	// remote puts the CPU on another node, and noisy makes every sample busy.
	remote, noisy bool
	samples       int
}

type timeoutKey struct{}

func simulate(t *testing.T, name string, test func(*model)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := &model{T: t}
			m.Controller = New(Options{
				CPUs: 1,
				Busy: func(time.Duration) (busy bool) {
					m.locked(func() { m.samples++; busy = m.noisy || !m.remote && time.Until(m.free) > 2*ms })
					return busy
				},
				Pressure: m.pressure,
				Disconnected: func(ctx context.Context) bool {
					at, ok := ctx.Value(timeoutKey{}).(time.Time)
					return ok && time.Now().After(at)
				},
			})
			go m.Controller.Run(t.Context())
			synctest.Wait()
			test(m)
			m.checkIdle()
		})
	})
}

func (m *model) locked(f func()) {
	m.state.Lock()
	defer m.state.Unlock()
	f()
}

func (m *model) pressure(tables []string) map[string]Pressure {
	var p Pressure
	m.locked(func() {
		if p.Debt = m.debt; m.remote && time.Until(m.free) > 2*ms {
			p.Busy = 1
		}
	})
	all := map[string]Pressure{"a": p, "b": p}
	for _, id := range tables {
		if strings.HasPrefix(id, "many") {
			all[id] = p
		}
	}
	return all
}

func (m *model) checkIdle() {
	time.Sleep(2 * sampleFor)
	m.locked(func() { m.samples = 0 })
	time.Sleep(time.Minute)
	m.locked(func() { m.expect(m.samples == 0, "samples on an idle node", m.samples) })
	m.expect(!m.Contended() && !m.Shedding(), "contended, shedding", m.Contended(), m.Shedding())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expect(len(m.backlog) == 0, "backlog", len(m.backlog))
	for id, t := range m.tables {
		m.expect(t.requests.held() == 0 && t.scans.held() == 0, "slots are left", id)
	}
	for id, a := range m.accounts {
		m.expect(a.requests == 0 && a.limits.requests.held() == 0 && a.limits.scans.held() == 0, "slots of an account are left", id)
	}
}

func (m *model) expect(ok bool, what string, got ...any) {
	m.Helper()
	if !ok {
		m.Errorf("%s: %v", what, got)
	}
}

func (m *model) compute(d time.Duration) {
	m.locked(func() {
		d += max(0, time.Until(m.free))
		m.free = time.Now().Add(d)
	})
	time.Sleep(d)
}

// load is the clients of one table. Their results count after a warm-up.
type load struct {
	table, account string
	// perSecond makes an open loop, and clients a closed one.
	perSecond, clients int
	items              int
	scan               bool
	// wait is spent without the CPU.
	wait, timeout time.Duration

	latencies                      []time.Duration
	rejected, lateRejected, queued int
}

const warmUp, measured = 4 * time.Second, 4 * time.Second

func (l *load) goodput() int { return len(l.latencies) * max(1, l.items) / int(measured.Seconds()) }

func (l *load) percentile(p int) time.Duration {
	if slices.Sort(l.latencies); len(l.latencies) == 0 {
		return time.Hour
	}
	return l.latencies[len(l.latencies)*p/100]
}

func (m *model) run(loads ...*load) {
	from := time.Now().Add(warmUp)
	for _, l := range loads {
		for range max(1, l.clients) {
			m.clients.Go(func() {
				for time.Since(from) < measured {
					if l.clients > 0 {
						m.request(l, from)
						continue
					}
					m.clients.Go(func() { m.request(l, from) })
					time.Sleep(time.Second / time.Duration(l.perSecond))
				}
			})
		}
	}
	m.clients.Wait()
}

func (m *model) request(l *load, from time.Time) {
	ctx, began, items := context.Background(), time.Now(), max(1, l.items)
	if l.timeout > 0 {
		ctx = context.WithValue(ctx, timeoutKey{}, began.Add(l.timeout))
	}
	ticket, err := m.Admit(ctx, Work{Table: l.table, Account: l.account, Writes: items, Grows: !l.scan, Scan: l.scan})
	queued := time.Since(began) > 0
	var scan *Scan
	if err == nil && l.scan {
		scan, err = m.BeginScan(ctx, l.table, &ticket)
	}
	if err == nil {
		m.compute(time.Duration(items) * ms)
		time.Sleep(l.wait)
		m.Release(&ticket)
	}
	if scan != nil {
		scan.Bytes = items << 16
		scan.End()
	}
	counts := time.Since(from) > 0 && time.Since(from) <= measured
	m.locked(func() {
		if queued {
			l.queued++
		}
		if err != nil {
			if l.rejected++; counts {
				l.lateRejected++
			}
		} else if counts && !m.opts.Disconnected(ctx) {
			l.latencies = append(l.latencies, time.Since(began))
		}
	})
}

func TestOverload(t *testing.T) {
	for name, remote := range map[string]bool{"of this node": false, "of the leader": true} {
		simulate(t, name, func(m *model) {
			m.locked(func() { m.remote = remote })
			heavy, light := &load{table: "a", perSecond: 3000, timeout: 500 * ms}, &load{table: "b", perSecond: 20}
			m.run(heavy, light)
			m.expect(heavy.goodput() > 850 && heavy.percentile(50) < 200*ms, "heavy table", heavy.goodput(), heavy.percentile(50))
			m.expect(light.queued+light.rejected == 0 && light.percentile(99) < 200*ms, "light table", light.queued, light.rejected, light.percentile(99))
			s := m.Stats(CPU)
			m.expect(s.Exhausted && s.Rejected == int64(heavy.rejected) && !m.Stats(Storage).Exhausted, "stats", s)

			after := &load{table: "a", clients: 300}
			m.run(after)
			m.expect(after.lateRejected == 0, "rejected after the overload", after.lateRejected)
		})
	}
	simulate(t, "with timeouts that keep the queue short", func(m *model) {
		l := &load{table: "a", perSecond: 1500, timeout: 200 * ms}
		m.run(l)
		m.expect(l.goodput() > 900, "goodput", l.goodput())
	})
	simulate(t, "spares the patient clients of the same table", func(m *model) {
		heavy, patient := &load{table: "a", perSecond: 3000, timeout: 500 * ms}, &load{table: "a", perSecond: 20}
		m.run(heavy, patient)
		m.expect(patient.rejected == 0 && patient.percentile(99) < 3*time.Second, "rejected, latency", patient.rejected, patient.percentile(99))
	})
	simulate(t, "rejects patient clients after ten seconds", func(m *model) {
		l := &load{table: "a", perSecond: 3000}
		time.AfterFunc(10*time.Second, func() { m.expect(m.Stats(CPU).Rejected == 0, "rejected early") })
		m.run(l)
		m.expect(l.rejected > 0 && l.goodput() > 990, "rejected, goodput", l.rejected, l.goodput())
	})
	simulate(t, "drops requests that were abandoned before they arrived", func(m *model) {
		m.locked(func() { m.noisy = true })
		gone, started := context.WithValue(m.Context(), timeoutKey{}, time.Time{}), 0
		for range 100 {
			m.clients.Go(func() {
				for range 5 {
					m.request(&load{table: "a"}, time.Time{})
				}
			})
		}
		time.Sleep(300 * ms)
		for range 100 {
			if ticket, err := m.Admit(gone, Work{Table: "a"}); err == nil {
				started++
				m.Release(&ticket)
			}
			time.Sleep(10 * ms)
		}
		m.clients.Wait()
		m.expect(started == 0, "started", started)
	})
	simulate(t, "is shared fairly", func(m *model) {
		loads := []*load{{table: "a", perSecond: 2000}, {table: "b", perSecond: 600}, {table: "c", perSecond: 200, items: 4}}
		m.run(loads...)
		for _, l := range loads {
			m.expect(l.goodput() > 250, "goodput", l.table, l.goodput())
		}
	})
	simulate(t, "spares a table that waits", func(m *model) {
		heavy, slow := &load{table: "a", perSecond: 2000}, &load{table: "b", perSecond: 200, wait: 400 * ms}
		m.run(heavy, slow)
		m.expect(slow.rejected == 0 && heavy.goodput() > 750, "rejected, goodput", slow.rejected, heavy.goodput())
	})
}

func TestNoOverload(t *testing.T) {
	simulate(t, "500 clients on a busy machine", func(m *model) {
		m.locked(func() { m.noisy = true })
		l := &load{table: "a", clients: 500}
		m.run(l)
		m.expect(l.rejected == 0 && l.goodput() > 990, "rejected, goodput", l.rejected, l.goodput())
	})
	simulate(t, "no leader", func(m *model) {
		l := &load{table: "a", perSecond: 500, wait: 5 * time.Second}
		m.run(l)
		m.expect(l.queued == 0, "queued", l.queued)
	})
	simulate(t, "a burst of 3,000 clients", func(m *model) {
		l := &load{table: "a", clients: 3000}
		m.run(l)
		m.expect(l.rejected == 0 && l.goodput() > 990, "rejected, goodput", l.rejected, l.goodput())
	})
	for _, timeout := range []time.Duration{5 * ms, 100 * ms, 400 * ms} {
		simulate(t, fmt.Sprint("beside a client with a timeout of ", timeout), func(m *model) {
			patient, hasty := &load{table: "a", clients: 500}, &load{table: "a", perSecond: 300, timeout: timeout}
			m.run(patient, hasty)
			m.expect(patient.rejected == 0 && patient.percentile(99) < 2*time.Second, "rejected, latency", patient.rejected, patient.percentile(99))
			m.expect(patient.goodput()+hasty.goodput() > 850, "goodput", patient.goodput(), hasty.goodput())
		})
	}
	simulate(t, "a distant quorum on a busy machine", func(m *model) {
		m.locked(func() { m.noisy = true })
		l := &load{table: "a", perSecond: 800, wait: 100 * ms}
		time.AfterFunc(warmUp, func() { m.expect(!m.WaitsForCPU(), "waits for the CPU") })
		m.run(l)
		m.expect(l.rejected == 0 && l.percentile(99) < 110*ms, "rejected, latency", l.rejected, l.percentile(99))
	})
	simulate(t, "a very slow disk", func(m *model) {
		l := &load{table: "a", clients: 2000, wait: 400 * ms}
		m.run(l)
		m.expect(l.rejected == 0 && l.goodput() > 850, "rejected, goodput", l.rejected, l.goodput())
	})
	simulate(t, "the burst after a pause", func(m *model) {
		l := &load{table: "a", perSecond: 400}
		for range 1000 {
			m.clients.Go(func() { m.request(l, time.Time{}) })
		}
		m.run(l)
		m.expect(l.rejected == 0, "rejected", l.rejected)
	})
}

func TestStorageDebt(t *testing.T) {
	simulate(t, "slows writes, then rejects them", func(m *model) {
		previous := 2000
		for _, debt := range []float64{0.4, 0.8, 0.9, 1} {
			m.locked(func() { m.debt = debt })
			heavy, light := &load{table: "a", clients: 20}, &load{table: "b", perSecond: 20}
			m.run(heavy, light)
			m.expect(heavy.goodput() < previous*3/4 && heavy.goodput() > 0, "debt, goodput", debt, heavy.goodput())
			m.expect(heavy.rejected+light.queued == 0, "rejected, queued", heavy.rejected, light.queued)
			previous = heavy.goodput()
		}
		l := &load{table: "a", perSecond: 500, timeout: 500 * ms}
		m.run(l)
		m.expect(l.goodput() > 90 && m.Stats(Storage).Exhausted && !m.Stats(CPU).Exhausted, "goodput", l.goodput(), m.Stats(Storage))
	})
}

func TestScans(t *testing.T) {
	scans := func(table string, clients int) *load {
		return &load{table: table, clients: clients, scan: true, items: 4}
	}
	simulate(t, "share the whole CPU", func(m *model) {
		a, b := scans("a", 100), scans("b", 2)
		m.run(a, b)
		m.expect(a.goodput() > 450 && b.goodput() > 450, "goodput", a.goodput(), b.goodput())
	})
	simulate(t, "yield to another table", func(m *model) {
		a, light := scans("a", 100), &load{table: "b", perSecond: 47}
		m.run(a, light)
		m.expect(a.rejected == 0 && a.goodput() > 20, "scans", a.rejected, a.goodput())
		m.expect(light.percentile(50) == ms && light.percentile(99) < 10*ms, "latency", light.percentile(50), light.percentile(99))
	})
	for name, since := range map[string]time.Duration{"yield from the first page": 20 * ms, "ignore an idle table": time.Minute} {
		simulate(t, name, func(m *model) {
			m.request(&load{table: "b"}, time.Time{})
			time.Sleep(since)
			scan, _ := m.BeginScan(m.Context(), "a", new(Ticket))
			m.expect(scan.Paced == (since < shortMemory), "paced", scan.Paced)
			scan.End()
		})
	}
	for name, busy := range map[string]bool{"wait for the CPU on a busy machine": true, "wait only for their share on an idle machine": false} {
		simulate(t, name, func(m *model) {
			m.locked(func() { m.noisy, m.remote = busy, true })
			time.AfterFunc(warmUp, func() {
				m.expect(m.Shedding() && m.WaitsForCPU() == busy, "queued, for the CPU", m.Shedding(), m.WaitsForCPU())
			})
			m.run(scans("a", 100), &load{table: "b", perSecond: 47})
		})
	}
	simulate(t, "overlap their waits", func(m *model) {
		a := &load{table: "a", clients: 10, scan: true, wait: 200 * ms}
		m.run(a)
		m.expect(a.goodput() > 40, "goodput", a.goodput())
	})
}

func TestAccounts(t *testing.T) {
	// compete runs a load on 50 tables of one account beside others. It returns the goodput of these tables, and the least.
	compete := func(m *model, each load, others ...*load) (sum, least int) {
		var many []*load
		for i := range 50 {
			l := each
			l.table, l.account = fmt.Sprint("many", i), "shop"
			many = append(many, &l)
		}
		m.run(append(others, many...)...)
		least = len(many[0].latencies)
		for _, l := range many {
			sum, least = sum+len(l.latencies), min(least, len(l.latencies))
		}
		return sum * max(1, each.items) / int(measured.Seconds()), least * max(1, each.items) / int(measured.Seconds())
	}
	even := func(m *model, each, single load, total int) {
		sum, least := compete(m, each, &single)
		m.Logf("goodput of 50 tables %d, of the least %d, of the single one %d", sum, least, single.goodput())
		m.expect(sum < single.goodput()*5/4 && single.goodput() < sum*5/4 && sum+single.goodput() > total, "goodput", sum, single.goodput())
		m.expect(least >= sum/100, "goodput of the least table", least)
	}
	simulate(t, "share the CPU", func(m *model) {
		even(m, load{clients: 10}, load{table: "b", account: "bank", clients: 500}, 950)
	})
	simulate(t, "share the disk", func(m *model) {
		m.locked(func() { m.debt = 1 })
		even(m, load{clients: 2}, load{table: "b", account: "bank", clients: 100}, 150)
	})
	simulate(t, "share long reads", func(m *model) {
		even(m, load{clients: 2, scan: true, items: 4}, load{table: "b", clients: 4, scan: true, items: 4}, 900)
	})
	simulate(t, "spare a light account, and a light table of the busy one", func(m *model) {
		other, own := &load{table: "b", account: "bank", perSecond: 20}, &load{table: "a", account: "shop", perSecond: 5}
		compete(m, load{clients: 20}, other, own)
		m.expect(other.rejected == 0 && other.percentile(99) < 200*ms, "other account", other.rejected, other.percentile(99))
		m.expect(own.rejected == 0 && own.percentile(99) < 300*ms, "own table", own.rejected, own.percentile(99))
	})
	simulate(t, "owe nothing for the time alone", func(m *model) {
		m.locked(func() { m.debt = 1 })
		compete(m, load{clients: 2})
		first := &load{table: "a", account: "shop", clients: 10}
		m.run(first, &load{table: "b", account: "bank", perSecond: 1})
		m.expect(first.goodput() > 80, "goodput", first.goodput())
	})
	simulate(t, "give no slots to a table without a limit", func(m *model) {
		m.locked(func() { m.remote = true })
		for range 1000 {
			m.clients.Go(func() {
				for began := time.Now(); time.Since(began) < warmUp+measured; {
					ticket, _ := m.Admit(m.Context(), Work{Table: "distant", Account: "shop", Writes: 1})
					time.Sleep(450 * ms)
					m.Release(&ticket)
				}
			})
		}
		own, other := &load{table: "a", account: "shop", clients: 500}, &load{table: "b", account: "bank", clients: 500}
		m.run(own, other)
		m.expect(own.goodput() > 400 && other.goodput() > 400, "goodput", own.goodput(), other.goodput())
	})
	simulate(t, "are not limited alone", func(m *model) {
		single := &load{table: "b", account: "shop", clients: 500}
		sum, _ := compete(m, load{clients: 10}, single)
		m.expect(sum > 2*single.goodput(), "goodput", sum, single.goodput())
	})
}

func TestAdmitDoesNotAllocate(t *testing.T) {
	c := New(Options{CPUs: 1})
	if n := testing.AllocsPerRun(100, func() {
		ticket, _ := c.Admit(t.Context(), Work{Table: "a", Writes: 1, Grows: true})
		c.Release(&ticket)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
