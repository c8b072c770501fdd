package access

import (
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// PerAccount returns operations that member accounts can call too. All others serve only the management account.
//
// build returns the same operations for each account, and is called once for it. member is empty for the management
// account. Each list must show and change only what its account has.
func PerAccount(build func(member string) Operations) Operations {
	var built sync.Map // Operations by member, of which there are only those that exist
	of := func(member string) Operations {
		ops, ok := built.Load(member)
		if !ok {
			ops, _ = built.LoadOrStore(member, build(member))
		}
		return ops.(Operations)
	}
	all := slices.Clone(build(""))
	for i, own := range all {
		all[i].inMember = func(member string) Permissions { return of(member)[i].permissions }
		all[i].handler = func(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
			if r.Account == "" {
				return own.handler(ctx, r, dst)
			}
			out, err := of(r.Account)[i].handler(ctx, r, dst)
			return out, withShortNames(err, r.Account)
		}
	}
	return all
}

// AcrossAccounts marks an operation that runs in the account of its first need, which a caller selects with an ARN.
func (o Operation) AcrossAccounts() Operation {
	o.across = true
	return o
}

// MemberOperation describes an operation of PerAccount.
type MemberOperation struct {
	permissions func(member string) Permissions
	across      bool
}

// OfMembers returns, by target, the operations that member accounts can call.
func (ops Operations) OfMembers() map[string]MemberOperation {
	all := map[string]MemberOperation{}
	for _, o := range ops {
		if delete(all, o.target); o.inMember != nil {
			all[o.target] = MemberOperation{o.inMember, o.across}
		}
	}
	return all
}

// ShortNames takes an account's prefix off the table names in a text that has no items. In an ARN, a colon precedes the ID.
func ShortNames(text, member string) string {
	prefix := member + ":"
	parts := strings.Split(text, ":"+prefix)
	for i := range parts {
		parts[i] = strings.ReplaceAll(parts[i], prefix, "")
	}
	return strings.Join(parts, ":"+prefix)
}

func withShortNames(err error, member string) error {
	if err == nil {
		return nil
	}
	x := *awsjson.ExceptionOf(err)
	if short := ShortNames(x.Message, member); short != x.Message {
		x.Message, x.Err = short, err
		return &x
	}
	return err
}

// permissionsOf returns those of a request in its account, or nil if that cannot call the operation.
func (g *Guard) permissionsOf(r *awsjson.Request) Permissions {
	if r.Account == "" {
		return g.Needs[r.Target]
	}
	if o, ok := g.OfMembers[r.Target]; ok {
		return o.permissions(r.Account)
	}
	return nil
}

// selectAccount moves a request to the account that its resource's ARN names, if that exists.
func (g *Guard) selectAccount(r *awsjson.Request) {
	if needs := g.needsOf(r); len(needs) > 0 {
		if owner := g.resolve(r, &needs[0]).member; g.exists(owner) {
			r.Account = owner
		}
	}
}

func (g *Guard) exists(member string) bool {
	if member == "" || g.Accounts == nil {
		return member == ""
	}
	_, exists := g.Accounts.Owner(member)
	return exists
}

func onlyForManagement(r *awsjson.Request) error {
	return awsjson.NewException("AccessDeniedException", "Only the management account can call %s.", r.Operation)
}

// Resource returns the Need.Resource for an ARN, which may be one of another account.
func Resource(text string) string {
	parsed, _ := arn.Parse(text)
	if rest, ok := strings.CutPrefix(parsed.Resource, "table/"); ok && policy.IsAccountID(parsed.Account) {
		return "table/" + schema.QualifiedName(parsed.Account, rest)
	}
	return parsed.Resource
}

// TableResource returns the Need.Resource for a table's name or ARN. The ARN may be one of another account.
func TableResource(nameOrARN string) string {
	if arn.Is(nameOrARN) && strings.Contains(nameOrARN, ":table/") {
		return Resource(nameOrARN)
	}
	return "table/" + nameOrARN
}

// resolve returns a need with its account, and with the catalog's name of its table.
func (g *Guard) resolve(r *awsjson.Request, n *Need) *Need {
	rest, isTable := strings.CutPrefix(n.Resource, "table/")
	member, short := schema.SplitName(rest)
	if r.Account == "" && member == "" {
		return n
	}
	resolved := *n
	switch resolved.member = r.Account; {
	case !isTable || n.service() != awsjson.DynamoDB.Name:
		return &resolved
	case member == g.Account || slices.Contains(g.AccountAliases, member):
		resolved.member = ""
	case member != "" && (!g.AnyAccount || g.exists(member)):
		resolved.member = member
	}
	name, part, hasPart := strings.Cut(short, "/") // a stream's label has colons
	if resolved.Resource = "table/" + schema.QualifiedName(resolved.member, name); hasPart {
		resolved.Resource += "/" + part
	}
	return &resolved
}

// account returns the one whose resource policies are read.
func (g *Guard) account(member string) policy.Account {
	if member != "" {
		return policy.Account{ID: member, Member: true}
	}
	return policy.Account{ID: g.Account, Aliases: g.AccountAliases}
}
