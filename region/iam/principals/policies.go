package principals

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

// parsed is a stored policy with the users and roles that it names.
type parsed struct {
	policy.Bound
	names []policy.Name
}

// attached is the policy of a table, a stream or a role.
type attached struct {
	*parsed
	// member is the account that has it.
	member string
	// table is nil for a role. label is that of its stream, or empty.
	table *catalog.Table
	label string
	role  *identity.Entity
	// deleted marks a table that has left only its streams or backups.
	deleted bool
}

func (a attached) String() string {
	switch {
	case a.role != nil:
		return "the trust policy of role " + a.role.Get(identity.Name)
	case a.label != "":
		return "the policy of stream " + a.label + " of table " + a.table.ShortName()
	}
	return "the policy of table " + a.table.ShortName()
}

// policyLister lists the stored policies that name users or roles, and parses each only once. It is safe for concurrent use.
type policyLister struct {
	mu     sync.Mutex
	state  *catalog.State
	stored *identity.Directory
	all    []attached
	// known has what the last call of list parsed, by a resource policy's account and text, or by a role's *identity.Entity.
	known map[any]*parsed
}

// list returns a list that the caller must not change. It leaves out policies that cannot be parsed, which deny everything.
func (s *policyLister) list(state *catalog.State, stored *identity.Directory) []attached {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == state && s.stored == stored {
		return s.all
	}
	var all []attached
	known := make(map[any]*parsed, len(s.known))
	add := func(a attached, key any, parse func() *parsed) {
		if a.parsed = cmp.Or(known[key], s.known[key]); a.parsed == nil {
			a.parsed = parse()
		}
		if known[key] = a.parsed; len(a.names) > 0 {
			all = append(all, a)
		}
	}
	for i, tables := range []map[string]*catalog.Table{state.Tables, state.Past} {
		for _, t := range tables {
			for label, p := range t.Policies {
				a := attached{member: t.Member(), table: t, label: label, deleted: i == 1}
				add(a, [2]string{a.member, p.Text}, func() *parsed { return parseResource(stored.In(a.member).Account(), p.Text) })
			}
		}
	}
	for e := range stored.All() {
		if member, role := e.Unwrap(); role.Kind() == identity.Role && !role.Deleted() {
			add(attached{member: member, role: role}, role, func() *parsed { return parseTrust(stored.In(member).Account(), role) })
		}
	}
	slices.SortFunc(all, func(a, b attached) int {
		return cmp.Or(cmp.Compare(a.owner(), b.owner()), cmp.Compare(a.label, b.label))
	})
	s.state, s.stored, s.all, s.known = state, stored, all, known
	return all
}

func (a attached) owner() string {
	if a.role != nil {
		return a.role.ID()
	}
	return a.table.Name
}

func parseResource(account policy.Account, text string) *parsed {
	d, err := policy.ParseResource([]byte(text))
	if err != nil {
		return new(parsed)
	}
	b, _ := policy.DecodeBound(text) // ParseResource has done the same
	return &parsed{b, account.Names(d)}
}

func parseTrust(account policy.Account, role *identity.Entity) *parsed {
	d, bindings, err := role.BoundTrust()
	if err != nil {
		return new(parsed)
	}
	return &parsed{policy.Bound{Text: role.Get(identity.Trust), Bindings: bindings}, account.Names(d)}
}

var noTables = new(catalog.State)

func (s *Service) fileRoles() []attached { return s.filePolicyLister.list(noTables, s.file()) }

// maxListed is how many names the detail of a problem lists.
const maxListed = 10

// reportFileRoles lists the names in the credentials file's trust policies that nobody has.
func (s *Service) reportFileRoles(l *problem.List, binder *identity.Binder) {
	var missing []string
	for _, a := range s.fileRoles() {
		for _, n := range a.names {
			// Only a Deny follows a renamed user.
			if shown, exists := binder.Current(n, nil); !exists || n.Allowed && shown != n.ARN {
				missing = append(missing, n.Key+" in role "+a.role.Get(identity.Name))
			}
		}
	}
	if len(missing) == 0 {
		return
	}
	if slices.Sort(missing); len(missing) > maxListed {
		missing = append(missing[:maxListed], fmt.Sprint("and ", len(missing)-maxListed, " more"))
	}
	l.Add(problem.PrincipalMissing, problem.Subject{Kind: "credentials"}, "a trust policy in the credentials file names a user or role that does not exist").
		Detail(strings.Join(missing, ", ")).Remedy("Correct or remove the name in the credentials file of every node.")
}

// problems names a role only in a problem without tables, whose detail only operators see.
func (s *Service) problems(l *problem.List) {
	stored := s.cached()
	if stored == nil {
		return
	}
	all := newBinders(stored, s.file())
	s.reportFileRoles(l, all.of(""))
	for _, a := range s.policyLister.list(s.state(), stored) {
		binder := all.of(a.member)
		// The policies of a deleted table cannot be saved again, and end with its streams.
		if a.deleted || !slices.ContainsFunc(a.names, func(n policy.Name) bool { _, exists := binder.Current(n, a.Bindings); return !exists }) {
			continue
		}
		if a.role != nil {
			l.Add(problem.PrincipalMissing, problem.Subject{Kind: "trust-policy"}, "a trust policy names a user or role that does not exist").
				Detail("the first is " + a.String() + " in account " + stored.In(a.member).Account().ID)
			continue
		}
		l.Add(problem.PrincipalMissing, problem.Subject{Kind: "resource-policy"}, "a resource policy names a user or role that does not exist").
			Tables(a.table.Name).Detail("the first is " + a.String())
	}
}
