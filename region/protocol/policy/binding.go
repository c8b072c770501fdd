package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// Binding says whom a name in a Principal element meant when its policy was saved. It is a stored format.
type Binding struct {
	// ID is the unique ID of the user or role. Without one, an Allow applies to the credentials file's user or role
	// of that name and to its imported copy, and a Deny applies to anybody of that name.
	ID string `json:"id,omitempty"`
	// File says that the credentials file's user or role of that name is meant too, although there is an ID.
	File bool `json:"file,omitzero"`
	// Denied is a further ID to which only a Deny applies, such as that of a stored user whom the file hides.
	Denied string `json:"denied,omitempty"`
	// Renamed is the Name.Key that a denied user has had since its last rename. The Deny applies to that name too
	// where the ID is unknown, as after a restore into another deployment.
	Renamed string `json:"renamed,omitempty"`
}

// Bindings are those of one policy, by Name.Key. A name without one is matched by its ARN.
type Bindings map[string]Binding

// Bound is a policy as it was saved, with its bindings.
type Bound struct {
	Text     string
	Bindings Bindings
}

// The stored form of a Bound is one text, so every copy of a policy has its bindings. No valid policy starts like it,
// and releases before cluster version 13 refuse it.
const (
	boundStart  = `{"Bindings":`
	boundMiddle = `,"Policy":`
	boundEnd    = `}`
)

// Encode returns the stored form, which ParseResource reads. Without bindings, it is the text itself.
func (b Bound) Encode() string {
	if len(b.Bindings) == 0 {
		return b.Text
	}
	return boundStart + b.Bindings.Encode() + boundMiddle + b.Text + boundEnd
}

// Encode returns JSON that is equal for equal bindings.
func (b Bindings) Encode() string {
	text, _ := json.Marshal(b, json.Deterministic(true)) // its strings come from valid JSON
	return string(text)
}

// DecodeBound reads the stored form of a policy.
func DecodeBound(stored string) (Bound, error) {
	rest, ok := strings.CutPrefix(stored, boundStart)
	if !ok {
		return Bound{Text: stored}, nil
	}
	var b Bound
	dec := jsontext.NewDecoder(strings.NewReader(rest))
	if err := json.UnmarshalDecode(dec, &b.Bindings, strict); err != nil {
		return Bound{}, fmt.Errorf("read the IDs of its principals: %w", err)
	}
	rest, hasMiddle := strings.CutPrefix(rest[dec.InputOffset():], boundMiddle)
	if b.Text, ok = strings.CutSuffix(rest, boundEnd); !ok || !hasMiddle {
		return Bound{}, fmt.Errorf("no policy follows the IDs of its %d principals", len(b.Bindings))
	}
	return b, nil
}

// WithBindings returns a document whose principals are bound.
func (d *Document) WithBindings(b Bindings) *Document {
	if len(b) == 0 {
		return d
	}
	bound := *d
	bound.statements = slices.Clone(d.statements)
	for i := range bound.statements {
		bound.statements[i].bindings = b
	}
	return &bound
}

func (d *Document) hasIDs() bool {
	return slices.ContainsFunc(d.statements, func(s statement) bool { return s.bindings != nil || slices.ContainsFunc(s.principals, isUniqueID) })
}

// Name is a user, a role or a role session in a Principal element.
type Name struct {
	ARN, Account string
	// Key is the resource part of the ARN, which is the same under each alias of the account.
	Key string
	// Name is that of the user or role, without a path. It is empty if the ARN cannot be anybody's.
	Name string
	// IsRole is set for a role or a session. Session is the name of the latter.
	IsRole  bool
	Session string
	// Allowed and Denied say which statements of the policy have the name.
	Allowed, Denied bool
}

// parseName reports false for any other principal. It does not allocate.
func parseName(text string) (n Name, ok bool) {
	service, rest, _ := strings.Cut(text, "::")
	account, resource, _ := strings.Cut(rest, ":")
	kind, rest, _ := strings.Cut(resource, "/")
	n = Name{ARN: text, Account: account, Key: resource, IsRole: kind != "user"}
	switch {
	case isService(text), kind != "user" && kind != "role" && kind != "assumed-role":
		return n, false
	case (kind == "assumed-role") != (service == "arn:aws:sts"):
		n.Key = text // it must not share the binding of the correct ARN
	case kind != "assumed-role":
		n.Name = baseName(rest)
	default:
		if role, session, _ := strings.Cut(rest, "/"); session != "" {
			n.Name, n.Session = role, session
		}
	}
	return n, true
}

func baseName(path string) string { return path[strings.LastIndexByte(path, '/')+1:] }

// Names returns the account's users, roles and sessions that d has as principals, each once. It includes the IDs of deleted ones.
func (a Account) Names(d *Document) []Name {
	var names []Name
	positions := map[string]int{}
	for i := range d.statements {
		s := &d.statements[i]
		for _, text := range s.principals {
			if !s.allow {
				text = strings.TrimFunc(text, isBlank) // as in addUnpadded
			}
			n, ok := parseName(text)
			if isUniqueID(text) {
				n = Name{ARN: text, Key: text}
			} else if !ok || n.Account != a.id() && !slices.Contains(a.Aliases, n.Account) {
				continue
			}
			at, seen := positions[text]
			if !seen {
				at, positions[text], names = len(names), len(names), append(names, n)
			}
			names[at].Allowed, names[at].Denied = names[at].Allowed || s.allow, names[at].Denied || !s.allow
		}
	}
	return names
}

var isPrincipalPointer = regexp.MustCompile(`^/Statement(/\d+)?/Principal/(AWS|Federated)(/\d+)?$`).MatchString

// ReplacePrincipals replaces some principals of a valid policy, and leaves all other bytes as they are.
func ReplacePrincipals(text string, replacements map[string]string) (string, error) {
	if len(replacements) == 0 {
		return text, nil
	}
	var out []byte
	dec, copied := jsontext.NewDecoder(strings.NewReader(text)), 0
	for {
		before := int(dec.InputOffset())
		token, err := dec.ReadToken()
		if err != nil {
			return "", err
		}
		if dec.StackDepth() == 0 {
			return string(out) + text[copied:], nil
		}
		replacement, ok := replacements[token.String()]
		if !ok {
			replacement, ok = replacements[strings.TrimFunc(token.String(), isBlank)]
		}
		if !ok || !isPrincipalPointer(string(dec.StackPointer())) {
			continue
		}
		start := before + strings.IndexByte(text[before:], '"')
		if out, err = jsontext.AppendQuote(append(out, text[copied:start]...), replacement); err != nil {
			return "", err
		}
		copied = int(dec.InputOffset())
	}
}
