package items

import (
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/throttle"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// transactional is how many times an item of a transaction is charged: to prepare and to commit.
const transactional = 2

// record reports the outcome u of an access, in the table or index that it addressed.
func (a *apiCall) record(x *throttle.Access, u usage.Access) {
	if len(a.Observers) == 0 {
		return
	}
	u.Table, u.Index, u.Write = x.Table, x.GlobalIndex(), x.Command != nil
	u.ConditionCheck = u.Write && x.Command.Kind == command.Check
	for _, v := range x.Violations {
		if v.Index == u.Index {
			u.Exceeded = v.Limit
		}
	}
	if !x.Scan && a.Observers.WantsKeys(x.Table) {
		u.Key = splitKey(x.Table, x.Index, schema.CommonKey(x.Key))
		if x.Query {
			u.Key.Sort = nil
		}
	}
	a.add(u)
}

func (a *apiCall) add(u usage.Access) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.report.Accesses = append(a.report.Accesses, u)
}

// recordFailure reports an access that consumed nothing.
func (a *apiCall) recordFailure(x *throttle.Access, err error) {
	a.Throttle.Settle(x, 0, nil)
	a.record(x, usage.Access{TransactionConflict: storage.KindOf(err) == storage.TransactionConflict})
}

func (a *apiCall) recordRead(x *throttle.Access, size int, units float64) {
	if a.demand.scan != nil {
		a.demand.scan.Bytes += size
	}
	a.Throttle.Settle(x, units, nil)
	a.record(x, usage.Access{Units: units, ItemBytes: size})
}

func (a *apiCall) recordPage(x *throttle.Access, page *machine.Page, units float64) {
	if a.demand.scan != nil {
		a.demand.scan.Bytes += page.ScannedBytes
	}
	p := usage.Page{Query: x.Query, Scan: x.Scan, Scanned: page.Scanned, Returned: page.Count}
	if x.Index != nil && x.Index.Local {
		p.LocalIndex = x.Index
	}
	a.Throttle.Settle(x, units, nil)
	a.record(x, usage.Access{Units: units, Page: p})
}

// recordWrite reports a write outside a transaction. A failed condition is charged by the size
// of the existing item.
func (a *apiCall) recordWrite(x *throttle.Access, res *command.Result, err error) {
	switch {
	case err != nil:
		a.recordFailure(x, err)
	case res.Err != nil && res.Err.Kind != storage.ConditionalCheckFailed:
		a.recordFailure(x, res.Err)
	default:
		a.recordResult(x, res, 1)
	}
}

// recordResult reports a write that is charged the given number of times in its table, and
// once in each index.
func (a *apiCall) recordResult(x *throttle.Access, res *command.Result, times float64) {
	a.sizes.observe(x.Table, max(res.OldSize, res.NewSize))
	u := usage.Access{Units: times * float64(res.WriteUnits()), ItemBytes: res.NewSize}
	if res.NewSize == 0 {
		u.ItemBytes = res.OldSize
	}
	if res.Err != nil {
		u.ConditionFailed = res.Err.Kind == storage.ConditionalCheckFailed
		u.TransactionConflict = res.Err.Kind == storage.TransactionConflict
	}
	for _, w := range res.Indexes {
		if index := indexByID(x.Table, w.ID); index != nil && index.Local {
			u.Units += float64(w.Units)
		}
	}
	a.Throttle.Settle(x, u.Units, res.Indexes)
	a.record(x, u)
	for _, w := range res.Indexes {
		if index := indexByID(x.Table, w.ID); index != nil && !index.Local {
			a.recordIndexWrite(x, index, w)
		}
	}
	for _, v := range vectorWrites(x.Table, res) {
		a.recordVector(usage.Access{Table: x.Table, Write: true, Vector: v})
	}
}

func (a *apiCall) recordIndexWrite(x *throttle.Access, index *schema.Index, w command.IndexWrite) {
	if len(a.Observers) == 0 {
		return
	}
	u := usage.Access{Table: x.Table, Index: index, Write: true, Units: float64(w.Units)}
	if a.Observers.WantsKeys(x.Table) {
		u.Key = splitKey(x.Table, index, w.Key)
	}
	a.add(u)
}

// recordTransaction reports the writes of a transaction. One that is canceled is charged for
// all its items, and the repeat of an earlier one only reads them.
func (a *apiCall) recordTransaction(xs []throttle.Access, res *command.Result, err error, repeated bool) {
	for i := range xs {
		x := &xs[i]
		switch {
		case err != nil || len(res.Results) != len(xs):
			a.recordFailure(x, err)
		case repeated:
			size := res.Results[i].NewSize
			read := throttle.Access{Table: x.Table, Key: x.Key, MinUnits: transactional * readUnits(size, true)}
			a.Throttle.Settle(x, 0, nil)
			a.Throttle.Consume(&a.buffer, read)
			a.recordRead(&read, size, read.MinUnits)
		default:
			a.recordResult(x, &res.Results[i], transactional)
		}
	}
}

// indexByID returns nil if the table's record and its partition disagree about the index, as
// they do briefly when it is created or deleted.
func indexByID(t *catalog.Table, id uint16) *schema.Index {
	for i := range t.Indexes {
		if t.Indexes[i].ID == id {
			return &t.Indexes[i]
		}
	}
	return nil
}

// splitKey divides the key values of a table, or of its index x, into partition and sort key.
// The result is empty if values does not begin with a whole partition key.
func splitKey(t *catalog.Table, x *schema.Index, values []byte) usage.Key {
	partition := []schema.KeyAttribute{t.Partition}
	if x != nil {
		partition = x.Partition
	}
	rest := values
	for _, attribute := range partition {
		var err error
		if _, rest, err = item.DecodeKey(rest, attribute.Kind); err != nil {
			return usage.Key{}
		}
	}
	key := usage.Key{Partition: values[:len(values)-len(rest)]}
	if len(rest) > 0 {
		key.Sort = rest
	}
	return key
}
