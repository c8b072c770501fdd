package policy

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
)

// Principal is the identity of a caller.
type Principal struct {
	// ARN names the principal: arn:aws:iam::000000000000:user/orders.
	ARN string
	// User is the user's name. For an assumed role it is empty, and Role is the role's ARN.
	User, Role string
	// Member is the ID of the principal's account, or empty for the management account.
	Member string
	// Key is the id of the access key that the request is signed with.
	Key string
	// Tags are the principal's, by their names in lower case.
	Tags map[string]string
	// Policies say what the principal may do.
	Policies []*Document
	// Unlimited principals may do everything that no resource policy denies.
	Unlimited bool
	// Provider, Subject and Audience are the verified claims of a web identity, empty for other
	// callers. Provider is the issuer URL without its scheme.
	Provider, Subject, Audience string
	// Chained marks a session that was started from another session. It keeps the claims for the
	// audit log, but they are not condition keys.
	Chained bool
	// UnknownClaims marks a session that may belong to a web identity, but whose issuer did not
	// record claims. A test of a claim then matches in a Deny and fails in an Allow.
	UnknownClaims bool
	// EarliestIssue and LatestIssue bound the time at which a session was issued. They are equal if its token
	// records the time.
	EarliestIssue, LatestIssue time.Time
	// ID is the unique ID of a user or role that the IAM API has created. It is empty for any other.
	ID string
	// Origin identifies the long-term key that signed the request, or that started its session. It is empty
	// for a web identity.
	Origin string
	// Stored is nil for a user or role of the credentials file.
	Stored *Stored
	// Hides is the ID of the stored user that has the name of this user of the credentials file, if there is one.
	Hides string
}

// Stored describes a user or role of the identity store, for the policies that are bound to it.
type Stored struct {
	ID string
	// FirstARN is the ARN that it had before any rename.
	FirstARN string
	// Imported says that it is the copy of the credentials file's user or role with FirstARN.
	Imported bool
	// Knows reports whether the store has or had an ID. A policy from another deployment's backup has others.
	Knows func(id string) bool
}

// Account returns the principal's account number. A web identity has none until it assumes a role.
func (p *Principal) Account() string {
	if isProvider(p.ARN) {
		return ""
	}
	return accountOf(p.ARN)
}

// UserID returns a user's ID, or ROLE:SESSION for an assumed role. The name stands in for a missing ID.
func (p *Principal) UserID() string {
	if p.Role == "" {
		return cmp.Or(p.ID, p.User)
	}
	_, rest, _ := strings.Cut(p.ARN, "/")
	role, session, _ := strings.Cut(rest, "/")
	return cmp.Or(p.ID, role) + ":" + session
}

// isProvider looks at the start of the ARN's resource, because a user's path may have any text.
func isProvider(name string) bool {
	a, _ := arn.Parse(name)
	return strings.HasPrefix(a.Resource, "oidc-provider/")
}

// accountOf returns the account number in an IAM or STS ARN, or in an account principal.
func accountOf(name string) string {
	if _, rest, ok := strings.Cut(name, "::"); ok {
		name = rest
	}
	account, _, _ := strings.Cut(name, ":")
	return account
}

// principals are the Principal of a statement: * for everybody, ARNs, and accounts.
type principals []string

var (
	isAccount = regexp.MustCompile(`^(arn:aws:iam::)?[0-9]{12}(:root)?$`).MatchString
	// isUniqueID matches what a policy shows for a deleted user or role. It means nobody.
	isUniqueID     = regexp.MustCompile(`^(AIDA|AROA)[A-Z0-9]{16,}(:.+)?$`).MatchString
	isPrincipalARN = regexp.MustCompile(`^arn:aws:(iam|sts)::[0-9]{12}:(user|role|assumed-role|oidc-provider)/[^*?]+$`).MatchString
)

// UnmarshalJSONFrom reads "*", or {"AWS": [...]}, {"Federated": [...]} and {"Service": [...]}.
func (p *principals) UnmarshalJSONFrom(dec *jsontext.Decoder) error {
	var of struct{ AWS, Federated, Service list[string] }
	var err error
	if dec.PeekKind() == '"' {
		of.AWS = list[string]{""}
		err = json.UnmarshalDecode(dec, &of.AWS[0])
		if err == nil && of.AWS[0] != "*" {
			return fmt.Errorf(`%q is neither "*" nor {"AWS": ...}`, of.AWS[0])
		}
	} else {
		err = json.UnmarshalDecode(dec, &of, strict)
	}
	if err != nil {
		return err
	}
	names := principals(slices.Concat(of.AWS, of.Federated))
	if len(names)+len(of.Service) == 0 {
		return errors.New("at least one principal is required")
	}
	for _, name := range names {
		if name != "*" && !isAccount(name) && !isPrincipalARN(name) && !isUniqueID(name) {
			return fmt.Errorf("%q is not a principal such as arn:aws:iam::000000000000:user/orders", name)
		}
	}
	for _, name := range of.Service {
		names = append(names, servicePrefix+name)
	}
	*p = names
	return nil
}

// appliesTo reports whether a statement's principals match the caller. accounts says whether an account principal
// matches every caller in it. That depends on the statement: an Allow for an account only delegates the decision to the
// caller's own policies.
func (s *statement) appliesTo(caller *Principal, accounts bool) bool {
	return s.principals == nil || slices.ContainsFunc(s.principals, func(name string) bool {
		return name == "*" || s.names(name, caller) || accounts && isAccount(name) && accountOf(name) == caller.Account()
	})
}

// appliesToForeign is appliesTo for a caller of another account. That account decides who has which of its ARNs, so
// they are not bound. An Allow for everybody has to name the account in a condition.
func (s *statement) appliesToForeign(caller *Principal) bool {
	return s.principals == nil || slices.ContainsFunc(s.principals, func(name string) bool {
		if name == "*" {
			return !s.allow || s.requiresAccount(caller.Account())
		}
		return name == caller.ARN || name == caller.Role || isAccount(name) && accountOf(name) == caller.Account() ||
			!s.allow && caller.Stored != nil && name == caller.Stored.FirstARN
	})
}

// requiresAccount reports whether a condition compares the caller with an account's ID, or with an ARN that has it.
func (s *statement) requiresAccount(id string) bool {
	for name, byKey := range s.text.Condition {
		op, _ := readOperator(name) // the statement has been compiled
		for key, values := range byKey {
			if key = strings.ToLower(key); !op.negated && (key == "aws:principalaccount" || key == "aws:principalarn") &&
				slices.ContainsFunc(values, func(v scalar) bool { return id != "" && accountOf(string(v)) == id }) {
				return true
			}
		}
	}
	return false
}

// names reports whether an ARN in a statement's Principal means the caller.
func (s *statement) names(text string, caller *Principal) bool {
	hasARN := text == caller.ARN || text == caller.Role
	n, ok := parseName(text)
	if !ok || n.Account != accountOf(caller.ARN) || n.IsRole != (caller.Role != "") || n.Session != "" && !hasARN {
		return hasARN
	}
	b, bound := s.bindings[n.Key]
	switch {
	case !s.allow:
		return b.denies(&n, caller, hasARN)
	case bound:
		return b.allows(&n, caller, hasARN)
	}
	return hasARN
}

func (b Binding) allows(n *Name, caller *Principal, hasARN bool) bool {
	switch stored := caller.Stored; {
	case stored == nil:
		return hasARN && (b.ID == "" || b.File)
	case b.ID != "":
		return b.ID == stored.ID
	default:
		return stored.Imported && (n.ARN == stored.FirstARN || n.IsRole && hasARN)
	}
}

// denies falls back on the name wherever IDs cannot tell two namesakes apart, so that no Deny is lost.
func (b Binding) denies(n *Name, caller *Principal, hasARN bool) bool {
	has := func(id string) bool { return id != "" && (id == b.ID || id == b.Denied) }
	stored := caller.Stored
	if stored == nil {
		return hasARN || has(caller.Hides) || b.ID != "" && strings.EqualFold(n.Name, cmp.Or(caller.User, baseName(caller.Role))) ||
			b.Renamed != "" && strings.EqualFold(baseName(b.Renamed), caller.User)
	}
	named := hasARN || n.ARN == stored.FirstARN || b.isRenamedTo(caller.ARN) || b.isRenamedTo(stored.FirstARN)
	return has(stored.ID) || named && (b.ID == "" || !stored.Knows(b.ID))
}

func (b Binding) isRenamedTo(userARN string) bool {
	if b.Renamed == "" {
		return false
	}
	n, _ := parseName(userARN)
	return n.Key == b.Renamed
}
