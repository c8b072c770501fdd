package machine

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// TokenWindow is how long an idempotency token is valid, in milliseconds of the partition clock.
const TokenWindow = 10 * 60 * 1000

const textMismatch = "The request has the token of an earlier one, and asks for something else"

// partialDigest replaces the digest of a transaction that a forced recovery has kept only in part. A retry
// must neither succeed nor apply that part again.
const partialDigest = "partial"

// errMismatch refuses a request whose token is stored with another digest.
func errMismatch(stored []byte) *storage.Error {
	if string(stored) == partialDigest {
		return storage.Errorf(storage.IdempotentParameterMismatch,
			"The transaction with this token took effect only in part, because two regions were lost. An operator can list its items with roundtable recover")
	}
	return storage.Errorf(storage.IdempotentParameterMismatch, textMismatch)
}

// The first byte of a token's name gives its kind.
const (
	tokenOfClient = 'c' // a client's idempotency token; the value is the request digest
	tokenOfItem   = 'i' // an item's part in a two-phase commit; the value is the outcome
	tokenOfClaim  = 'l' // the claim of a client's token; the value is a command.Claim
)

// tokenFormat is the first byte of a token record.
const tokenFormat = 1

func clientToken(name []byte) []byte { return append([]byte{tokenOfClient}, name...) }

// tokens is the applier's state for idempotency tokens.
//
// Tokens are stored by periods of length TokenWindow, so all but the last two periods can be
// deleted. Expired tokens are found by scanning committed data, and the result must not depend on
// how entries are grouped into calls of Apply. The entry that starts a period therefore deletes
// nothing and is followed by a commit. Every expired token is then visible to later entries.
type tokens struct {
	// pending holds the tokens written since the last commit, by key.
	pending map[string][]byte
	// newPeriod is set if the current entry started a period. added counts the tokens it wrote.
	newPeriod bool
	added     int
	// byGroup and keyed queue the expired tokens of the two sections for deletion.
	byGroup, keyed tokenQueue
}

func tokenPeriod(millis int64) uint64 { return uint64(millis) / TokenWindow }

// transactOnce executes a transaction unless its token was already used. The answer to a duplicate
// has the items' current sizes.
func (a *applier) transactOnce(c *command.Command, res *command.Result) error {
	primary := slices.MinFunc(c.Ops, func(a, b command.Command) int { return bytes.Compare(a.Key, b.Key) }).Key
	known, err := a.isDuplicate(c.Txn, primary, res)
	if err != nil || res.Err != nil {
		return err
	}
	if known {
		return a.reportSizes(c.Ops, res)
	}
	if revoked, err := a.refuseRevoked(c.Txn, primary, res); err != nil || revoked {
		return err
	}
	if canceled, err := a.refuseCanceled(c.Txn, primary, res); err != nil || canceled {
		return err
	}
	switch err := a.transact(c, res); {
	case err != nil:
		return err
	case res.Err == nil:
		res.Applied = true
		a.putClientToken(c.Txn, primary)
	case a.level >= command.VersionCanceledTokens && res.Err.Kind == storage.TransactionCanceled && !slices.ContainsFunc(res.Results, isConflict):
		res.Seq = uint64(a.recordCancellation(c.Txn, primary))
	}
	return nil
}

func isConflict(res command.Result) bool {
	return res.Err != nil && res.Err.Kind == storage.TransactionConflict
}

func (a *applier) reportSizes(ops []command.Command, res *command.Result) error {
	res.Results = make([]command.Result, len(ops))
	for i := range ops {
		s, err := a.stored(ops[i].Key)
		if err != nil {
			return err
		}
		res.Results[i] = command.Result{Existed: s.Exists, OldSize: s.Size, NewSize: s.Size, Version: s.Version}
	}
	return nil
}

// isDuplicate reports whether a transaction's token was already used. If it was used for a
// different request, isDuplicate also sets res.Err.
func (a *applier) isDuplicate(t *command.Txn, primary []byte, res *command.Result) (bool, error) {
	digest, known, err := a.p.tokens.findClientToken(&a.meta, t.Token, primary, a.millis, a.tokenRecord)
	if known && !bytes.Equal(digest, t.Digest) {
		res.Err = errMismatch(digest)
	}
	return known, err
}

// findToken returns the value of a token that was stored within the last TokenWindow, in the
// records that get returns.
func findToken(key tokenKey, nowMillis int64, get func(key []byte) ([]byte, error)) (value []byte, known bool, err error) {
	now := tokenPeriod(nowMillis)
	for _, period := range [...]uint64{now, max(now, 1) - 1} {
		record, err := get(key(period))
		if err != nil {
			return nil, false, err
		}
		if record == nil {
			continue
		}
		millis, value, err := decodeToken(record)
		return value, err == nil && nowMillis-millis < TokenWindow, err
	}
	return nil, false, nil
}

// decodeToken returns when a token was stored, and its value.
func decodeToken(record []byte) (millis int64, value []byte, err error) {
	r := codec.Reader{Rest: record}
	format, millis := r.Byte(), int64(r.Uvarint())
	if r.Failed() || format != tokenFormat {
		return 0, nil, storage.Errorf(storage.Corrupt, "malformed idempotency token record")
	}
	return millis, r.Rest, nil
}

// tokenRecord returns the record at a key, or nil.
func (a *applier) tokenRecord(key []byte) ([]byte, error) {
	if record, ok := a.tokens.pending[string(key)]; ok {
		return record, nil
	}
	return a.p.tokens.committedToken(key)
}

func (ts *tokenStore) committedToken(key []byte) ([]byte, error) {
	record, err := ts.engine.Get(key)
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	return record, err
}

// TokenUsed reports whether a transaction has committed with the token of t, and changes nothing.
// key is its primary item. nowMillis is needed because an idle partition's clock stands still.
func (p *Partition) TokenUsed(key []byte, t *command.Txn, nowMillis int64) (bool, error) {
	m := p.meta.Load()
	if !m.Contains(key) {
		return false, errWrongPartition()
	}
	if p.readFenced.Load() {
		return false, errFenced()
	}
	if p.Recovering() {
		return false, errRecovering()
	}
	digest, known, err := p.tokens.findClientToken(m, t.Token, key, max(nowMillis, m.WallMillis), p.tokens.committedToken)
	if err != nil {
		return false, p.readError(err)
	}
	if known && !bytes.Equal(digest, t.Digest) {
		return false, errMismatch(digest)
	}
	return known, p.serving()
}

// putToken stores a value for TokenWindow.
func (a *applier) putToken(token tokenKey, value []byte) { a.putTokenAt(a.millis, token, value) }

// putTokenAt stores a value as of a time that is less than TokenWindow from the present.
func (a *applier) putTokenAt(millis int64, token tokenKey, value []byte) {
	if a.tokens.pending == nil {
		a.tokens.pending = map[string][]byte{}
	}
	key := token(tokenPeriod(millis))
	record := append(binary.AppendUvarint([]byte{tokenFormat}, uint64(millis)), value...)
	a.batch.Put(key, record)
	a.tokens.pending[string(key)] = record
	a.tokens.added++
}
