package policy

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

// Document is a parsed identity-based or resource-based policy. It is immutable.
type Document struct {
	kind       kind
	statements []statement
	// variables is set if the policy's version supports them.
	variables bool
	// session is set, in place of statements, by ParseSession.
	session *Document
}

type statement struct {
	// text is the statement as it was written, in which Account looks for IDs.
	text  *statementText
	name  string
	allow bool
	// principals is the Principal element. It is nil in an identity-based policy.
	principals         principals
	actions, resources patterns
	conditions         []condition
	usesTags           bool
	usesServiceKeys    bool
	// allowsUnknownAction marks an Allow with a DynamoDB action that does not exist.
	allowsUnknownAction bool
	// ignored marks a statement that has a condition key of a service that is not served.
	ignored bool
	// bindings are those of the whole policy.
	bindings Bindings
}

// Parse parses an identity-based policy.
func Parse(text []byte) (*Document, error) {
	d := new(Document)
	return d, Unmarshal(text, d)
}

// ParseResource reads a policy of a resource, whose statements name principals. It may be an encoded Bound.
func ParseResource(text []byte) (*Document, error) {
	b, err := DecodeBound(string(text))
	if err != nil {
		return nil, err
	}
	var read documentText
	if err := Unmarshal([]byte(b.Text), &read); err != nil {
		return nil, err
	}
	d, err := read.compile(ofResource)
	if err != nil {
		return nil, err
	}
	return d.WithBindings(b.Bindings), nil
}

// Trust is a role's trust policy, which says who may assume it. Its statements name principals but no resource,
// because that is the role.
type Trust struct{ Document }

// UnmarshalJSONFrom reads it.
func (t *Trust) UnmarshalJSONFrom(dec *jsontext.Decoder) error { return t.read(dec, ofRole) }

// kind is the type of a policy.
type kind uint8

const (
	ofUsers kind = iota
	ofResource
	ofRole
)

// Unmarshal decodes JSON with the strictness that policies require: an unknown or duplicate member is an error that
// gives its position. The JSON may contain Documents at any depth.
func Unmarshal(text []byte, into any) error {
	err := json.Unmarshal(text, into, strict)
	var wrong *json.SemanticError
	if !errors.As(err, &wrong) || wrong.Err == nil {
		return err
	}
	for inner := wrong; errors.As(inner.Err, &inner); {
		wrong = inner // it has the most precise position
	}
	if wrong.Err == nil {
		return err
	}
	if wrong.JSONPointer == "" {
		return wrong.Err
	}
	return fmt.Errorf("%s: %w", strings.ReplaceAll(string(wrong.JSONPointer[1:]), "/", "."), wrong.Err)
}

var strict = json.RejectUnknownMembers(true)

// The elements of a policy as they are written.
type (
	documentText struct {
		Version   string
		ID        string `json:"Id"`
		Statement list[statementText]
	}
	statementText struct {
		Sid                   string
		Effect                string
		Principal             principals
		Action, NotAction     list[string]
		Resource, NotResource list[string]
		Condition             map[string]map[string]list[scalar]
	}
)

// list is one value or an array of them.
type list[T any] []T

// UnmarshalJSONFrom accepts both forms.
func (l *list[T]) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	if dec.PeekKind() == '[' {
		return json.UnmarshalDecode(dec, (*[]T)(l), strict)
	}
	*l = make([]T, 1)
	return json.UnmarshalDecode(dec, &(*l)[0], strict)
}

// scalar is a value in a condition. Booleans and numbers may be quoted or not.
type scalar string

// UnmarshalJSONFrom accepts both forms.
func (s *scalar) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	t, err := dec.ReadToken()
	if err != nil {
		return err
	}
	switch t.Kind() {
	case '"', '0', 't', 'f':
		*s = scalar(t.String())
		return nil
	default:
		return errors.New("a condition value must be a string, a number, true or false")
	}
}

// UnmarshalJSONFrom parses an identity-based policy.
func (d *Document) UnmarshalJSONFrom(dec *jsontext.Decoder) error { return d.read(dec, ofUsers) }

func (d *Document) read(dec *jsontext.Decoder, k kind) error {
	var text documentText
	if err := json.UnmarshalDecode(dec, &text, strict); err != nil {
		return err
	}
	read, err := text.compile(k)
	if err == nil {
		*d = *read
	}
	return err
}

// compile converts a policy's JSON form to a Document.
func (t *documentText) compile(k kind) (*Document, error) {
	versions := []string{"", "2008-10-17", "2012-10-17"}
	if !slices.Contains(versions, t.Version) {
		return nil, fmt.Errorf(`unsupported Version %q: use "2012-10-17"`, t.Version)
	}
	if len(t.Statement) == 0 {
		return nil, errors.New("a policy needs a Statement")
	}
	d := &Document{kind: k, variables: t.Version == versions[2]}
	for i := range t.Statement {
		text := &t.Statement[i]
		s, err := text.compile(k, d.variables)
		key, unknown := errors.AsType[unknownKeyError](err)
		usesIAMKeys := err == nil && text.usesKey(isIAMKey)
		if (unknown && key.ofOtherService() || usesIAMKeys) && !s.isServed() {
			s, err = statement{allow: s.allow, ignored: true, usesServiceKeys: s.usesServiceKeys}, nil // without actions, it matches nothing
		}
		if err != nil {
			return nil, fmt.Errorf("statement %s: %w", text.name(i), err)
		}
		s.text, s.name, s.usesTags = text, cmp.Or(text.Sid, fmt.Sprint(i+1)), text.usesKey(isTagKey)
		d.statements = append(d.statements, s)
	}
	return d, nil
}

// fit rejects a statement that lacks an element which its kind of policy requires, or has one that it forbids.
func (t *statementText) fit(k kind) error {
	switch {
	case k != ofUsers && t.Principal == nil:
		return errors.New("Principal is required")
	case k == ofUsers && t.Principal != nil:
		return errors.New("an identity-based policy cannot have a Principal")
	case k == ofResource && slices.ContainsFunc(t.Principal, isService):
		return errors.New("only a trust policy can have Principal.Service")
	case k == ofRole && slices.ContainsFunc(t.Principal, isUniqueID):
		return errors.New("Principal has the ID of a deleted user or role: remove it, or write an ARN")
	case k == ofRole && len(t.Resource)+len(t.NotResource) > 0:
		return errors.New("a trust policy cannot have a Resource")
	}
	return nil
}

// name identifies the i-th statement in error messages.
func (t *statementText) name(i int) string {
	if t.Sid != "" {
		return fmt.Sprintf("%q", t.Sid)
	}
	return fmt.Sprint(i + 1)
}

func (t *statementText) compile(k kind, variables bool) (s statement, err error) {
	if err := t.fit(k); err != nil {
		return s, err
	}
	resources := t.Resource
	if k == ofRole {
		resources = list[string]{"*"}
	}
	if k == ofResource {
		t.Effect = normalEffect(t.Effect) // DynamoDB ignores its case, but IAM does not
	}
	if t.Effect != "Allow" && t.Effect != "Deny" {
		return s, fmt.Errorf("the Effect is %q, not Allow or Deny", t.Effect)
	}
	s.allow, s.principals = t.Effect == "Allow", t.Principal
	if err = s.readActions(t, k); err != nil {
		return s, err
	}
	if s.resources, err = readResources(resources, t.NotResource, variables); err != nil {
		return s, err
	}
	s.addUnpadded()
	s.conditions, err = s.readConditions(t.Condition, variables)
	return s, err
}

// either returns an element or its negated form. A statement must have exactly one of them.
func either(name string, is, not []string) ([]string, bool, error) {
	if (len(is) == 0) == (len(not) == 0) {
		return nil, false, fmt.Errorf("specify either %s or Not%s", name, name)
	}
	return append(is, not...), len(not) > 0, nil
}

var isActionName = regexp.MustCompile(`^[a-z0-9*?]+$`).MatchString

// readActions accepts a DynamoDB action that does not exist only where it grants nothing and IAM accepts it too: in the
// Action of an Allow, except in a resource policy.
func (s *statement) readActions(t *statementText, k kind) error {
	texts, negated, err := either("Action", t.Action, t.NotAction)
	s.actions.not = negated
	for _, text := range texts {
		service, name, ok := strings.Cut(strings.ToLower(text), ":")
		if text != "*" && !ok {
			return fmt.Errorf("the Action %q needs a service prefix, as in dynamodb:GetItem", text)
		}
		action, err := readPattern(name, true, false)
		if err != nil {
			return err
		}
		if service == "dynamodb" && !slices.ContainsFunc(actions, action[0].text.match) {
			if !s.allow || negated || k == ofResource || !isActionName(name) {
				return fmt.Errorf("unknown Action %q; transactions and PartiQL use actions such as PutItem, ConditionCheckItem and PartiQLSelect", text)
			}
			s.allowsUnknownAction = true
		}
		if action, err = readPattern(strings.ToLower(text), true, false); err != nil {
			return err
		}
		s.actions.list = append(s.actions.list, action)
	}
	return err
}

func readResources(is, not []string, variables bool) (patterns, error) {
	texts, negated, err := either("Resource", is, not)
	p := patterns{not: negated}
	for _, text := range texts {
		if text != "*" && (!arn.Is(text) || strings.Count(text, ":") < 5 && !strings.HasSuffix(text, "*")) {
			return p, fmt.Errorf(`the Resource %q must be "*" or an ARN such as arn:aws:dynamodb:*:*:table/orders`, text)
		}
		resource, err := readPattern(text, true, variables)
		if err != nil {
			return p, err
		}
		p.list = append(p.list, resource)
	}
	return p, err
}
