package throttle

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// UseAccounts makes the Limiter enforce the throughput quotas of member accounts, whatever the mode of their tables.
// member returns nil for an unknown ID. Call it before the Limiter is used.
func (l *Limiter) UseAccounts(member func(id string) *identity.Account) { l.member = member }

// AccountCharge returns a charge of no units to the account that has a table, if that has a quota.
// The caller must refuse the request if the quota is 0, which the buckets take for no limit.
func (l *Limiter) AccountCharge(t *catalog.Table, write bool) (c quota.Charge, limited bool) {
	id := t.Member()
	if id == "" || l.member == nil {
		return c, false
	}
	account, q := l.member(id), identity.ReadUnits
	if account == nil {
		return c, false
	}
	if write {
		q = identity.WriteUnits
	}
	rate, limited := account.Quotas[q]
	// No table's ID looks like an account's.
	return quota.Charge{Key: quota.Key{Table: id, Write: write}, Limit: quota.Limit{Rate: float64(rate), Burst: time.Second}}, limited
}

// addAccount appends the charge of an access to its account, if that has a quota.
func (l *Limiter) addAccount(b *Buffer, a *Access) {
	var c quota.Charge
	if c, a.limited = l.AccountCharge(a.Table, a.Command != nil); a.limited {
		c.Units, a.accountAt = estimate(a), len(b.charges)
		b.charges = append(b.charges, c)
	}
}

// rejectStopped rejects the accesses whose account has a quota of 0, and reports whether there are any.
func rejectStopped(accesses []Access) (found bool) {
	for i := range accesses {
		if a := &accesses[i]; a.account != nil && a.account.Limit.Rate == 0 {
			a.rejectForAccount()
			found = true
		}
	}
	return found
}

func (a *Access) rejectForAccount() {
	a.Violations, a.Rejected = append(a.Violations, Violation{Index: a.GlobalIndex(), Limit: usage.Account}), true
}

func (a *Access) exceedsAccount() bool {
	return len(a.Violations) > 0 && a.Violations[0].Limit == usage.Account
}

// globalIndexUnits is what a write has consumed besides the units of its table, which include local indexes.
func globalIndexUnits(t *catalog.Table, writes []command.IndexWrite) (units float64) {
	for i := range t.Indexes {
		if x := &t.Indexes[i]; !x.Local {
			units += indexUnits(writes, x.ID)
		}
	}
	return units
}
