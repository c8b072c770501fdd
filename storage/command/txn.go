package command

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// Txn describes the transaction of a command. Which fields are used depends on the command.
type Txn struct {
	// Token is the client's idempotency token, or empty. Digest is a hash of the whole request: the same token with
	// a different digest is refused. Transact, Commit and the primary's lock carry them.
	Token, Digest []byte
	// ID identifies a multi-partition transaction. A Resolve with ID 0 closes the partition: no transaction can
	// commit there afterwards.
	ID TxnID
	// Primary is the primary: the item that holds the commit record. Every lock names it.
	Primary ItemRef
	// Others lists the secondaries. Commit stores them until all have finished.
	//
	// From VersionStrongExtensions on, a lock may have them too, and a secondary's lock then lists the primary. The
	// item remembers them, so that a forced recovery can tell whether it has the whole transaction.
	// Such a secondary's lock also has Token, but no Digest. A Finish with Token, at a primary without a lock, marks
	// the token as that of a transaction of which the recovery has lost a part.
	Others []ItemRef
	// Decision is the outcome that Finish applies.
	Decision Decision
	// Force makes Resolve abort an undecided transaction immediately, and makes Finish tell the primary that all
	// secondaries have finished.
	Force bool
	// Millis is for Commit the latest time of any lock, and for Finish the commit time. Any value
	// but 0 needs VersionCommitTimes.
	Millis int64
	// Claim is the ID of the token's Claim, under which a Transact or a Commit runs. Any value but 0 needs VersionTokenClaims.
	Claim TxnID
}

// TxnID identifies one attempt at a transaction. It holds the start time, in milliseconds since the Unix epoch, and
// eight random bytes, of which WithToken replaces four.
type TxnID [16]byte

// NewTxnID makes an ID of a time and random bytes.
func NewTxnID(millis int64, random [8]byte) (id TxnID) {
	binary.BigEndian.PutUint64(id[:8], uint64(millis))
	copy(id[8:], random[:])
	return id
}

// Millis is when the transaction began.
func (id TxnID) Millis() int64 { return int64(binary.BigEndian.Uint64(id[:8])) }

// WithToken returns the ID with a hash of the client's token, by which a retry recognizes its locks.
func (id TxnID) WithToken(token []byte) TxnID {
	binary.BigEndian.PutUint32(id[8:], uint32(xxhash.Sum64(token)))
	return id
}

// HasToken reports whether the ID has the token's hash. A collision only makes a client retry.
func (id TxnID) HasToken(token []byte) bool { return id == id.WithToken(token) }

// ItemRef identifies an item by its table's ID and its encoded key.
type ItemRef struct {
	Table string
	Key   []byte
}

// Decision is the outcome of a transaction. Its values are stored.
type Decision uint8

// The decisions.
const (
	Undecided Decision = iota
	Committed
	Aborted
)

// inTxn reports whether a command of the kind always has a Txn, and mayJoin whether it may
// have one.
func (k Kind) inTxn() bool {
	return k >= Commit && k <= Finish || k == CancelToken || k == ReopenToken || k == ClaimToken || k == RevokeClaim
}
func (k Kind) mayJoin() bool { return k <= Check || k == Transact }

// append appends the encoding of t: token, digest, ID, primary, one byte each for decision and force, and the
// secondaries, prefixed with their count. A place is encoded as table and key.
func (t *Txn) append(dst []byte) []byte {
	dst = append(codec.AppendBytes(codec.AppendBytes(dst, t.Token), t.Digest), t.ID[:]...)
	dst = AppendItemRef(dst, t.Primary)
	dst = appendBool(append(dst, byte(t.Decision)), t.Force)
	return AppendItemRefs(dst, t.Others)
}

func readTxn(r *codec.Reader) *Txn {
	t := &Txn{Token: r.Bytes(), Digest: r.Bytes()}
	for i := range t.ID {
		t.ID[i] = r.Byte()
	}
	t.Primary = readPlace(r)
	if t.Decision = Decision(r.Byte()); t.Decision > Aborted {
		r.Fail("unknown decision")
	}
	t.Force = readBool(r)
	t.Others = readPlaces(r)
	return t
}

// AppendItemRef appends the encoding of a place.
func AppendItemRef(dst []byte, p ItemRef) []byte {
	return codec.AppendBytes(codec.AppendBytes(dst, p.Table), p.Key)
}

// AppendItemRefs appends the encoding of places.
func AppendItemRefs(dst []byte, places []ItemRef) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(places)))
	for _, p := range places {
		dst = AppendItemRef(dst, p)
	}
	return dst
}

// DecodeItemRefs reads what AppendItemRefs wrote, all of b.
func DecodeItemRefs(b []byte) ([]ItemRef, error) {
	r := codec.Reader{Rest: b}
	places := readPlaces(&r)
	return places, r.End("places")
}

func readPlace(r *codec.Reader) ItemRef { return ItemRef{Table: string(r.Bytes()), Key: r.Bytes()} }

func readPlaces(r *codec.Reader) (places []ItemRef) {
	n := r.Uvarint()
	if n > MaxTransactOps {
		r.Fail("too many items")
		return nil
	}
	for range n {
		places = append(places, readPlace(r))
	}
	return places
}

// TakesLock reports whether an encoded command locks an item for a two-phase transaction.
func TakesLock(b []byte) bool {
	switch b = withoutEpoch(b); KindOf(b) {
	case Put, Update, Delete, Check:
		return len(b) > 1 && b[1]&flagTxn != 0
	default:
		return false
	}
}
