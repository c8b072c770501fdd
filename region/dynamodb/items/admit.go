package items

import (
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
)

// A request is admitted after it was validated, and before it reaches the store. Whatever was
// admitted is recorded afterwards, which settles its cost.

func readOf(t *catalog.Table, key []byte, consistent bool) throttle.Access {
	return throttle.Access{Table: t, Key: key, MinUnits: readUnits(0, consistent)}
}

func writeOf(t *catalog.Table, cmd *command.Command) throttle.Access {
	return throttle.Access{Table: t, Key: cmd.Key, Command: cmd, MinUnits: 1}
}

func pageOf(v view, from []byte, scan, consistent bool) throttle.Access {
	return throttle.Access{Table: v.table, Index: v.index, Key: from, Query: !scan, Scan: scan, MinUnits: readUnits(0, consistent)}
}

// takeCapacity admits all accesses or none. It may wait for another node's lease.
func (a *apiCall) takeCapacity(xs []throttle.Access) bool {
	if throttle.IsExempt(a.ctx, xs) {
		return true
	}
	wait := trace.BeginWait(a.ctx, trace.Throttle)
	if !a.Throttle.Admit(&a.buffer, xs) {
		wait.End(capacityExceeded)
		return false
	}
	wait.End(nil)
	return true
}

// admitted reports whether one access may go ahead. It must not be called concurrently.
func (a *apiCall) admitted(x *throttle.Access) bool {
	one := [1]throttle.Access{*x}
	ok := a.takeCapacity(one[:])
	*x = one[0]
	a.recordViolations(x)
	return ok
}

// admit is admitted for a request of one access. It returns the throttling exception.
func (a *apiCall) admit(x *throttle.Access) error {
	a.plan(x.Table, x.Command)
	a.demand.work.Scan = x.Scan
	if err := a.enter(); err != nil {
		return err
	}
	if a.admitted(x) {
		return nil
	}
	return x.Exception(a.ARNPrefix)
}

// admitTransaction admits all accesses or none.
func (a *apiCall) admitTransaction(xs []throttle.Access) bool {
	for i := range xs {
		if xs[i].Table.CheckTransaction(xs[0].Table) != nil {
			return true // the store refuses it as invalid, which comes first
		}
		xs[i].MinUnits *= transactional
	}
	if !a.takeCapacity(xs) {
		return false
	}
	for i := range xs {
		a.recordViolations(&xs[i])
	}
	return true
}

// rejectTransaction reports a transaction that was not admitted, and returns its cancellation.
func (a *apiCall) rejectTransaction(xs []throttle.Access) error {
	reasons, codes := make([]awsjson.Reason, len(xs)), make([]string, len(xs))
	for i := range xs {
		a.recordViolations(&xs[i])
		reasons[i] = xs[i].CancellationReason()
		codes[i] = reasons[i].Code
	}
	x := awsjson.NewException("TransactionCanceledException",
		"Transaction cancelled, please refer cancellation reasons for specific reasons [%s]", strings.Join(codes, ", "))
	x.Reasons = reasons
	return x
}

// recordViolations reports the limits that an access exceeded. If it is served all the same, the
// limit of what it addresses is reported with its result instead.
func (a *apiCall) recordViolations(x *throttle.Access) {
	if len(a.Observers) == 0 {
		return
	}
	for _, v := range x.Violations {
		if v.Index == x.GlobalIndex() {
			if x.Rejected {
				a.record(x, usage.Access{Rejected: true})
			}
			continue
		}
		u := usage.Access{Table: x.Table, Index: v.Index, Write: true, Exceeded: v.Limit, Rejected: x.Rejected}
		if x.Command.Kind == command.Put && a.Observers.WantsKeys(x.Table) {
			d := index.Of(v.Index)
			entry, _, _ := d.Entry(nil, x.Command.Item, x.Key) // empty if the index does not have the item
			u.Key = splitKey(x.Table, v.Index, index.KeyOf(entry))
		}
		a.add(u)
	}
}
