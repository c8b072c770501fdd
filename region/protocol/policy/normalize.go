package policy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

// The elements of a resource policy, in the order in which DynamoDB returns them.
type (
	normalDocument[S any] struct {
		Version   string `json:",omitempty"`
		ID        string `json:"Id,omitempty"`
		Statement S
	}
	normalStatement struct {
		Sid                   string `json:",omitempty"`
		Effect                string
		Principal             jsontext.Value
		Action, NotAction     list[string]                       `json:",omitempty"`
		Resource, NotResource list[string]                       `json:",omitempty"`
		Condition             map[string]map[string]list[scalar] `json:",omitzero"`
	}
)

// MarshalJSONTo writes a list of one as its element.
func (l list[T]) MarshalJSONTo(enc *jsontext.Encoder) error {
	if len(l) == 1 {
		return json.MarshalEncode(enc, l[0])
	}
	return json.MarshalEncode(enc, []T(l))
}

// Normalize returns a resource policy as DynamoDB returns it: compact, with its elements in a fixed
// order, lists of one as strings, accounts as root ARNs and a Version. It allows and denies the same.
//
// If that form exceeds limit bytes, the result is text with only the case of its Effects corrected.
// Earlier releases can parse either result.
func Normalize(text string, limit int) (string, error) {
	if _, err := ParseResource([]byte(text)); err != nil {
		return "", err
	}
	var d normalDocument[list[normalStatement]]
	if err := Unmarshal([]byte(text), &d); err != nil {
		return "", err
	}
	for i := range d.Statement {
		s := &d.Statement[i]
		s.Effect = normalEffect(s.Effect)
		var err error
		if s.Principal, err = normalPrincipal(s.Principal); err != nil {
			return "", err
		}
	}
	// Like a policy without a Version, one of 2008 has no variables.
	out, err := json.Marshal(normalDocument[[]normalStatement]{cmp.Or(d.Version, "2008-10-17"), d.ID, d.Statement}, json.Deterministic(true))
	if err == nil && len(out) > limit {
		return correctEffects(text)
	}
	return string(out), err
}

// normalEffect corrects the case of Allow and Deny.
func normalEffect(effect string) string {
	for _, known := range []string{"Allow", "Deny"} {
		if strings.EqualFold(effect, known) {
			return known
		}
	}
	return effect
}

func normalPrincipal(value jsontext.Value) (jsontext.Value, error) {
	if value.Kind() == '"' {
		return value, nil
	}
	var of struct {
		AWS, Federated list[string] `json:",omitempty"`
	}
	if err := json.Unmarshal(value, &of); err != nil {
		return nil, err
	}
	var unique list[string]
	for _, name := range of.AWS {
		if isAccount(name) {
			name = arn.IAM(accountOf(name), "root")
		}
		if !slices.Contains(unique, name) {
			unique = append(unique, name)
		}
	}
	of.AWS = unique
	return json.Marshal(of)
}

// correctEffects applies normalEffect to a valid policy, and leaves all other bytes as they are.
func correctEffects(text string) (string, error) {
	var out strings.Builder
	dec, copied := jsontext.NewDecoder(strings.NewReader(text)), 0
	for {
		token, err := dec.ReadToken()
		if err != nil {
			return "", err
		}
		if dec.StackDepth() == 0 {
			return out.String() + text[copied:], nil
		}
		// No condition operator or key is named Effect, and no value is followed by a colon.
		end := int(dec.InputOffset())
		if token.Kind() != '"' || token.String() != "Effect" || !strings.HasPrefix(strings.TrimSpace(text[end:]), ":") {
			continue
		}
		if token, err = dec.ReadToken(); err != nil {
			return "", err
		}
		start := end + strings.IndexByte(text[end:], '"')
		out.WriteString(text[copied:start] + `"` + normalEffect(token.String()) + `"`)
		copied = int(dec.InputOffset())
	}
}
