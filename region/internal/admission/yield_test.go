package admission

import (
	"testing"
	"time"
)

func TestYield(t *testing.T) {
	// Each request also waits for a network, so a lower limit costs throughput.
	heavy := func(perSecond int) *load {
		return &load{table: "a", perSecond: perSecond, wait: 20 * ms, timeout: 500 * ms}
	}
	light := func() *load { return &load{table: "b", perSecond: 20} }
	// On a noisy machine, yielding never makes the CPU idle.
	noisy := func(name string, test func(*model)) {
		simulate(t, name, func(m *model) {
			m.locked(func() { m.noisy = true })
			test(m)
		})
	}
	simulate(t, "frees the CPU for a light table", func(m *model) {
		a, b := heavy(3000), light()
		m.run(a, b)
		m.expect(a.goodput() > 700 && b.percentile(50) <= 5*ms && b.queued == 0, "goodput, latency", a.goodput(), b.percentile(50), b.queued)
	})
	noisy("keeps a third of the throughput", func(m *model) {
		a := heavy(3000)
		m.run(a, light())
		m.expect(a.goodput() > 280 && a.goodput() < 450, "goodput", a.goodput())
	})
	for name, loads := range map[string][]*load{
		"not without another table":   {heavy(3000)},
		"not under a slight overload": {heavy(1500), light()},
		"not to a busy table":         {heavy(3000), {table: "b", perSecond: 300}},
		"not to an overloaded table":  {heavy(3000), {table: "b", perSecond: 3000}},
	} {
		noisy(name, func(m *model) {
			m.run(loads...)
			total := 0
			for _, l := range loads {
				total += l.goodput()
			}
			m.expect(total > 950, "goodput", total)
		})
	}
	for name, after := range map[string]*load{"ends below the capacity": heavy(800), "ends for a closed loop": {table: "a", clients: 300}} {
		noisy(name, func(m *model) {
			m.run(heavy(3000), light())
			m.run(after, light())
			m.expect(after.lateRejected == 0 && after.goodput() > 780, "rejected, goodput", after.lateRejected, after.goodput())
		})
	}
	simulate(t, "ends on an idle CPU", func(m *model) {
		burst, after := heavy(3000), heavy(800)
		burst.wait, after.wait = 150*ms, 150*ms
		m.run(burst, light())
		m.run(after, light())
		m.expect(after.lateRejected == 0, "rejected", after.lateRejected)
	})
	noisy("keeps the share of the other table", func(m *model) {
		slow := &load{table: "b", perSecond: 200, wait: 400 * ms}
		m.run(heavy(3000), light())
		m.run(heavy(3000), slow)
		m.expect(slow.lateRejected == 0, "rejected", slow.lateRejected)
	})
	noisy("measures the capacity again", func(m *model) {
		slow := heavy(600)
		slow.wait = 300 * ms
		m.run(slow, light())
		stuck, later := heavy(600), heavy(600)
		m.run(stuck, light())
		for began := time.Now(); time.Since(began) < yieldFor*interval; {
			m.run(heavy(600), light())
		}
		m.run(later, light())
		m.expect(stuck.lateRejected > 0 && later.rejected == 0, "rejected", stuck.lateRejected, later.rejected)
	})
}
