// Package throttle applies DynamoDB's throughput limits, provisioned and on-demand, to clients' reads and writes.
// It also applies the throughput quotas of member accounts.
//
// It decides which token buckets an access takes from, and which error the client gets when one is
// empty. The buckets are those of package quota, so the limits hold for the whole region. Only
// the API calls it: replication, TTL, backfill, restores and lock resolution are never throttled.
package throttle

import (
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/quota"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Access is the read or write of one item, or the read of one page.
type Access struct {
	Table *catalog.Table
	// Index is the index that is read, or nil.
	Index *schema.Index
	// Key is the item's encoded key, or where the page begins.
	Key []byte
	// Command is nil for a read.
	Command *command.Command
	// Query and Scan are set for a page.
	Query, Scan bool
	// MinUnits is what the access costs if the items are small.
	MinUnits float64
	// OnlyAccount is set for a vector search, to which the table's capacity does not apply.
	OnlyAccount bool

	// Violations lists the tables and indexes that had no capacity left, each once. Rejected says
	// that they are enforced. Admit sets both.
	Violations []Violation
	Rejected   bool

	mode    catalog.ThrottlingMode
	charges []quota.Charge
	// account is the charge to the account, if that is limited.
	account *quota.Charge
	limited bool
	// first, end and accountAt locate charges in the Buffer while that still grows.
	first, end, accountAt int
}

// Violation is a limit that an access exceeded.
type Violation struct {
	// Index is a global secondary index, or nil for the table.
	Index *schema.Index
	Limit usage.Limit
}

// GlobalIndex returns the global secondary index that a reads, or nil.
func (a *Access) GlobalIndex() *schema.Index {
	if a.Index != nil && !a.Index.Local {
		return a.Index
	}
	return nil
}

// Buffer is the memory for the admissions of one request. The zero value is ready to use.
type Buffer struct {
	charges []quota.Charge
	entry   []byte
}

// Reset prepares b for another request. The accesses of the last one must be settled.
func (b *Buffer) Reset() { b.charges = b.charges[:0] }

// Limiter admits accesses. It is safe for concurrent use. A nil Limiter admits everything.
type Limiter struct {
	buckets *quota.Limiter
	now     func() time.Time
	// partitions and member may be nil.
	partitions Partitions
	member     func(id string) *identity.Account
}

// New returns a Limiter. now is the region's time, which tables' creation times are compared with.
func New(buckets *quota.Limiter, now func() time.Time) *Limiter {
	return &Limiter{buckets: buckets, now: now}
}

// Admit admits all accesses or none, and takes their estimated cost. Each must then be settled.
func (l *Limiter) Admit(b *Buffer, accesses []Access) bool {
	if l == nil {
		return true
	}
	on := false
	for i := range accesses {
		a := &accesses[i]
		if a.mode = a.Table.ThrottlingMode(); a.OnlyAccount {
			a.mode = catalog.ThrottlingOff
		}
		on = on || a.mode != catalog.ThrottlingOff || a.Table.Member() != ""
	}
	if !on {
		return true
	}
	enforced := l.plan(b, accesses, catalog.ThrottlingEnforce)
	if rejectStopped(accesses) {
		return false
	}
	if len(enforced) > 0 && !l.buckets.Admit(enforced) {
		noteViolations(accesses, catalog.ThrottlingEnforce)
		l.reportRejections(b, accesses)
		return false
	}
	observed := l.plan(b, accesses, catalog.ThrottlingObserve)
	if len(observed) > 0 && !l.buckets.Observe(observed) {
		noteViolations(accesses, catalog.ThrottlingObserve)
	}
	return true
}

// Consume takes MinUnits for an access that has happened without admission.
func (l *Limiter) Consume(b *Buffer, a Access) {
	if l == nil {
		return
	}
	if a.mode = a.Table.ThrottlingMode(); a.mode != catalog.ThrottlingOff {
		l.buckets.Observe(l.plan(b, []Access{a}, a.mode))
	}
	// plan includes the account only with the enforced charges.
	if c, limited := l.AccountCharge(a.Table, a.Command != nil); limited && a.mode != catalog.ThrottlingEnforce {
		c.Units = a.MinUnits
		l.buckets.Observe([]quota.Charge{c})
	}
}

// Settle replaces the estimate of an access with what it consumed: units of the table or index
// that it addressed, and for a write its index writes.
func (l *Limiter) Settle(a *Access, units float64, indexWrites []command.IndexWrite) {
	for i := range a.charges {
		c := &a.charges[i]
		consumed := units
		if c.Key.Write && c.Key.Index != 0 {
			consumed = indexUnits(indexWrites, c.Key.Index)
		}
		l.buckets.Settle(c, consumed)
	}
	if a.account != nil {
		l.buckets.Settle(a.account, units+globalIndexUnits(a.Table, indexWrites))
	}
}

func indexUnits(writes []command.IndexWrite, id uint16) (units float64) {
	for _, w := range writes {
		if w.ID == id {
			units += float64(w.Units)
		}
	}
	return units
}

// plan returns the charges of the accesses in one mode, and gives each access its part of them. The
// enforced charges include those of all accesses to their accounts.
func (l *Limiter) plan(b *Buffer, accesses []Access, mode catalog.ThrottlingMode) []quota.Charge {
	start := len(b.charges)
	for i := range accesses {
		if a := &accesses[i]; a.mode == mode {
			a.first = len(b.charges)
			l.addAccess(b, a)
			a.end = len(b.charges)
		}
		if mode == catalog.ThrottlingEnforce {
			l.addAccount(b, &accesses[i])
		}
	}
	for i := range accesses {
		a := &accesses[i]
		if a.mode == mode {
			a.charges = b.charges[a.first:a.end]
		}
		if mode == catalog.ThrottlingEnforce && a.limited {
			a.account = &b.charges[a.accountAt]
		}
	}
	return b.charges[start:]
}

// noteViolations lists the empty buckets of the accesses in one mode.
func noteViolations(accesses []Access, mode catalog.ThrottlingMode) {
	for i := range accesses {
		a := &accesses[i]
		if mode == catalog.ThrottlingEnforce && a.account != nil && a.account.Exceeded {
			a.rejectForAccount()
		}
		if a.mode != mode {
			continue
		}
		for _, c := range a.charges {
			if c.Exceeded {
				a.addViolation(c.Key)
			}
		}
		a.Rejected = mode == catalog.ThrottlingEnforce && len(a.Violations) > 0
	}
}

func (a *Access) addViolation(key quota.Key) {
	v := Violation{Index: indexOf(a.Table, key), Limit: usage.Provisioned}
	switch {
	case key.Partition != 0:
		v.Limit = usage.KeyRange
	case onDemand(a.Table):
		v.Limit = usage.MaxOnDemand
	}
	if !slices.ContainsFunc(a.Violations, func(known Violation) bool { return known.Index == v.Index }) {
		a.Violations = append(a.Violations, v)
	}
}
