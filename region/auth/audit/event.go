package audit

import (
	"unicode/utf16"
	"unicode/utf8"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/protocol/printable"
)

// maxField bounds the encoded size of a field. It fits the longest valid index ARN.
const maxField = 1024

// SetCaller records who made the request. p may be nil.
func (e *Event) SetCaller(p *policy.Principal) {
	if p != nil {
		e.Principal, e.AccessKey, e.Provider, e.Subject = p.ARN, p.Key, p.Provider, p.Subject
	}
}

func (e *Event) fields() []*string {
	return []*string{&e.Region, &e.Node, &e.Principal, &e.AccessKey, &e.Provider, &e.Subject, &e.Source, &e.Operation, &e.Resource, &e.RelatedResource, &e.Request, &e.Outcome}
}

// truncate bounds every field, because even unauthenticated callers choose some of them.
func (e *Event) truncate() {
	for _, field := range e.fields() {
		size := 0
		for i, r := range *field {
			if size += encodedSize(r); size > maxField {
				*field, e.Truncated = (*field)[:i], true
				break
			}
		}
	}
}

// encodedSize is an upper bound of the bytes that r takes in a JSON string.
func encodedSize(r rune) int {
	switch r {
	case '"', '\\', '<', '>', '&', utf8.RuneError:
		return len(`\u0000`)
	}
	if printable.NeedsEscape(r) {
		return utf16.RuneLen(r) * len(`\u0000`)
	}
	return utf8.RuneLen(r)
}
