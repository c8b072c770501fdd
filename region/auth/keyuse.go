package auth

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/region/auth/identity"
)

// keyUseInterval is how long after a noted use of a key with one service the next is noted, as on AWS.
const keyUseInterval = 15 * time.Minute

// KeyUse is a correctly signed request with a long-term key.
type KeyUse struct {
	// Fingerprint is the key's identity.Fingerprint.
	Fingerprint, Service string
	Time                 time.Time
}

// keyUses has the uses that were noted within keyUseInterval.
type keyUses struct {
	sync.Mutex
	noted []notedUse
}

type notedUse struct {
	KeyUse
	signer *signingKey
	taken  bool
}

// noteUse is called for a request whose signing key is not marked as noted.
func (v *Verifier) noteUse(signer *signingKey, c *claim) {
	if !signer.noted.CompareAndSwap(false, true) || c.key.Principal.Role != "" {
		return
	}
	use := KeyUse{identity.Fingerprint(c.key.ID, c.key.Secret), strings.Clone(c.scope.service), v.timeFor(c.time)}
	v.uses.Lock()
	defer v.uses.Unlock()
	if len(v.uses.noted) >= maxSigningKeys {
		signer.noted.Store(false)
		return
	}
	v.uses.noted = append(v.uses.noted, notedUse{KeyUse: use, signer: signer})
}

// TakeKeyUses returns the uses since the last call. It must be called regularly, or each key is noted only once a day.
func (v *Verifier) TakeKeyUses() (uses []KeyUse) {
	now := v.o.Now()
	v.uses.Lock()
	defer v.uses.Unlock()
	for i := range v.uses.noted {
		if n := &v.uses.noted[i]; !n.taken {
			uses, n.taken = append(uses, n.KeyUse), true
		}
	}
	v.uses.noted = slices.DeleteFunc(v.uses.noted, func(n notedUse) bool {
		due := now.Sub(n.Time).Abs() >= keyUseInterval
		if due {
			n.signer.noted.Store(false)
		}
		return due
	})
	return uses
}
