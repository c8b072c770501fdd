package policy

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
)

// Account is one that has policies.
type Account struct {
	// ID is the account ID in all ARNs. Empty means 000000000000.
	ID string
	// Aliases are other IDs that policies and requests may use for the same account.
	Aliases []string
	// Member is false for the management account.
	Member bool
	// Exists, if set, reports whether the deployment has another account.
	Exists func(id string) bool
}

func (a Account) id() string { return cmp.Or(a.ID, cluster.DefaultAccount) }

// IsAccountID reports whether a text has the form of an account's ID.
func IsAccountID(text string) bool { return len(text) == 12 && strings.Trim(text, "0123456789") == "" }

// Validate returns an error that names the setting if an ID is malformed.
func (a Account) Validate() error {
	const rule = "it must have 12 digits, with any leading zeros and without hyphens"
	if !IsAccountID(a.id()) {
		return fmt.Errorf("--account-id %q is not an account ID: %s", a.ID, rule)
	}
	for _, alias := range a.Aliases {
		if !IsAccountID(alias) {
			return fmt.Errorf("%q in --account-id-aliases is not an account ID: %s", alias, rule)
		}
	}
	return nil
}

// Resolve returns a document in which whatever d says about an alias also applies to the account. It returns d
// itself if d names no alias.
func (a Account) Resolve(d *Document) *Document {
	if len(a.Aliases) == 0 || d == nil {
		return d
	}
	if d.session != nil {
		if session := a.Resolve(d.session); session != d.session {
			return &Document{session: session}
		}
		return d
	}
	resolved := d
	for i := range d.statements {
		s := &d.statements[i]
		if s.ignored {
			continue
		}
		text, changed := s.text.clone(), false
		text.editAccountLists(func(names []string, _ bool) []string {
			all := a.withResolved(names)
			changed = changed || len(all) > len(names)
			return all
		})
		if !changed {
			continue
		}
		compiled, err := text.compile(d.kind, d.variables)
		if err != nil {
			panic(fmt.Sprintf("policy: another account ID made a statement invalid: %v", err))
		}
		if resolved == d {
			resolved = &Document{kind: d.kind, variables: d.variables, statements: slices.Clone(d.statements)}
		}
		r := &resolved.statements[i]
		r.principals, r.resources, r.conditions = compiled.principals, compiled.resources, compiled.conditions
	}
	return resolved
}

// withResolved adds the account's own form of each name that has an alias. The original stays, because
// aws:ResourceAccount can be that of a Kinesis stream on AWS.
func (a Account) withResolved(names []string) []string {
	all := slices.Clip(names)
	for _, name := range names {
		if id, own, ok := a.translate(name); ok && slices.ContainsFunc(a.Aliases, matcher(id)) {
			all = append(all, own)
		}
	}
	return all
}

// Check returns an error if the ID of an unknown account makes d weaker than it reads: a Deny would apply to more,
// or an Allow to less, if it had this account's ID. The error says what to do. d need not be resolved.
func (a Account) Check(d *Document) error {
	if d.session != nil {
		d = d.session
	}
	for i := range d.statements {
		s := &d.statements[i]
		if s.ignored || !s.isServed() {
			continue
		}
		var err error
		s.text.clone().editAccountLists(func(names []string, negated bool) []string {
			if err == nil && negated == s.allow {
				err = a.checkNames(s, a.withResolved(names))
			}
			return names
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkNames checks a list that takes permissions away.
func (a Account) checkNames(s *statement, names []string) error {
	for _, name := range names {
		id, own, ok := a.translate(name)
		if !ok || slices.Contains(names, own) || a.Exists != nil && a.Exists(id) {
			continue
		}
		verb := "denies"
		if s.allow {
			verb = "excludes"
		}
		err := fmt.Errorf("statement %s %s %q, which has no effect, because the account here is %s, not %s. Write %[4]s instead, or remove it", s.name, verb, name, a.id(), id)
		if a.Member {
			return err
		}
		return fmt.Errorf("%w. If %s is your AWS account, you can also start all nodes with it in --account-id-aliases, or create the deployment with it as --account-id", err, id)
	}
	return nil
}

var (
	// accountField finds the service and the account in an ARN, or a bare account.
	accountField = regexp.MustCompile(`^\s*(?:arn:[^:]*:([^:]*):[^:]*:)?\s*([0-9*?]*[0-9][0-9*?]*)\s*(:|$)`)
	variableText = regexp.MustCompile(`\$\{[^}]*\}`)
)

// accountServices have resources in the deployment's account. A Kinesis stream is in the operator's AWS account.
var accountServices = strings.Fields("application-autoscaling cloudwatch dynamodb iam kms lambda roundtable sts")

// translate returns the ID in a name that has another one than the account's own, and the name with the own ID.
// The ID may contain wildcards.
func (a Account) translate(name string) (id, own string, ok bool) {
	masked := variableText.ReplaceAllStringFunc(name, func(v string) string { return strings.Repeat("_", len(v)) }) // it has a colon
	at := accountField.FindStringSubmatchIndex(masked)
	if at == nil {
		return "", "", false
	}
	isARN, id, rest := at[2] >= 0, name[at[4]:at[5]], name[at[5]:]
	if matcher(id)(a.id()) || isARN && !slices.ContainsFunc(accountServices, matcher(strings.TrimSpace(masked[at[2]:at[3]]))) {
		return "", "", false
	}
	if isARN && rest == "" && strings.HasSuffix(id, "*") {
		rest = ":*" // the wildcard also stands for the resource
	}
	return id, name[:at[4]] + a.id() + rest, true
}

// matcher matches a text with wildcards but no variables.
func matcher(text string) func(string) bool {
	p, err := readPattern(text, true, false)
	return func(value string) bool { return err == nil && p[0].text.match(value) }
}

// accountKeys are the condition keys whose value is the account or one of its ARNs.
var accountKeys = setOf(`aws:federatedprovider aws:principalaccount aws:principalarn aws:resourceaccount iam:policyarn
	kms:calleraccount lambda:functionarn s3:resourceaccount`)

// clone copies what editAccountLists changes.
func (t *statementText) clone() *statementText {
	c := *t
	c.Condition = make(map[string]map[string]list[scalar], len(t.Condition))
	for op, byKey := range t.Condition {
		c.Condition[op] = maps.Clone(byKey)
	}
	return &c
}

// editAccountLists replaces each list that can name an account. negated says that the statement applies to what
// is not in the list.
func (t *statementText) editAccountLists(edit func(names []string, negated bool) []string) {
	t.Principal, t.Resource, t.NotResource = edit(t.Principal, false), edit(t.Resource, false), edit(t.NotResource, true)
	for _, name := range slices.Sorted(maps.Keys(t.Condition)) {
		op, _ := readOperator(name) // the statement has been compiled
		byKey := t.Condition[name]
		for _, key := range slices.Sorted(maps.Keys(byKey)) {
			if accountKeys[strings.ToLower(key)] {
				byKey[key] = convert[scalar](edit(convert[string](byKey[key]), op.negated))
			}
		}
	}
}

func convert[To, From ~string](from []From) []To {
	to := make([]To, len(from))
	for i, s := range from {
		to[i] = To(s)
	}
	return to
}
