package ingest

import (
	"strings"

	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// SpaceOf returns an account's own part of a space of the system table. member is empty for the management account.
func SpaceOf(space, member string) string {
	if member == "" {
		return space
	}
	return space + "/accounts/" + member
}

// RequireGrant refuses a member account unless the operator has granted it all keys of a bucket that start with
// prefix. It precedes the other checks of the bucket, so that a refusal tells nothing about it. Those refuse ".."
// and the archive, whatever the grant.
func RequireGrant(accounts *auth.Verifier, member, bucket, prefix string) error {
	if member == "" {
		return nil
	}
	// With the *, a grant of one exact key does not cover the keys that start like it.
	a, keys := accounts.Member(member), bucket+"/"+prefix+"*"
	if a.MayUse(identity.Bucket, bucket) || a.MayUse(identity.Bucket, keys) {
		return nil
	}
	return awsjson.NewException("AccessDeniedException",
		"Account %s has no grant for %q. An operator can give it one with roundtable account grant", member, keys)
}

// WithShortName replaces the catalog's name of a table in a job's message by the one that its clients use.
func WithShortName(message, table string) string {
	_, short := schema.SplitName(table)
	return strings.ReplaceAll(message, table, short)
}
