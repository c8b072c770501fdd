package machine

import (
	"encoding/binary"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
)

// A client that is told that its transaction has failed may submit another in its place. An earlier request with
// the same token must then never commit, although it may still be on its way. The primary item therefore records
// the cancellation, and refuses that transaction until ReopenToken says that the client has sent it again.
//
// A cancellation is not recorded while a request with its token has locked the primary, so Commit need not check.

// InProgress returns the error for a request whose outcome depends on another with the same token.
func InProgress() *storage.Error {
	return storage.Errorf(storage.TransactionInProgress, "The transaction with the given request token is already in progress")
}

// cancellationKey names a cancellation like a client's token, so that it expires, splits and moves with those.
// No client's token begins with 0xff, which is invalid in UTF-8.
func (a *applier) cancellationKey(t *command.Txn, primary []byte) tokenKey {
	return a.p.tokens.keyedClientToken(append(codec.AppendBytes([]byte{0xff}, t.Token), t.Digest...), primary)
}

// canceledAt returns the time of a transaction's cancellation, or 0 if it has none.
func (a *applier) canceledAt(t *command.Txn, primary []byte) (int64, error) {
	if a.level < command.VersionCanceledTokens {
		return 0, nil
	}
	value, known, err := findToken(a.cancellationKey(t, primary), a.millis, a.tokenRecord)
	if !known {
		return 0, err
	}
	millis, _ := binary.Uvarint(value)
	return int64(millis), nil
}

func (a *applier) setCanceledAt(t *command.Txn, primary []byte, millis int64) {
	a.putToken(a.cancellationKey(t, primary), binary.AppendUvarint(nil, uint64(millis)))
}

// refuseCanceled reports whether a transaction is canceled. It then sets res as command.ReopenToken describes.
func (a *applier) refuseCanceled(t *command.Txn, primary []byte, res *command.Result) (bool, error) {
	millis, err := a.canceledAt(t, primary)
	if millis != 0 {
		*res = command.Result{Err: InProgress(), Millis: millis, Seq: uint64(a.entryMillis)}
	}
	return millis != 0, err
}

// recordCancellation cancels a transaction whose token is unused. It returns Undecided instead if an attempt
// other than t.ID has locked the primary.
func (a *applier) recordCancellation(t *command.Txn, primary []byte) command.Decision {
	if lock := a.locks.items[string(primary)]; lock != nil && lock.id != t.ID && lock.id.HasToken(t.Token) {
		return command.Undecided
	}
	// The partition clock stands still while it is in the future, so it cannot tell a cancellation's age.
	a.setCanceledAt(t, primary, max(a.entryMillis, 1))
	return command.Aborted
}

// cancelToken executes CancelToken.
func (a *applier) cancelToken(c *command.Command, res *command.Result) error {
	known, err := a.isDuplicate(c.Txn, c.Key, res)
	switch {
	case err != nil || res.Err != nil:
	case known:
		res.Seq = uint64(command.Committed)
	case a.handingOver || a.p.readFenced.Load(): // the tokens may have been copied already
		res.Err = a.refuseWrite()
	default:
		res.Seq = uint64(a.recordCancellation(c.Txn, c.Key))
	}
	return err
}

// reopenToken executes ReopenToken.
func (a *applier) reopenToken(c *command.Command) error {
	millis, err := a.canceledAt(c.Txn, c.Key)
	if millis != 0 && millis == c.Txn.Millis {
		a.setCanceledAt(c.Txn, c.Key, 0)
	}
	return err
}
