package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"hash"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// Key is a credential that may sign requests.
type Key struct {
	// Profile is the name of its section in the credentials file, or of its user.
	Profile string
	ID      string
	Secret  string
	// SessionToken must come with each request, if it is not empty.
	SessionToken string
	// Principal is whose key it is.
	Principal *policy.Principal
}

// principal is whoever has the key: a user, without policies yet.
func (k *Key) principal(account string) *policy.Principal {
	return &policy.Principal{ARN: arn.IAM(account, "user/"+k.Profile), User: k.Profile, Key: k.ID, Origin: identity.Fingerprint(k.ID, k.Secret)}
}

// Keys is keys by their ids.
type Keys map[string]Key

// signingKey signs for one scope. It keeps the state that the key brings an HMAC
// into, which is half of the work of a short text.
type signingKey struct {
	macs sync.Pool
	// secret is what it was derived from. A stored key's ID may be imported again with another.
	secret string
	// noted is when a use was last noted, in nanoseconds since the Unix epoch.
	noted atomic.Int64
}

func newSigningKey(key []byte) *signingKey {
	return &signingKey{macs: sync.Pool{New: func() any { return hmac.New(sha256.New, key) }}}
}

// appendMAC appends the HMAC of text.
func (k *signingKey) appendMAC(dst, text []byte) []byte {
	h := k.macs.Get().(hash.Hash)
	defer k.macs.Put(h)
	h.Reset()
	h.Write(text)
	return h.Sum(dst)
}

// signingKeys remembers derived keys: a key signs all requests of a day. Only
// keys of verified requests are added, so that nobody else can fill it.
type signingKeys struct {
	mu   sync.RWMutex
	keys map[scope]*signingKey
}

// maxSigningKeys bounds the memory. Beyond it, all is derived anew.
const maxSigningKeys = 32768

func (c *signingKeys) find(s scope) (*signingKey, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	key, ok := c.keys[s]
	return key, ok
}

func (c *signingKeys) add(s scope, key *signingKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.keys == nil || len(c.keys) >= maxSigningKeys {
		c.keys = map[scope]*signingKey{}
	}
	c.keys[s.clone()] = key
}

// clone is s without the memory of the header that it was read from.
func (s scope) clone() scope {
	return scope{
		accessKey: strings.Clone(s.accessKey), date: strings.Clone(s.date), region: strings.Clone(s.region),
		service: strings.Clone(s.service), term: strings.Clone(s.term),
	}
}
