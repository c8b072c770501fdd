package identity

import (
	"fmt"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

// statement is a policy's statement as it was written. A comparison of two may miss that one is narrower, but never
// takes a wider one for narrower.
type statement struct {
	Sid, Effect                                         string
	Principal, Action, NotAction, Resource, NotResource values
	Condition                                           map[string]map[string]values

	// version decides whether variables are replaced. For a document that cannot be read, it is the whole text.
	version string
}

// values has the strings of an element. Each of a Principal follows its type.
type values []string

// UnmarshalJSONFrom reads a scalar, or an array or object of values.
func (v *values) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	if dec.PeekKind() == '{' {
		var byType map[string]values
		err := json.UnmarshalDecode(dec, &byType)
		for name, list := range byType {
			for _, value := range list {
				*v = append(*v, name+" "+value)
			}
		}
		return err
	}
	if dec.PeekKind() == '[' {
		var lists []values
		err := json.UnmarshalDecode(dec, &lists)
		*v = slices.Concat(lists...)
		return err
	}
	token, err := dec.ReadToken()
	*v = values{token.String()}
	return err
}

// readStatements returns both an Allow and a Deny for a document that it cannot read.
func readStatements(text string) []statement {
	var document struct {
		Version   string
		Statement jsontext.Value
	}
	var all []statement
	err := json.Unmarshal([]byte(text), &document)
	if document.Statement.Kind() == '{' {
		document.Statement = slices.Concat([]byte("["), document.Statement, []byte("]"))
	}
	if err != nil || json.Unmarshal(document.Statement, &all, json.RejectUnknownMembers(true)) != nil {
		return []statement{{Effect: "Allow", version: text}, {Effect: "Deny", version: text}}
	}
	for i := range all {
		all[i].version = document.Version
	}
	// An Allow of only some items or attributes also refuses the requests that reveal all: see policy.Restricts.
	for _, s := range all {
		if s.allows() && s.selectsItemData() {
			s.Effect, s.Condition = "Restrict", nil
			all = append(all, s)
		}
	}
	return all
}

func (s statement) allows() bool { return s.Effect == "Allow" }

func (s statement) selectsItemData() bool {
	for _, byKey := range s.Condition {
		for key := range byKey {
			if _, isKey := policy.PartitionKeyPosition(strings.ToLower(key)); isKey || strings.EqualFold(key, "dynamodb:Attributes") {
				return true
			}
		}
	}
	return false
}

// concernsRoles reports whether s may be about assuming a role.
func (s statement) concernsRoles() bool {
	return s.Effect != "Restrict" && (len(s.Action) == 0 || slices.ContainsFunc(s.Action, func(action string) bool {
		service, _, _ := strings.Cut(strings.ToLower(action), ":")
		return strings.ContainsAny(service, "*?") || strings.Contains(service, "sts")
	}))
}

// text has all condition keys and variables of s.
func (s statement) text() string {
	return fmt.Sprint(s.version, s.Resource, s.NotResource, s.Condition)
}

// fold gives texts that differ only in case the same form.
func fold(text string) string { return strings.ToUpper(strings.ToLower(text)) }

func mentions(text string, keys ...string) bool {
	text = fold(text)
	return slices.ContainsFunc(keys, func(key string) bool { return strings.Contains(text, fold(key)) })
}

// includes reports whether s has the effect of other on every request that other applies to. Of the wildcards, it
// understands only those for everything and for all actions of a service.
func (s statement) includes(other statement) bool {
	lacksAction := func(action string) bool {
		service, _, _ := strings.Cut(action, ":")
		return !slices.ContainsFunc(s.Action, func(own string) bool { return own == action || own == "*" || own == service+":*" && service != action })
	}
	if s.Effect != other.Effect || s.version != other.version || !s.Principal.hasAll(other.Principal) ||
		!slices.Equal(s.NotAction, other.NotAction) || slices.ContainsFunc(other.Action, lacksAction) ||
		!slices.Equal(s.NotResource, other.NotResource) || !slices.Contains(s.Resource, "*") && !s.Resource.hasAll(other.Resource) {
		return false
	}
	for operator, byKey := range s.Condition {
		for key, own := range byKey {
			more, fewer := own, other.Condition[operator][key]
			if strings.Contains(operator, "Not") {
				more, fewer = fewer, more
			}
			if len(fewer) == 0 || !more.hasAll(fewer) {
				return false
			}
			// A variable without a value can make the whole test fail, so one more is not always wider.
			if mentions(fmt.Sprint(more), "${") && !fewer.hasAll(more) {
				return false
			}
		}
	}
	return true
}

func (v values) hasAll(other values) bool {
	return !slices.ContainsFunc(other, func(value string) bool { return !slices.Contains(v, value) })
}
