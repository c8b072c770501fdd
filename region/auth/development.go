package auth

import (
	"cmp"
	"crypto/rand"
	"net/http"
	"strings"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// This file is about a Verifier with Options.AcceptAny. It issues keys and sessions too, and tells them from made-up ones.

// issuedMark follows the first four letters of the access key IDs that such a Verifier issues. A key is thus
// recognized where nothing is stored about it: after a reset, or in a region that has not received it yet.
const issuedMark = "RTDB"

// memberMark follows it in the keys of member accounts. The random part of an ID has no such character.
const memberMark = "0"

// publicSessionKey encrypts its session tokens, so that they are valid in all regions and after a restart. Whoever
// could forge one has full access anyway. It is shorter than minSessionKey, so no credentials file can have it.
const publicSessionKey = "any credentials"

// NewAccessKeyID returns the ID for a user's new key. member is empty for the management account.
func (v *Verifier) NewAccessKeyID(member string) string { return v.newID("AKIA", member) }

func (v *Verifier) newID(kind, member string) string {
	if v.o.AcceptAny && member != "" {
		kind += issuedMark + memberMark
	} else if v.o.AcceptAny {
		kind += issuedMark
	}
	return (kind + rand.Text())[:20]
}

// IsMarked reports whether an access key ID shows that a Verifier with Options.AcceptAny has issued it.
func IsMarked(accessKeyID string) bool {
	return strings.HasPrefix(accessKeyID, "AKIA"+issuedMark) || strings.HasPrefix(accessKeyID, "ASIA"+issuedMark)
}

func isMarkedAsMember(accessKeyID string) bool {
	return IsMarked(accessKeyID) && strings.HasPrefix(accessKeyID[len("AKIA"+issuedMark):], memberMark)
}

// exempts reports whether a request has full access, whatever its signature.
func (v *Verifier) exempts(r *http.Request) bool {
	if !v.o.AcceptAny || !v.o.CheckIssued {
		return v.o.AcceptAny
	}
	id, stored := SignedAccessKey(r), v.view().stored
	return !IsMarked(id) && (stored == nil || !stored.HasOrHad(id))
}

// Describe returns the caller of a request that has been verified. One with full access is the user or session whose
// key it names, or else the account's root. The result must not be used to authorize anything.
func (v *Verifier) Describe(service string, r *awsjson.Request) *policy.Principal {
	if r.Caller != nil {
		return r.Caller
	}
	c, _ := v.claim(service, r.HTTP) // after an error, it has no key
	return cmp.Or(c.key.Principal, &policy.Principal{ARN: arn.IAM(v.o.Account, "root"), ID: v.o.Account})
}
