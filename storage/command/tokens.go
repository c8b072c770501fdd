package command

import "github.com/roundtabledb/roundtable/storage/codec"

// ImportToken is a client's idempotency token on its way to another partition.
type ImportToken struct {
	// Key is the transaction's primary item, and Hash identifies the token.
	Key  []byte
	Hash [16]byte
	// AgeMillis is how long ago the transaction committed. The two partitions need not agree on the time.
	AgeMillis int64
	// Digest is Txn.Digest.
	Digest []byte
}

// appendTokens encodes the count, and then the fields of each token in order.
func appendTokens(dst []byte, tokens []ImportToken) []byte {
	dst = codec.AppendUvarints(dst, uint64(len(tokens)))
	for _, t := range tokens {
		dst = append(codec.AppendBytes(dst, t.Key), t.Hash[:]...)
		dst = codec.AppendBytes(codec.AppendUvarints(dst, uint64(t.AgeMillis)), t.Digest)
	}
	return dst
}

func readTokens(r *codec.Reader) (tokens []ImportToken) {
	for range readImportCount(r) {
		t := ImportToken{Key: r.BytesOrNil()}
		copy(t.Hash[:], r.Take(uint64(len(t.Hash))))
		t.AgeMillis, t.Digest = readMillis(r), r.BytesOrNil()
		tokens = append(tokens, t)
	}
	return tokens
}
