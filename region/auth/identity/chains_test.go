package identity

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func assuming(effect, role, condition string) string {
	return fmt.Sprintf(`{"Statement":{"Effect":%q,"Action":"sts:AssumeRole","Resource":"arn:aws:iam::000000000000:role/%s"%s}}`, effect, role, condition)
}

func trustStatement(effect, principal, condition string) string {
	return fmt.Sprintf(`{"Effect":%q,"Action":"sts:AssumeRole","Principal":{"AWS":"arn:aws:iam::000000000000:%s"}%s}`, effect, principal, condition)
}

func trustIn(statements ...string) string {
	return `{"Statement":[` + strings.Join(statements, ",") + `]}`
}

var (
	anyone, onlyAda, notAda = trustStatement("Allow", "root", ""), trustStatement("Allow", "user/ada", ""), trustStatement("Deny", "user/ada", "")
	ada, ops, root          = fixed(User, "ada"), fixed(Role, "ops", Trust, trustIn(anyone)), fixed(Role, "root", Trust, trustIn(anyone))
)

func ofTeam(team string) string {
	return trustIn(trustStatement("Allow", "root", when("aws:PrincipalTag/team", team)))
}

// decideChain evaluates whether the first of a chain may assume each role in turn, and then scan. It takes the policies
// from one directory and the tags from another.
func decideChain(policies, tags *Directory, chain []*Entity) policy.Decision {
	result := policy.Allowed
	for i, e := range chain {
		caller, err := policies.Principal(policies.ByID(e.ID()))
		if err != nil {
			return policy.Denied
		}
		if e.Kind() == Role {
			caller.Role = caller.ARN
		}
		r := &policy.Request{Action: "dynamodb:Scan", Resource: tablePrefix + "table", Caller: caller, Values: func(key string) ([]string, error) {
			owner := e
			if strings.HasPrefix(key, policy.ResourceTagPrefix) {
				owner = chain[i+1]
			}
			return []string{tags.ByID(owner.ID()).Tags()[key[strings.IndexByte(key, '/')+1:]]}, nil
		}}
		if i+1 < len(chain) {
			r.Action, r.Resource = "sts:AssumeRole", policies.ARN(chain[i+1])
		}
		decision, _ := policy.Decide(caller.Policies, r)
		if i+1 < len(chain) && decision != policy.Denied {
			trust, _, _ := policies.ByID(chain[i+1].ID()).BoundTrust()
			r.Delegated = decision == policy.Allowed
			decision, _ = policy.Decide([]*policy.Document{trust}, r)
		}
		if decision == policy.Denied {
			return decision
		}
		result = min(result, decision)
	}
	return result
}

// What neither region allowed through roles is allowed only if each lacked nothing but an Allow.
func TestOnlyAllowsAddUpThroughRoles(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	everything := strings.Replace(allowAll, "dynamodb:*", "*", 1)
	change := func(r *region) {
		e := []*Entity{ada, ops, root}[random.IntN(3)]
		switch what := pick("allow", "allow", "deny", "remove", "remove", "tag", "trust", "trust"); {
		case what == "allow":
			r.edit(e, set(Inline+"allow", pick(everything, everything, allowAll, allowTeam, assuming("Allow", "*", ""), assuming("Allow", "ops", ""), assuming("Allow", "*", when("aws:ResourceTag/stage", "a")))))
		case what == "deny":
			r.edit(e, set(Inline+"deny", pick(denyScan, assuming("Deny", "*", ""), assuming("Deny", "*", when("aws:ResourceTag/stage", "b")))))
		case what == "remove":
			r.edit(e, remove(Inline+pick("allow", "deny", "deny")))
		case what == "tag" || e == ada:
			r.edit(e, tagged(pick("team", "stage"), pick("a", "b")))
		default:
			r.edit(e, set(Trust, pick(trustIn(anyone), trustIn(onlyAda), trustIn(anyone, notAda), ofTeam("a"), ofTeam("b"), trustIn(trustStatement("Allow", "role/ops", "")))))
		}
	}
	open, addedUp, stopped := at(0, empty().With(ada, ops, root)), 0, 0
	for _, e := range []*Entity{ada, ops, root} {
		open.edit(e, set(Inline+"allow", everything))
	}
	for round := range 2000 {
		base := at(1, open.Directory)
		for range 5 {
			change(base)
		}
		a, b := at(random.IntN(3), base.Directory), at(random.IntN(3), base.Directory)
		for _, r := range []*region{a, b, a, b, a, b}[:4+random.IntN(3)] {
			change(r)
		}
		plain := merged(a.Directory, b.Directory)
		for _, chain := range [][]*Entity{{ada, ops}, {ada, root}, {ops, root}, {ada, ops, root}} {
			inA, inB := decideChain(a.Directory, a.Directory, chain), decideChain(b.Directory, b.Directory, chain)
			if inA == policy.Allowed || inB == policy.Allowed || decideChain(plain, plain, chain) != policy.Allowed {
				continue
			}
			result := a.Merge(b.Directory)
			switch {
			case b.Merge(a.Directory).Digest() != result.Digest(), a.Merge(result).Digest() != result.Digest():
				t.Fatalf("round %d: the regions disagree", round)
			case decideChain(result, result, chain) != policy.Allowed:
				stopped++
			case inA == policy.Denied, inB == policy.Denied, decideChain(result, a.Directory, chain) != policy.Allowed, decideChain(result, b.Directory, chain) != policy.Allowed:
				t.Fatalf("round %d: %s may now scan as %s", round, result.ByID(chain[0].ID()).Encode(), result.ByID(chain[len(chain)-1].ID()).Encode())
			default:
				addedUp++
			}
		}
	}
	if t.Log(addedUp, stopped); addedUp == 0 || stopped == 0 {
		t.Errorf("the changes are too rare to test the rule: %d added up, and %d were stopped", addedUp, stopped)
	}
}

func TestWhichChangesOfCallerAndRoleConflict(t *testing.T) {
	type changes map[*Entity]func(*Draft)
	mayAssume, mayNot := set(Inline+"allow", assuming("Allow", "ops", "")), set(Inline+"deny", assuming("Deny", "*", ""))
	both := func(f, g func(*Draft)) func(*Draft) { return func(d *Draft) { f(d); g(d) } }
	noDeny, noScan, widen := remove(Inline+"deny"), set(Inline+"deny", denyScan), set(Inline+"all", allowAll)
	for name, c := range map[string]struct {
		base, first, second changes
		conflict            bool
	}{
		"an Allow for each":           {nil, changes{ada: mayAssume}, changes{ops: widen}, false},
		"an Allow and more trust":     {changes{ops: set(Trust, trusting("b"))}, changes{ada: mayAssume}, changes{ops: set(Trust, trustIn(anyone))}, false},
		"an Allow and a role's tag":   {nil, changes{ada: mayAssume}, changes{ops: tagged("cost", "1")}, false},
		"a Deny that is not of STS":   {changes{ada: both(mayAssume, noScan)}, changes{ada: noDeny}, changes{ops: widen}, false},
		"a role that is out of reach": {changes{root: noScan}, changes{ada: mayAssume}, changes{root: noDeny}, false},
		"both in one region":          {changes{ops: noScan}, changes{ada: mayAssume, ops: noDeny}, changes{ada: widen}, false},
		"an Allow and a role's Deny":  {changes{ops: noScan}, changes{ada: mayAssume}, changes{ops: noDeny}, true},
		"the Deny of a further role":  {changes{ops: set(Inline+"allow", assuming("Allow", "root", "")), root: noScan}, changes{ada: mayAssume}, changes{root: noDeny}, true},
		"each of two Denies": {
			changes{ada: both(mayAssume, mayNot), ops: set(Trust, trustIn(anyone, notAda))}, changes{ada: noDeny}, changes{ops: set(Trust, trustIn(anyone))}, true,
		},
		"a Deny moves to a trust policy that is overwritten": {
			changes{ada: both(mayAssume, mayNot)}, changes{ada: noDeny, ops: set(Trust, trustIn(anyone, notAda))}, changes{ops: set(Trust, trustIn(onlyAda))}, true,
		},
		"two revocations that cancel out": {
			changes{ada: both(mayAssume, tagged("team", "a")), ops: set(Trust, ofTeam("a"))}, changes{ada: tagged("team", "b")}, changes{ops: set(Trust, ofTeam("b"))}, true,
		},
	} {
		apply := func(r *region, all changes) *Directory {
			for e, change := range all {
				r.edit(e, change)
			}
			return r.Directory
		}
		base := apply(at(1, empty().With(ada, ops, root)), c.base)
		a, b := apply(at(2, base), c.first), apply(at(3, base), c.second)
		result := at(4, a.Merge(b))
		if conflicts := result.Conflicts(ProfileFile(nil, policy.Account{})); result.ByID(ada.ID()).Conflicted() != c.conflict || len(conflicts) > 1 {
			t.Errorf("%s: %q", name, conflicts)
		}
		if result.edit(ada, (*Draft).Resolve); slices.ContainsFunc([]*Directory{a, b, b.Merge(a)}, func(d *Directory) bool { return result.Merge(d).Digest() != result.Digest() }) {
			t.Errorf("%s: the resolution does not last", name)
		}
	}
}

// A region that has changed a role refuses a user's changes that were checked without that, and the other way round.
func TestOutcomeCoversCallersAndRoles(t *testing.T) {
	bob := fixed(User, "bob")
	base := empty().With(ada, bob, ops)
	for _, c := range []struct {
		sent, changed *Entity
		outdated      bool
	}{{ada, ops, true}, {ops, ada, true}, {ada, bob, false}} {
		r, sent := at(1, base), []*Entity{c.sent}
		if r.edit(c.changed, set(Inline+"a", allowAll)); r.Outcome(sent) != base.Outcome(sent) != c.outdated {
			t.Errorf("sending %s after a change of %s", c.sent.Get(Name), c.changed.Get(Name))
		}
	}
}
