package admission

import (
	"slices"
	"time"
)

// account is the state of an account. It has the same limits as a table, computed from the totals of accounts
// instead of those of tables. They apply only while the node serves several accounts. Controller.mu guards it.
type account struct {
	// limits has no waiters: requests wait in the queues of their tables.
	limits table
	id     string
	tables int
	// requests counts those in progress, with or without a slot of the account.
	requests int
	// turns lists the tables that may have waiting requests, next first.
	turns [gates][]*table
	// pressure is the highest of its tables, and scanning says that one has long reads. Both are set once per interval.
	pressure Pressure
	scanning bool
}

func (c *Controller) joinLocked(t *table, id string) {
	a := c.accounts[id]
	if a == nil {
		a = &account{id: id, limits: c.newTableLocked()}
		c.accounts[id] = a
	}
	t.account = a
	a.tables++
}

func (c *Controller) leaveLocked(t *table) {
	a := t.account
	if a == nil {
		return
	}
	for g := range gates {
		a.turns[g] = slices.DeleteFunc(a.turns[g], func(other *table) bool { return other == t })
	}
	if a.tables--; a.tables == 0 {
		delete(c.accounts, a.id)
	}
}

// sharesLocked reports whether a table's requests must also pass the gate of its account. A table that is under no
// pressure is spared, because it does not use the nodes that are short.
func (c *Controller) sharesLocked(t *table, g gate) bool {
	switch {
	case len(c.accounts) < 2 || t.account == nil:
		return false
	case g == writeGate:
		return t.writes.perSecond > 0
	case g == requestGate:
		return t.limit > 0
	}
	return true
}

func (c *Controller) openLocked(t *table, g gate) bool {
	return t.open(g, c.now) && (!c.sharesLocked(t, g) || t.account.limits.open(g, c.now))
}

// takeLocked admits a request. It has one lease for the table and its account, whose slots age together.
func (c *Controller) takeLocked(t *table, g gate, cost float64) pass {
	shared := c.sharesLocked(t, g)
	switch a := t.account; {
	case a == nil, g == requestGate && !shared:
	case g == writeGate && t.writes.perSecond == 0:
		a.limits.written.add(cost)
	default:
		a.limits.take(g, cost)
	}
	return pass{verdict: admitted, lease: t.take(g, cost), shared: shared}
}

func (t *table) awaitTurn(g gate) {
	if a := t.account; a != nil && !t.inTurns[g] {
		a.turns[g], t.inTurns[g] = append(a.turns[g], t), true
	}
}

// grantInTurnLocked admits one request of each waiting table in turn, while the account's gate is open.
func (c *Controller) grantInTurnLocked(a *account, g gate) {
	for closed := 0; closed < len(a.turns[g]) && a.limits.open(g, c.now); {
		t := a.turns[g][0]
		a.turns[g], t.inTurns[g] = a.turns[g][1:], false
		if len(t.queues[g].waiters) == 0 {
			continue
		}
		t.awaitTurn(g)
		if closed++; t.open(g, c.now) {
			c.grantOneLocked(t, g)
			closed = 0
		}
	}
}

// note adds the state of one of the account's tables. It accepts a nil account.
func (a *account) note(p Pressure, scanning bool) {
	if a != nil {
		a.pressure = Pressure{Busy: max(a.pressure.Busy, p.Busy), Debt: max(a.pressure.Debt, p.Debt), Shared: a.pressure.Shared || scanning && p.Shared}
		a.scanning = a.scanning || scanning
	}
}

// adjustAccountsLocked sets the limits of the accounts, after their tables have been noted.
func (c *Controller) adjustAccountsLocked(elapsed time.Duration, age bool) {
	n, paced := totals{cpus: c.opts.CPUs, top: 1}, false
	for _, a := range c.accounts {
		n.add(&a.limits, elapsed, a.scanning)
		c.peakAccountWrites = max(c.peakAccountWrites, a.limits.written.perSecond)
		paced = paced || a.limits.writes.perSecond > 0
	}
	if !paced {
		c.peakAccountWrites *= peakDecay
	}
	for _, a := range c.accounts {
		a.limits.adjust(a.pressure, n, c.peakAccountWrites, a.waits(requestGate), age)
		a.pressure, a.scanning = Pressure{}, false
		if len(c.accounts) < 2 {
			// Nothing waits for these buckets, so their debt would grow until a second account arrives.
			a.limits.writes.tokens, a.limits.scanTime.tokens = 0, 0
		}
	}
}

func (a *account) waits(g gate) bool {
	return slices.ContainsFunc(a.turns[g], func(t *table) bool { return len(t.queues[g].waiters) > 0 })
}
