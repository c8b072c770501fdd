package command

import "github.com/roundtabledb/roundtable/storage/codec"

// Claim says which request may use a client's token. It is stored at a key that depends only on the account and the token.
type Claim struct {
	// ID is unique. All requests with the same Digest share it, until it is revoked.
	ID TxnID
	// Digest is the request's Txn.Digest, and Primary the item that knows its outcome.
	Digest  []byte
	Primary ItemRef
}

// Append appends the encoding of c: its fields in order.
func (c *Claim) Append(dst []byte) []byte {
	return AppendItemRef(codec.AppendBytes(append(dst, c.ID[:]...), c.Digest), c.Primary)
}

// DecodeClaim reads what Append wrote, all of b. The result shares memory with b.
func DecodeClaim(b []byte) (c Claim, err error) {
	r := codec.Reader{Rest: b}
	copy(c.ID[:], r.Take(uint64(len(c.ID))))
	c.Digest = r.Bytes()
	c.Primary = readPlace(&r)
	return c, r.End("claim")
}

// hasClaim reports whether the encoding of a kind ends with Txn.Claim.
func (k Kind) hasClaim() bool { return k >= ClaimToken && k <= claimedCommit }

// namesClaim reports whether t, which may be nil, has a Claim.
func (t *Txn) namesClaim() bool { return t != nil && t.Claim != TxnID{} }

func readClaimID(r *codec.Reader, t *Txn, encoded Kind) {
	if t != nil {
		copy(t.Claim[:], r.Take(uint64(len(t.Claim))))
	}
	if encoded != ClaimToken && !t.namesClaim() {
		r.Fail("no claim")
	}
}
