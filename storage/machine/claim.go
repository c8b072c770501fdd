package machine

import (
	"bytes"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// Two requests with one token may have no partition in common, so each first claims the token at a third. A claim
// decides nothing: it names the primary that does. Another request gets the token only after that primary has revoked
// the claim, and a transaction cannot commit under a revoked claim.

const (
	// claimLead is how much longer than TokenWindow a claim lasts, because the token's window starts only at the commit.
	claimLead = LockWindow
	// maxClaimClockLead is how far the clock of a partition with claims may be in the future, in milliseconds.
	// It stands still meanwhile, so no claim expires.
	maxClaimClockLead = 6 * TokenWindow
)

// claimToken executes ClaimToken.
func (a *applier) claimToken(c *command.Command, res *command.Result) error {
	if a.millis-a.entryMillis > maxClaimClockLead {
		a.resetClock(hlc.FromMillis(a.entryMillis))
	}
	key := a.p.tokens.keyedToken(tokenOfClaim, [16]byte{}, c.Key)
	stored, renewed, err := a.findClaim(key)
	if err != nil {
		return err
	}
	claim := command.Claim{ID: c.Txn.ID, Digest: c.Txn.Digest, Primary: c.Txn.Primary}
	if stored != nil && stored.ID != c.Txn.Claim {
		res.Item, res.Millis = stored.Append(nil), max(a.millis-renewed, 0)
		if !bytes.Equal(stored.Digest, claim.Digest) {
			return nil
		}
		claim = *stored
	}
	a.putTokenAt(a.millis+claimLead, key, claim.Append(nil))
	res.Applied = true
	return nil
}

// findClaim returns the claim at a key, or nil, and when it was last made or renewed.
func (a *applier) findClaim(key tokenKey) (_ *command.Claim, renewed int64, _ error) {
	oldest := max(tokenPeriod(a.millis), 1) - 1
	for next := tokenPeriod(a.millis+claimLead) + 1; next > oldest; next-- {
		record, err := a.tokenRecord(key(next - 1))
		if err != nil {
			return nil, 0, err
		}
		if record == nil {
			continue
		}
		millis, value, err := decodeToken(record)
		if err != nil || a.millis-millis >= TokenWindow {
			return nil, 0, err
		}
		claim, err := command.DecodeClaim(value)
		return &claim, millis - claimLead, err
	}
	return nil, 0, nil
}

// revocationKey names a revocation like a client's token, as cancellationKey does.
func (a *applier) revocationKey(t *command.Txn, primary []byte) tokenKey {
	return a.p.tokens.keyedClientToken(append([]byte{0xfe}, t.Claim[:]...), primary)
}

// revokeClaim executes RevokeClaim.
func (a *applier) revokeClaim(c *command.Command, res *command.Result) error {
	_, used, err := a.p.tokens.findClientToken(&a.meta, c.Txn.Token, c.Key, a.millis, a.tokenRecord)
	switch {
	case err != nil:
	case used:
		res.Seq = uint64(command.Committed)
	case a.handingOver || a.p.readFenced.Load(): // the tokens may have been copied already
		res.Err = a.refuseWrite()
	default:
		a.putToken(a.revocationKey(c.Txn, c.Key), []byte{byte(command.Aborted)})
		res.Seq = uint64(command.Aborted)
	}
	return err
}

// refuseRevoked reports whether a transaction's claim has been revoked. It then sets res.Err.
func (a *applier) refuseRevoked(t *command.Txn, primary []byte, res *command.Result) (bool, error) {
	if t.Claim == (command.TxnID{}) {
		return false, nil
	}
	_, revoked, err := findToken(a.revocationKey(t, primary), a.millis, a.tokenRecord)
	if revoked {
		res.Err = InProgress()
	}
	return revoked, err
}

// Mismatch returns the error for a request whose token another request has used.
func Mismatch() error { return errMismatch(nil) }
