package machine

import (
	"crypto/sha256"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// A partition may have too many tokens to copy at a split. From command.VersionKeyedTokens on they are
// therefore stored under an item's key, and the child with that item inherits them:
//
//   - A transaction's outcome is stored under each of its items.
//   - A client's token is stored under the transaction's smallest key, where any retry will look.
//     It is also stored per group, to recognize its reuse for other items.

// keysTokens reports whether the partition writes keyed tokens.
func (a *applier) keysTokens() bool { return a.meta.ClusterVersion >= command.VersionKeyedTokens }

// tokenKey returns the key of a token in a period.
type tokenKey func(period uint64) []byte

// tokenStore names and reads the stored tokens of a partition. Only the applier writes them.
type tokenStore struct {
	engine *engine.Engine
	ks     layout.Keyspace
	group  uint64
	// cursors holds for both sections of tokens a key below which tokensDue has found none.
	cursors [2]atomic.Pointer[[]byte]
}

func (ts *tokenStore) groupToken(name []byte) tokenKey {
	return func(period uint64) []byte { return layout.TokenKey(ts.ks, ts.group, period, name) }
}

func (ts *tokenStore) keyedToken(kind byte, id [16]byte, key []byte) tokenKey {
	return func(period uint64) []byte { return layout.KeyedTokenKey(ts.ks, period, kind, id, key) }
}

// keyedClientToken hashes the token, because a key has no room for both at their longest.
func (ts *tokenStore) keyedClientToken(token, key []byte) tokenKey {
	sum := sha256.Sum256(token)
	return ts.keyedToken(tokenOfClient, [16]byte(sum[:16]), key)
}

// findClientToken returns the digest that a token was used with. key is the transaction's smallest.
func (ts *tokenStore) findClientToken(m *layout.Meta, token, key []byte, nowMillis int64, get func([]byte) ([]byte, error)) (digest []byte, known bool, err error) {
	digest, known, err = findToken(ts.groupToken(clientToken(token)), nowMillis, get)
	if err != nil || known || m.Parent == 0 && m.Import == nil {
		return digest, known, err
	}
	return findToken(ts.keyedClientToken(token, key), nowMillis, get)
}

// putClientToken remembers that a transaction has committed. key is its smallest.
func (a *applier) putClientToken(t *command.Txn, key []byte) {
	a.putToken(a.p.tokens.groupToken(clientToken(t.Token)), t.Digest)
	if a.keysTokens() {
		a.putToken(a.p.tokens.keyedClientToken(t.Token, key), t.Digest)
	}
}

// importTokens executes ImportTokens. The tokens expire when they would have in their source.
func (a *applier) importTokens(tokens []command.ImportToken) *storage.Error {
	if a.meta.Import == nil {
		return storage.Validationf("import: the partition is not a copy")
	}
	for _, t := range tokens {
		if a.checkKey(t.Key) != nil || len(t.Digest) > limits.MaxLabelBytes {
			return storage.Validationf("import: invalid token")
		}
	}
	for _, t := range tokens {
		if t.AgeMillis < min(TokenWindow, a.millis) {
			a.putTokenAt(a.millis-t.AgeMillis, a.p.tokens.keyedToken(tokenOfClient, t.Hash, t.Key), t.Digest)
		}
	}
	return nil
}

// noteUnkeyedTokens runs before the partition's first entry of command.VersionKeyedTokens. Children could
// not inherit the tokens written until then, so a split waits for them to expire.
func (a *applier) noteUnkeyedTokens() error {
	period := tokenPeriod(a.meta.WallMillis)
	recent := layout.TokenKey(a.p.ks, a.p.group, max(period, 1)-1, nil)
	found, err := a.p.tokens.tokensBefore(&a.meta, layout.Tokens, recent, period+1, 1)
	// Pending tokens are of the current period, because a new period is followed by a commit.
	if len(found) > 0 || len(a.tokens.pending) > 0 {
		a.meta.UnkeyedTokensUntil = a.meta.WallMillis + TokenWindow
	}
	return err
}
