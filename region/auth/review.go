package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/region/auth/identity"
)

// Review describes the weaknesses of the credentials in use. It contains no secret.
type Review struct {
	// FullAccess is set for an INI file, whose keys only resource policies restrict.
	FullAccess bool
	// WeakUsers are the users or profiles with a weak secret, in order.
	WeakUsers []string
	// WeakSessionKey is set if one of the SessionKeys is weak.
	WeakSessionKey bool
	// DeadStatements describes the policy statements that can never match.
	DeadStatements []string
}

// Review examines the credentials that were loaded last. isWeak judges a secret.
func (v *Verifier) Review(isWeak func(secret string) bool) Review {
	c := v.state.Load().contents
	r := c.reviewKeys(isWeak)
	if v.view().enabled {
		c.findings = c.findingsWithStore
	}
	for _, f := range c.findings {
		r.DeadStatements = append(r.DeadStatements, fmt.Sprintf("statement %v of %s: %s", f.Statement, f.path, f.Reason))
	}
	return r
}

// WeakStoredKeys describes, in order, the active keys of the identity store that have a weak secret.
func (v *Verifier) WeakStoredKeys(isWeak func(secret string) bool) (keys []string) {
	w := v.view()
	if !w.serves() {
		return nil
	}
	for e := range w.stored.All() {
		if e.Kind() != identity.Key || !e.Active() || !isWeak(e.Get(identity.Secret)) {
			continue
		}
		if user := w.stored.ByID(e.Get(identity.Owner)); user != nil && !user.Deleted() {
			keys = append(keys, e.Get(identity.AccessKeyID)+" of user "+w.stored.Name(user))
		}
	}
	slices.Sort(keys)
	return keys
}

func (c *contents) reviewKeys(isWeak func(secret string) bool) Review {
	r := Review{WeakSessionKey: slices.ContainsFunc(c.sessionKeys, isWeak)}
	for _, key := range c.keys {
		r.FullAccess = r.FullAccess || key.Principal.Unlimited
		if isWeak(key.Secret) {
			r.WeakUsers = append(r.WeakUsers, key.Profile)
		}
	}
	slices.Sort(r.WeakUsers)
	r.WeakUsers = slices.Compact(r.WeakUsers)
	return r
}

// refuseExamples fails if anyone can know one of the secrets. isExample may be nil.
func (c *contents) refuseExamples(isExample func(secret string) bool) error {
	if isExample == nil {
		return nil
	}
	const force = ". To keep it for a demo, or until clients have new keys, set --insecure-example-secrets"
	switch r := c.reviewKeys(isExample); {
	case len(r.WeakUsers) > 0:
		return fmt.Errorf("the secret access key of %s is a published example: replace it with the output of openssl rand -hex 20"+force, strings.Join(r.WeakUsers, ", "))
	case r.WeakSessionKey:
		return errors.New("one of the SessionKeys is a published example: replace it with the output of openssl rand -hex 32" + force)
	}
	return nil
}
