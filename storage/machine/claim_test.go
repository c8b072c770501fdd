package machine

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

func newClaimRig(t *testing.T) *rig {
	r := newTokenRig(t)
	r.level = command.VersionTokenClaims
	return r
}

// wantClaim tries to store the claim id in place of another, and checks which claim the key has afterwards.
func (r *rig) wantClaim(id byte, digest string, replaces, want byte, held bool) {
	r.Helper()
	res := r.must(step(command.ClaimToken, "k", command.Txn{ID: command.TxnID{id}, Digest: []byte(digest), Claim: command.TxnID{replaces}}))
	got := command.Claim{ID: command.TxnID{id}}
	if res.Item != nil {
		got, _ = command.DecodeClaim(res.Item)
	}
	if got.ID[0] != want || res.Applied != held {
		r.Errorf("claim %d: the key has %d, held %t; want %d, %t", id, got.ID[0], res.Applied, want, held)
	}
}

func TestClaimIsSharedRenewedAndReplaced(t *testing.T) {
	r := newClaimRig(t)
	r.wall = 6*TokenWindow - 1 // it is stored in the next period
	r.wantClaim(1, "a", 0, 1, true)
	r.wantClaim(2, "b", 0, 1, false)
	r.wall += TokenWindow
	r.wantClaim(3, "a", 0, 1, true)
	r.reopen()
	r.wall += TokenWindow + claimLead - 1
	r.wantClaim(4, "b", 3, 1, false)
	r.wantClaim(5, "b", 1, 5, true)
	r.wantClaim(6, "c", 1, 5, false)
	r.wall += TokenWindow + claimLead
	r.wantClaim(7, "c", 0, 7, true)
}

func TestClaimsExpireAfterAWrongClock(t *testing.T) {
	r := newClaimRig(t)
	r.wall += maxClaimClockLead
	r.wantClaim(1, "a", 0, 1, true)
	r.wall -= maxClaimClockLead
	r.wantClaim(2, "b", 0, 1, false)

	r = newClaimRig(t)
	r.wall += 1000 * TokenWindow
	r.do()
	r.wall -= 1000 * TokenWindow
	r.wantClaim(1, "a", 0, 1, true)
	r.wantClaim(2, "b", 0, 1, false)
	for _, want := range []int{1, 1, 0} {
		r.do()
		r.do()
		left := 0
		for _, line := range dump(r, r.p.engine, r.p.ks) {
			if strings.HasPrefix(line, string(layout.KeyedTokens)) {
				left++
			}
		}
		if left != want {
			t.Errorf("%d claims are stored, want %d", left, want)
		}
		r.wall += TokenWindow
	}
}

func TestRevokedClaimDoesNotCommit(t *testing.T) {
	r := newClaimRig(t)
	write := tokened("t", "d", put("a"))
	write.Txn.Claim = command.TxnID{1}
	revoke := step(command.RevokeClaim, "a", *write.Txn)
	commit := *write.Txn
	commit.ID = txnAt(r.wall, 1)
	r.must(locking(put("a"), commit.ID))
	if decisionIn(r.must(revoke)) != command.Aborted {
		t.Error("the claim was not revoked")
	}
	r.reopen()
	if res := r.do(step(command.Commit, "a", commit))[0]; res.Err == nil || res.Err.Kind != storage.TransactionInProgress || decisionIn(res) != command.Aborted {
		t.Errorf("a commit under the revoked claim: %+v", res)
	}
	r.fails(write, storage.TransactionInProgress, "in progress")
	if r.get("a").Exists || r.p.Locked() {
		t.Error("the item was written, or is still locked")
	}
	write.Txn.Claim = command.TxnID{2}
	if !r.must(write).Applied || decisionIn(r.must(revoke)) != command.Committed {
		t.Error("the transaction has not committed under another claim")
	}
}

func TestRevocationIsRefusedDuringAHandover(t *testing.T) {
	r := newClaimRig(t)
	r.must(consumer(command.Register, HandoverFencePrefix+"x", 0, ""))
	r.fails(step(command.RevokeClaim, "a", command.Txn{Token: []byte("t"), Claim: command.TxnID{1}}), storage.Unavailable, "moving")
}
