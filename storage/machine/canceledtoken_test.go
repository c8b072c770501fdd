package machine

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestCancellationLastsUntilReopened(t *testing.T) {
	r := newTokenRig(t)
	r.level = command.VersionCanceledTokens
	write := tokened("t", "d", put("a"))
	cancel := step(command.CancelToken, "a", *write.Txn)
	reopen := func(millis int64) {
		r.must(step(command.ReopenToken, "a", command.Txn{Token: write.Txn.Token, Digest: write.Txn.Digest, Millis: millis}))
	}
	first := r.wall
	r.must(cancel)
	r.wall++
	r.must(cancel)
	r.reopen()
	r.wall += TokenWindow - 1 // in the next period

	reopen(first) // a delayed command does not remove the second cancellation
	if res := r.do(write)[0]; res.Err == nil || res.Err.Kind != storage.TransactionInProgress || res.Millis != first+1 || res.Seq != uint64(r.wall) {
		t.Fatalf("a canceled transaction: %+v", res)
	}
	reopen(first + 1)
	if !r.must(write).Applied || decisionIn(r.must(cancel)) != command.Committed {
		t.Error("a reopened transaction has not committed")
	}
}

func TestCancellationIsPerRequestAndExpires(t *testing.T) {
	r := newTokenRig(t)
	r.level = command.VersionCanceledTokens
	write := tokened("t", "d", put("a"))
	r.must(step(command.CancelToken, "a", *write.Txn))
	r.must(tokened("t", "other", del("a")))
	r.wall += TokenWindow
	if !r.must(write).Applied {
		t.Error("the cancellation has not expired")
	}
}

func TestCancellationIsNotRecordedAtOlderVersions(t *testing.T) {
	r := newTokenRig(t)
	r.level = command.V11
	invalid := tokened("t", "d", update("a", "SET n = n + :one"))
	r.fails(invalid, storage.TransactionCanceled, "ValidationError")
	r.level = command.VersionCanceledTokens
	if res := r.do(invalid)[0]; res.Err == nil || res.Err.Kind != storage.TransactionCanceled || decisionIn(res) != command.Aborted {
		t.Errorf("the first cancellation at the new level: %+v", res)
	}
	r.fails(invalid, storage.TransactionInProgress, "in progress")
}

func TestCancellationIsRefusedDuringAHandover(t *testing.T) {
	r := newTokenRig(t)
	r.level = command.VersionCanceledTokens
	r.must(consumer(command.Register, HandoverFencePrefix+"x", 0, ""))
	r.fails(step(command.CancelToken, "a", *tokened("t", "d").Txn), storage.Unavailable, "moving")
}
