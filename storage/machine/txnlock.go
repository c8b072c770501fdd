package machine

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/crdt"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// LockTimeout is the age in milliseconds after which anyone may abort an undecided transaction.
	LockTimeout = 5 * 1000
	// LockWindow bounds both the age of a transaction that takes a lock and how far its clock may be
	// ahead. Outcomes are retained for longer, so a finished transaction cannot lock again.
	LockWindow = 60 * 1000
)

// lockFormat is the first byte of locks and commit records. It is followed by:
//
//	lock           transaction ID, action u8, table and key of the primary lock,
//	               the changed attributes if the action has lockChanges,
//	               other items, token and digest if the action has lockOthers, item
//	commit record  the other participants, as command.AppendItemRefs encodes them
//
// A commit record with the zero ID marks the partition as closed to commits.
const lockFormat = 1

// timedLockFormat has the lock time or commit time as a uvarint before the other fields. It is used
// from command.VersionCommitTimes on.
const timedLockFormat = 2

// lockChanges is a flag beside a lock's action. It is used from command.VersionAttributeMerge on.
const lockChanges = 1 << 7

// lockOthers is another such flag. It is used from command.VersionStrongExtensions on.
const lockOthers = 1 << 6

func appendLockHeader(dst []byte, millis int64) []byte {
	if millis == 0 {
		return append(dst, lockFormat)
	}
	return binary.AppendUvarint(append(dst, timedLockFormat), uint64(millis))
}

func readLockHeader(r *codec.Reader) (millis int64) {
	if format := r.Byte(); format == timedLockFormat {
		return int64(r.Uvarint())
	} else if format != lockFormat {
		r.Fail("unknown format")
	}
	return 0
}

// commitRecord is a committed transaction whose other participants may still be locked.
type commitRecord struct {
	others []command.ItemRef
	millis int64
}

// verdict is a transaction's decision with its commit time, which is 0 if it has none.
type verdict struct {
	decision command.Decision
	millis   int64
}

var aborted = verdict{decision: command.Aborted}

func (v verdict) answer(res *command.Result) { res.Seq, res.Millis = uint64(v.decision), v.millis }

// Conflict returns the error for a request that hits a locked item.
func Conflict() *storage.Error {
	return storage.Errorf(storage.TransactionConflict, "Transaction is ongoing for the item")
}

// intent is a transaction's pending write to an item that it has locked.
type intent struct {
	id      command.TxnID
	primary command.ItemRef
	action  action // nothing, write or remove
	item    item.Encoded
	changes []crdt.Change
	// millis is the commit clock when the lock was taken.
	millis int64
	// others is the encoded command.Txn.Others, or nil. Only with it does a lock have the client's token, and a
	// primary the digest. A forced recovery needs them for a transaction whose Commit is lost.
	others, token, digest []byte
}

// locks is the applier's in-memory state of two-phase commits. Few are in progress at a time.
type locks struct {
	// items holds the locks by item key. commitRecords holds the other participants of unfinished
	// transactions that committed here, by primary item key and transaction ID.
	items         map[string]*intent
	commitRecords map[string]commitRecord
	// closed is set once the partition refuses to commit transactions.
	closed bool
	// dirty is set if locks or commit records changed since the last engine commit.
	dirty bool
}

func (i *intent) append(dst []byte) []byte {
	dst = append(append(appendLockHeader(dst, i.millis), i.id[:]...), byte(i.action))
	at := len(dst) - 1
	dst = codec.AppendBytes(codec.AppendBytes(dst, i.primary.Table), i.primary.Key)
	if i.changes != nil {
		dst[at] |= lockChanges
		dst = crdt.AppendChanges(dst, i.changes)
	}
	if i.others != nil {
		dst[at] |= lockOthers
		dst = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, i.others), i.token), i.digest)
	}
	return append(dst, i.item...)
}

// forRecovery returns what the item keeps of a committed lock, or nil: the token, a byte that is 1 if the
// token is stored at this item, and the other items.
func (i *intent) forRecovery() []byte {
	if i.others == nil {
		return nil
	}
	return append(append(codec.AppendBytes(nil, i.token), byte(min(len(i.digest), 1))), i.others...)
}

func decodeIntent(b []byte) (*intent, error) {
	r := codec.Reader{Rest: b}
	i := &intent{millis: readLockHeader(&r)}
	copy(i.id[:], r.Take(uint64(len(i.id))))
	i.action = action(r.Byte())
	i.primary = command.ItemRef{Table: string(r.Bytes()), Key: r.BytesOrNil()}
	if i.action&lockChanges != 0 {
		i.action, i.changes = i.action&^lockChanges, crdt.ReadChanges(&r)
	}
	if i.action&lockOthers != 0 {
		i.action, i.others, i.token, i.digest = i.action&^lockOthers, r.BytesOrNil(), r.BytesOrNil(), r.BytesOrNil()
	}
	if i.item = r.Rest; r.Failed() || i.action > remove || (i.action == write) != (len(i.item) > 0) {
		return nil, storage.Errorf(storage.Corrupt, "malformed lock record of %d bytes", len(b))
	}
	return i, nil
}

func decodeCommitRecord(b []byte) (c commitRecord, err error) {
	r := codec.Reader{Rest: b}
	if c.millis = readLockHeader(&r); r.Failed() {
		return c, r.Err("commit record")
	}
	c.others, err = command.DecodeItemRefs(slices.Clone(r.Rest))
	return c, err
}

// loadLocks reads a partition's locks and commit records.
func loadLocks(view *engine.View, ks layout.Keyspace, m *layout.Meta) (locks, error) {
	l := locks{items: map[string]*intent{}, commitRecords: map[string]commitRecord{}}
	err := layout.VisitSection(view, ks, layout.Locks, m, func(key, value []byte) (err error) {
		l.items[string(key[1:])], err = decodeIntent(slices.Clone(value))
		return err
	})
	if err != nil {
		return l, err
	}
	err = layout.VisitSection(view, ks, layout.CommitRecords, m, func(key, value []byte) (err error) {
		if isCloseMarker(key) {
			l.closed = true
			return nil
		}
		l.commitRecords[string(key[1:])], err = decodeCommitRecord(value)
		return err
	})
	return l, err
}

// holds reports whether a transaction has locked an item.
func (l *locks) holds(key []byte, id command.TxnID) bool {
	i := l.items[string(key)]
	return i != nil && i.id == id
}

// admitLock reports whether c may lock its item. If not, res holds the answer: an error, or
// Committed if the idempotency token was already used for the same request.
func (a *applier) admitLock(c *command.Command, res *command.Result) (bool, error) {
	if a.recovering { // even a known token may be that of a partial transaction
		res.Err = errRecovering()
		return false, nil
	}
	id := c.Txn.ID
	if age := a.millis - id.Millis(); age > LockWindow || age < -LockWindow {
		res.Err = storage.Errorf(storage.Unavailable, "the transaction began %d ms ago", age)
		return false, nil
	}
	if d, err := a.txnOutcome(c.Key, id); err != nil || d.decision != command.Undecided {
		res.Err = storage.Errorf(storage.StaleRequest, "the transaction is over")
		return false, err
	}
	if secondary := len(c.Txn.Others) > 0 && len(c.Txn.Digest) == 0; secondary || len(c.Txn.Token) == 0 {
		return true, nil
	}
	known, err := a.isDuplicate(c.Txn, c.Key, res)
	if err != nil || res.Err != nil {
		return false, err
	}
	if !known {
		canceled, err := a.refuseCanceled(c.Txn, c.Key, res)
		return !canceled, err
	}
	old, err := a.stored(c.Key)
	*res = command.Result{Existed: old.Exists, OldSize: old.Size, NewSize: old.Size, Version: old.Version, Seq: uint64(command.Committed)}
	return false, err
}

// lock locks an item and stores the effect to perform on commit.
func (a *applier) lock(c *command.Command, old *layout.Record, e effect, res *command.Result) error {
	i := &intent{id: c.Txn.ID, primary: command.ItemRef{Table: c.Txn.Primary.Table, Key: slices.Clone(c.Txn.Primary.Key)},
		action: e.action, item: slices.Clone(e.item), changes: e.changes, millis: a.txnClock()}
	for n := range i.changes { // the names may share memory with the log entry
		i.changes[n].Name = strings.Clone(i.changes[n].Name)
	}
	// A strong table does not merge attributes, and a record has no room for both.
	if t := c.Txn; len(t.Others) > 0 && i.changes == nil && a.level >= command.VersionStrongExtensions {
		i.others, i.token, i.digest = command.AppendItemRefs(nil, t.Others), slices.Clone(t.Token), slices.Clone(t.Digest)
	}
	res.Millis = i.millis
	if _, locked := a.locks.items[string(c.Key)]; locked {
		a.batch.Put(layout.LockKey(a.p.ks, c.Key), i.append(nil))
	} else {
		a.batch.Insert(layout.LockKey(a.p.ks, c.Key), i.append(nil))
	}
	a.locks.items[string(c.Key)], a.locks.dirty = i, true
	if e.action != nothing {
		res.NewSize = e.size
		a.meterItem(e.item, e.size, res)
	}
	return a.chargeLock(c.Key, old, &e, res)
}

// release unlocks an item and, if the transaction committed, performs its write.
func (a *applier) release(key []byte, d verdict, res *command.Result) error {
	i := a.locks.items[string(key)]
	delete(a.locks.items, string(key))
	a.locks.dirty = true
	a.batch.Delete(layout.LockKey(a.p.ks, key))
	a.recordOutcome(key, i.id, d, i.forRecovery())
	if d.decision != command.Committed {
		return nil
	}
	// Also for an item that was only checked: its next write must not precede the transaction.
	a.recorder.Observe(d.millis)
	if i.action == nothing {
		return nil
	}
	old, err := a.stored(key)
	if err != nil {
		return err
	}
	e := effect{action: remove, same: !old.Exists}
	if i.action == write {
		size, err := i.item.Size()
		if err != nil {
			return err
		}
		e = a.replace(i.item, size, &old)
		e.changes = i.changes
	} else if !old.Exists && !a.restates() {
		return nil
	}
	if d.millis >= i.millis { // an earlier time could be resolved already
		e.millis = d.millis
	}
	e.locked = true
	return a.perform(key, &old, e, res)
}

// outcomeToken returns the token name that records a transaction's outcome for an item below
// command.VersionKeyedTokens. The key is hashed to bound its length. A collision only refuses a lock, which is safe.
func outcomeToken(key []byte, id command.TxnID) []byte {
	return binary.BigEndian.AppendUint64(append([]byte{tokenOfItem}, id[:]...), xxhash.Sum64(key))
}

// recordOutcome stores the decision as a byte. If there is a commit time, it follows as a uvarint, and then forRecovery.
func (a *applier) recordOutcome(key []byte, id command.TxnID, d verdict, forRecovery []byte) {
	value := []byte{byte(d.decision)}
	if d.millis != 0 {
		value = append(binary.AppendUvarint(value, uint64(d.millis)), forRecovery...)
	}
	if a.keysTokens() {
		a.putToken(a.p.tokens.keyedToken(tokenOfItem, id, key), value)
	} else {
		a.putToken(a.p.tokens.groupToken(outcomeToken(key, id)), value)
	}
}

// txnOutcome returns a transaction's recorded outcome for an item, or Undecided.
func (a *applier) txnOutcome(key []byte, id command.TxnID) (verdict, error) {
	var d []byte
	var known bool
	var err error
	if a.keysTokens() {
		d, known, err = findToken(a.p.tokens.keyedToken(tokenOfItem, id, key), a.millis, a.tokenRecord)
	}
	if err == nil && !known && (!a.keysTokens() || a.millis < a.meta.UnkeyedTokensUntil) {
		d, known, err = findToken(a.p.tokens.groupToken(outcomeToken(key, id)), a.millis, a.tokenRecord)
	}
	if err != nil || !known {
		return verdict{}, err
	}
	outcome, _ := decodeOutcome(d)
	return outcome, nil
}

// decodeOutcome reads what recordOutcome has stored.
func decodeOutcome(value []byte) (d verdict, forRecovery []byte) {
	if len(value) == 0 {
		return verdict{}, nil
	}
	millis, n := binary.Uvarint(value[1:])
	return verdict{command.Decision(value[0]), int64(millis)}, value[1+max(n, 0):]
}

// decide executes Commit, Resolve, Finish, and the commands on tokens.
func (a *applier) decide(c *command.Command, res *command.Result) error {
	if a.recovering && (c.Kind != command.Finish || c.Txn.Decision != command.Committed) {
		res.Err = errRecovering()
		return nil
	}
	switch c.Kind {
	case command.Commit:
		return a.commitTxn(c, res)
	case command.Resolve:
		return a.resolve(c, res)
	case command.CancelToken:
		return a.cancelToken(c, res)
	case command.ReopenToken:
		return a.reopenToken(c)
	case command.ClaimToken:
		return a.claimToken(c, res)
	case command.RevokeClaim:
		return a.revokeClaim(c, res)
	}
	if a.locks.holds(c.Key, c.Txn.ID) {
		if i := a.locks.items[string(c.Key)]; len(i.token) > 0 && len(i.digest) > 0 && c.Txn.Decision == command.Committed {
			a.putClientToken(&command.Txn{Token: i.token, Digest: i.digest}, c.Key)
		}
		return a.release(c.Key, verdict{c.Txn.Decision, c.Txn.Millis}, res)
	}
	if len(c.Txn.Token) > 0 && a.level >= command.VersionStrongExtensions {
		a.putClientToken(&command.Txn{Token: c.Txn.Token, Digest: []byte(partialDigest)}, c.Key)
	}
	if id := string(c.Key) + string(c.Txn.ID[:]); c.Txn.Force && a.locks.commitRecords[id].others != nil {
		delete(a.locks.commitRecords, id)
		a.locks.dirty = true
		a.batch.Delete(layout.CommitRecordKey(a.p.ks, c.Key, c.Txn.ID))
	}
	return nil
}

// commitTxn commits a transaction at its primary lock, unless it was aborted. All its items must be
// locked.
func (a *applier) commitTxn(c *command.Command, res *command.Result) error {
	t := c.Txn
	d, err := a.txnOutcome(c.Key, t.ID)
	if err != nil || d.decision != command.Undecided {
		d.answer(res)
		return err
	}
	res.Seq = uint64(command.Aborted)
	if !a.locks.holds(c.Key, t.ID) {
		return nil
	}
	if a.locks.closed {
		return a.release(c.Key, aborted, res)
	}
	if len(t.Token) > 0 {
		// A retry through another node may have committed first.
		refused, err := a.isDuplicate(t, c.Key, res)
		if err == nil && !refused {
			refused, err = a.refuseRevoked(t, c.Key, res)
		}
		if err != nil {
			return err
		}
		if refused {
			return a.release(c.Key, aborted, res)
		}
		a.putClientToken(t, c.Key)
	}
	d = verdict{command.Committed, max(t.Millis, a.txnClock())}
	d.answer(res)
	if len(t.Others) > 0 {
		others := command.AppendItemRefs(appendLockHeader(nil, d.millis), t.Others)
		a.batch.Put(layout.CommitRecordKey(a.p.ks, c.Key, t.ID), others)
		kept, err := decodeCommitRecord(others)
		if err != nil {
			return err
		}
		a.locks.commitRecords[string(c.Key)+string(t.ID[:])] = kept
	}
	return a.release(c.Key, d, res)
}

// resolve returns a transaction's outcome. It aborts one that has been undecided for too long.
func (a *applier) resolve(c *command.Command, res *command.Result) error {
	id := c.Txn.ID
	if id == (command.TxnID{}) {
		a.closeToCommits(c, res)
		return nil
	}
	d, err := a.txnOutcome(c.Key, id)
	if err != nil {
		return err
	}
	if record, ok := a.locks.commitRecords[string(c.Key)+string(id[:])]; ok {
		d = verdict{command.Committed, record.millis} // commit records do not expire
	}
	if d.decision == command.Undecided && (c.Txn.Force || a.locks.closed || a.millis-id.Millis() > LockTimeout) {
		d = aborted
		if a.locks.holds(c.Key, id) {
			err = a.release(c.Key, d, res)
		} else {
			a.recordOutcome(c.Key, id, d, nil)
		}
	}
	d.answer(res)
	return err
}

// closeToCommits refuses all further commits, before the table is deleted. It sets res.Applied if
// deletion is safe: no other partition still needs a commit record.
func (a *applier) closeToCommits(c *command.Command, res *command.Result) {
	if !a.locks.closed {
		a.locks.closed = true
		a.batch.Put(layout.CommitRecordKey(a.p.ks, c.Key, command.TxnID{}), command.AppendItemRefs([]byte{lockFormat}, nil))
	}
	res.Applied = len(a.locks.commitRecords) == 0
}

// isCloseMarker reports whether a commit record's key is the marker that closeToCommits writes.
func isCloseMarker(key []byte) bool {
	id := command.TxnID{}
	return bytes.HasSuffix(key, id[:])
}
