package machine

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/crdt"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// DynamoDB's texts.
const (
	textCondition = "The conditional request failed"
	textDuplicate = "Transaction request cannot include multiple operations on one item"
	textCanceled  = "Transaction cancelled, please refer cancellation reasons for specific reasons "
	textTransact  = "The aggregate size of the items in the transaction has exceeded the maximum allowed size"
)

// CheckTransactSize refuses a transaction whose items are too large together.
func CheckTransactSize(size int) error {
	if size > command.MaxTransactSize {
		return storage.Validationf(textTransact)
	}
	return nil
}

// maxTime bounds times from elsewhere, so that adding to one never overflows. It
// is in the year 6429.
const maxTime = hlc.Timestamp(1) << 63

// effect is what a command will do to its key.
type effect struct {
	action action
	item   item.Encoded // for write
	size   int
	saw    []byte // for adopt, as layout.Record has it
	// same says that the item stays what it is, or stays away: only its version is
	// new.
	same bool
	// oversizedKey is as layout.Record has it. It is decided when the effect is performed.
	oversizedKey bool
	// millis is the commit time of a two-phase transaction, and otherwise 0.
	millis int64
	// locked says that the effect was kept in a lock.
	locked bool
	// changes lists the attributes that an update writes. It is nil if the whole item is replaced.
	changes []crdt.Change
	// metadata is as layout.Record has it. That of a local write is decided when the effect is performed.
	metadata []byte
	// The rest is for a merge of attributes. logged replaces the version in the change log, and
	// unchanged says that both item and version stay the same.
	losses    []crdt.Loss
	logged    []hlc.Version
	unchanged bool
}

type action uint8

const (
	nothing action = iota
	write          // replace the item
	remove         // delete the item
	adopt          // take over the version of a Merge, with item, or as a tombstone
	forget         // remove the tombstone
	expire         // delete the item, because its time has come
	note           // note when the item expires
)

// evaluate decides what c does to a key whose state is old, and fills res as
// far as it does not depend on doing it. It changes nothing. An error is fatal.
// Of a state that is foreseen there is no item, and c's condition is known to hold.
func (a *applier) evaluate(c *command.Command, old *layout.Record, foreseen bool, res *command.Result) (effect, error) {
	res.Existed, res.OldSize, res.NewSize = old.Exists, old.Size, old.Size
	res.Version = old.Version
	a.meterItem(old.Item, old.Size, res)
	switch c.Kind {
	case command.Merge:
		return a.evaluateMerge(c, old, res), nil
	case command.Forget:
		return a.evaluateForget(c, old, res), nil
	case command.Tend:
		return a.evaluateTend(c, old), nil
	}
	if c.Condition != nil && !foreseen {
		// Where there is no item, that is of an empty one.
		holds, err := c.Condition.MatchCounting(old.Item, &a.spent.work, a.maxConditionWork())
		if storage.KindOf(err) == storage.Corrupt {
			return effect{}, undecodable(old, err, res)
		}
		if err != nil {
			res.Err = asError(err)
			return effect{}, nil
		}
		if !holds {
			res.Err = &storage.Error{Kind: storage.ConditionalCheckFailed, Message: textCondition}
			if c.ReturnOnFailure && old.Exists {
				res.Err.Item = bytes.Clone(old.Item)
			}
			return effect{}, nil
		}
	}
	switch c.Kind {
	case command.Put:
		return a.enforceCollectionLimit(c.Key, old, a.evaluatePut(c, old, res), res)
	case command.Update:
		e, err := a.evaluateUpdate(c, old, res)
		if err != nil {
			return e, err
		}
		return a.enforceCollectionLimit(c.Key, old, e, res)
	case command.Delete:
		if c.Return == command.ReturnAllOld && old.Exists {
			res.Item = bytes.Clone(old.Item)
		}
		if !old.Exists && !a.restates() {
			return effect{}, nil
		}
		return effect{action: remove, same: !old.Exists}, nil
	case command.Check:
		return effect{}, nil
	}
	return effect{}, storage.Errorf(storage.Internal, "unknown command kind %d", c.Kind)
}

// restates reports whether a write that changes nothing gets a new version all the
// same, so that it is shipped: another region may hold a state that was made
// before, and has not come here yet or never will.
func (a *applier) restates() bool {
	return a.regions > 0 && a.level >= command.V2 && !a.faults.KeepVersions
}

func (a *applier) evaluatePut(c *command.Command, old *layout.Record, res *command.Result) effect {
	size, err := c.Item.Size()
	if err != nil {
		res.Err = storage.Validationf("the item cannot be read")
		return effect{}
	}
	if size > item.MaxSize || len(c.Item) > a.maxItemBytes() {
		res.Err = item.TooLarge()
		return effect{}
	}
	if err := a.checkIndexKeys(c.Item, size, nil); err != nil {
		res.Err = asError(err)
		return effect{}
	}
	if err := a.checkVectors(c.Item, nil); err != nil {
		res.Err = asError(err)
		return effect{}
	}
	switch {
	case c.Return == command.ReturnAllOld && old.Exists:
		res.Item = bytes.Clone(old.Item)
	case c.Return == command.ReturnAllNew:
		res.Item = bytes.Clone(c.Item)
	}
	return a.replace(c.Item, size, old)
}

func (a *applier) evaluateUpdate(c *command.Command, old *layout.Record, res *command.Result) (effect, error) {
	var before, updated item.Item
	var err error
	if old.Exists {
		if before, err = old.Item.Decode(); err != nil {
			return effect{}, undecodable(old, err, res)
		}
		a.spent.work.AddItem(before)
		updated = before
	} else {
		if c.Update != nil && !c.Update.Creates() {
			return effect{}, nil
		}
		// A new item has its key already when the update looks at it.
		if updated, err = c.Item.Decode(); err != nil {
			res.Err = storage.Validationf("the key cannot be read")
			return effect{}, nil
		}
	}
	if c.Update != nil {
		if updated, err = c.Update.ApplyCounting(updated, &a.spent.work); err != nil {
			res.Err = asError(err)
			return effect{}, nil
		}
	}
	size := updated.Size()
	var encoded item.Encoded
	// A merge can exceed the limit. Updates may then shrink the item step by step.
	fits := size <= item.MaxSize || size < old.Size && a.level >= command.V10
	if fits {
		encoded = item.Encode(updated)
		a.spent.work.AddItem(updated)
	}
	if !fits || len(encoded) > a.maxItemBytes() {
		res.Err = item.UpdateTooLarge()
		return effect{}, nil
	}
	if err := a.checkIndexable(encoded, size, old.Item); err != nil {
		res.Err = asError(err)
		return effect{}, nil
	}
	if err := a.checkVectors(encoded, old.Item); err != nil {
		res.Err = asError(err)
		return effect{}, nil
	}
	switch c.Return {
	case command.ReturnAllOld:
		if old.Exists {
			res.Item = bytes.Clone(old.Item)
		}
	case command.ReturnAllNew:
		res.Item = encoded
	case command.ReturnUpdatedOld:
		res.Item = touched(c, before)
	case command.ReturnUpdatedNew:
		res.Item = touched(c, updated)
	}
	e := a.replace(encoded, size, old)
	e.changes = a.describeUpdate(c, before, updated)
	return a.admitUpdate(old, e, res)
}

// touched is the part of an item that an update names, nil if none of it is
// there.
func touched(c *command.Command, it item.Item) item.Encoded {
	if c.Update == nil {
		return nil
	}
	part := c.Update.Updated(it)
	if part.Len() == 0 {
		return nil
	}
	return item.Encode(part)
}

// replace writes an item, unless it is the very one that is stored and nobody has
// to hear of it.
func (a *applier) replace(it item.Encoded, size int, old *layout.Record) effect {
	same := old.Holds(it)
	if same && !a.restates() {
		return effect{}
	}
	return effect{action: write, item: it, size: size, same: same}
}

// evaluateMerge takes over a state from another region if it is newer. It was
// accepted where it was made: neither conditions nor the item limit apply.
func (a *applier) evaluateMerge(c *command.Command, old *layout.Record, res *command.Result) effect {
	if c.Version.Region == "" || c.Version.Time == 0 || c.Version.Time >= maxTime {
		res.Err = storage.Validationf("version %s is no version of an item", c.Version)
		return effect{}
	}
	if _, err := crdt.VectorCovers(c.Saw, c.Version); err != nil {
		res.Err = storage.Validationf("what the state saw cannot be read")
		return effect{}
	}
	e := effect{action: adopt, item: c.Item, saw: c.Saw}
	if c.Item != nil {
		var err error
		if e.size, err = c.Item.Size(); err != nil || len(c.Item) > a.maxItemBytes() {
			res.Err = storage.Validationf("the item cannot be read")
			return effect{}
		}
	}
	if c.Metadata != nil || old.Metadata != nil {
		return a.evaluateJoin(c, old, res)
	}
	if !c.Version.Newer(old.Version) && !a.faults.MergeBlindly {
		res.Err = a.awaitReset(c, old)
		return effect{}
	}
	if res.Err = a.refuseStale(c); res.Err != nil {
		return effect{}
	}
	res.Version = c.Version
	if a.faults.LoseMerges && c.Item != nil && a.index%8 == 0 {
		res.Applied = true
		return effect{}
	}
	e.same = old.Holds(c.Item)
	return e
}

// performEffect does what evaluate decided, and completes res.
func (a *applier) performEffect(key []byte, old *layout.Record, e effect, res *command.Result) error {
	switch e.action {
	case nothing:
		return nil
	case note:
		return a.backfillItem(key, old)
	case forget:
		res.Applied = true
		a.count(old, false, false, 0)
		a.remove(key, old, old.Version)
		return nil
	case expire:
		res.Version = hlc.Version{Time: old.Version.Time.Next(), Region: a.p.region}
	case write, remove:
		res.Version = a.stamp(old)
	}
	if a.faults.StampByTime && e.action != adopt {
		res.Version = hlc.Version{Time: a.time, Region: a.p.region}
	}
	res.Applied = !e.unchanged
	res.NewSize = e.size
	a.meterItem(e.item, e.size, res)
	v := res.Version
	if e.action != adopt {
		var err error
		if e.metadata, err = a.writeMetadata(old, v, &e); err != nil {
			return err
		}
	}
	// A remote deletion is remembered even while no region is registered here:
	// an older state of the item may be on its way from a third one.
	traceless := e.action != adopt && e.item == nil && a.regions == 0
	a.count(old, e.item != nil, e.item == nil && !traceless, e.size)
	e.oversizedKey = a.oversizedKey(key, e.item, e.size)
	if traceless {
		a.remove(key, old, v)
		a.log(key, v, true, false)
	} else {
		a.write(key, old, v, e)
	}
	a.journalChange(key, old, v, &e)
	a.recordEvent(key, old, v, &e)
	if err := a.chargeVectors(old, &e, res); err != nil {
		return err
	}
	var charged *command.Result
	if a.chargesIndexes(&e) {
		charged = res
	}
	return a.updateIndexes(key, old, &layout.Record{Item: e.item, Size: e.size, OversizedKey: e.oversizedKey}, charged)
}

// stamp is the version of the next state of an item.
func (a *applier) stamp(old *layout.Record) hlc.Version {
	next := old.Version.Time.Next()
	if a.level >= command.V3 {
		next = next.Next() // Tend may have taken the first in another region
	}
	t := max(a.time, next, a.meta.GCFloor.Next(), a.meta.Unconfirmed.After.Next())
	return hlc.Version{Time: t, Region: a.p.region}
}

// transact does all of c's operations or none. They are on distinct keys, so
// each is evaluated on the state before, in any order.
func (a *applier) transact(c *command.Command, res *command.Result) error {
	if a.fenced {
		res.Err = a.refuseWrite()
		return nil
	}
	if res.Err = a.refuseReadOnly(c); res.Err != nil {
		return nil
	}
	if res.Err = a.throttleForIndex(c); res.Err != nil {
		return nil
	}
	res.Results = make([]command.Result, len(c.Ops))
	olds := make([]layout.Record, len(c.Ops))
	effects := make([]effect, len(c.Ops))
	canceled, size, began := false, 0, a.spent
	for i := 0; i < len(c.Ops) && size <= command.MaxTransactSize; i++ {
		if refusal := a.checkTransactCost(began); refusal != nil {
			*res = command.Result{Err: refusal}
			return nil
		}
		var err error
		if olds[i], err = a.stored(c.Ops[i].Key); err != nil {
			return err
		}
		if effects[i], err = a.evaluate(&c.Ops[i], &olds[i], false, &res.Results[i]); err != nil {
			return err
		}
		if a.locks.items[string(c.Ops[i].Key)] != nil {
			res.Results[i] = command.Result{Err: Conflict()}
		}
		canceled = canceled || res.Results[i].Err != nil
		size += a.transactSize(&effects[i])
	}
	if size > command.MaxTransactSize {
		*res = command.Result{Err: storage.Validationf(textTransact)}
		return nil
	}
	if canceled {
		res.Err = cancelAt(res.Results, a.level)
		return nil
	}
	for i := range c.Ops {
		if err := a.perform(c.Ops[i].Key, &olds[i], effects[i], &res.Results[i]); err != nil {
			return err
		}
	}
	if a.level >= command.V3 {
		boundImages(res.Results, a.level)
	}
	return nil
}

// imageSize is what an image counts towards the limit of a transaction's result.
func imageSize(it item.Encoded, level command.ClusterVersion) int {
	if level >= command.V7 && it != nil {
		if size, err := it.Size(); err == nil {
			return size
		}
	}
	return len(it)
}

// boundImages leaves out the images that would make the answer bigger than a transaction
// may be: old items may be, as only new ones were counted.
func boundImages(results []command.Result, level command.ClusterVersion) {
	images := 0
	for i := range results {
		if images += imageSize(results[i].Item, level); images > command.MaxTransactSize {
			results[i].Item = nil
		}
	}
}

func (a *applier) checkOps(ops []command.Command) *storage.Error {
	if len(ops) == 0 || len(ops) > command.MaxTransactOps {
		return storage.Validationf("a transaction of %d operations", len(ops))
	}
	seen := make(map[string]struct{}, len(ops))
	for i := range ops {
		if err := a.checkKey(ops[i].Key); err != nil {
			return err
		}
		seen[string(ops[i].Key)] = struct{}{}
	}
	if len(seen) != len(ops) {
		return storage.Validationf(textDuplicate)
	}
	return nil
}

// Cancel is the error of a transaction some of whose operations cannot be
// done. The results of the others keep only OldSize and WriteSize, by which they are charged. Of the
// images, those are left out that would make the answer bigger than a
// transaction may be.
func Cancel(results []command.Result) *storage.Error { return cancelAt(results, command.NewestVersion) }

func cancelAt(results []command.Result, level command.ClusterVersion) *storage.Error {
	reasons := make([]string, len(results))
	images := 0
	for i := range results {
		err := results[i].Err
		reasons[i] = CancellationCode(err)
		if err == nil {
			results[i] = command.Result{OldSize: results[i].OldSize, WriteSize: results[i].WriteSize}
			if level < command.V8 {
				results[i].OldSize = 0
			}
			continue
		}
		if images += imageSize(err.Item, level); images > command.MaxTransactSize {
			err.Item = nil
		}
	}
	return &storage.Error{
		Kind:    storage.TransactionCanceled,
		Message: fmt.Sprintf("%s[%s]", textCanceled, strings.Join(reasons, ", ")),
	}
}

// CancellationCode is DynamoDB's code of why an operation canceled its transaction.
func CancellationCode(err *storage.Error) string {
	switch {
	case err == nil:
		return "None"
	case err.Kind == storage.ConditionalCheckFailed:
		return "ConditionalCheckFailed"
	case err.Kind == storage.TransactionConflict:
		return "TransactionConflict"
	case err.Kind == storage.Full:
		return "ItemCollectionSizeLimitExceeded"
	default:
		return "ValidationError"
	}
}
