package auth

import (
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/identity"
)

// keyUseInterval is how long after a noted use of a key with one service the next is noted, as on AWS.
const keyUseInterval = 15 * time.Minute

// KeyUse is a correctly signed request with a long-term key.
type KeyUse struct {
	Service string
	Time    time.Time
}

// keyUses has the last noted use of each key, until it is taken. The number of keys limits its size.
type keyUses struct {
	sync.Mutex
	byFingerprint map[string]KeyUse
}

// noteUse is called for each verified request. It notes nothing without an identity store, which takes the uses.
func (v *Verifier) noteUse(signer *signingKey, c *claim) {
	if c.key.Principal.Role != "" || v.stored == nil {
		return
	}
	if d, _ := v.stored(); d == nil {
		return
	}
	now, noted := v.timeFor(c.time), signer.noted.Load()
	if now.Sub(time.Unix(0, noted)).Abs() < keyUseInterval || !signer.noted.CompareAndSwap(noted, now.UnixNano()) {
		return
	}
	fingerprint := identity.Fingerprint(c.key.ID, c.key.Secret)
	v.uses.Lock()
	defer v.uses.Unlock()
	if v.uses.byFingerprint == nil {
		v.uses.byFingerprint = map[string]KeyUse{}
	}
	v.uses.byFingerprint[fingerprint] = KeyUse{strings.Clone(c.scope.service), now}
}

// TakeKeyUses returns the uses since the last call, by identity.Fingerprint.
func (v *Verifier) TakeKeyUses() (uses map[string]KeyUse) {
	v.uses.Lock()
	defer v.uses.Unlock()
	uses, v.uses.byFingerprint = v.uses.byFingerprint, nil
	return uses
}
