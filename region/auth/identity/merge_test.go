package identity

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func document(effect, action, condition string) string {
	return fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":%q,"Action":"dynamodb:%s","Resource":"*"%s}]}`, effect, action, condition)
}

func when(key, value string) string {
	return fmt.Sprintf(`,"Condition":{"StringLike":{%q:%q}}`, key, value)
}

const tablePrefix = "arn:aws:dynamodb:eu:000000000000:table/"

func onTables(text string, tables ...string) string {
	return strings.Replace(text, `"Resource":"*"`, `"Resource":["`+tablePrefix+strings.Join(tables, `","`+tablePrefix)+`"]`, 1)
}

func trusting(name string) string {
	return `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":{"AWS":"arn:aws:iam::000000000000:user/` + name + `"}}}`
}

var (
	allowAll, allowScan, allowQuery = document("Allow", "*", ""), document("Allow", "Scan", ""), document("Allow", "Query", "")
	denyScan, denyQuery             = document("Deny", "Scan", ""), document("Deny", "Query", "")
	allowTeam                       = document("Allow", "*", when("aws:PrincipalTag/team", "a"))
	allowOps                        = document("Allow", "*", when("aws:PrincipalArn", "*/ops/*"))

	denyBoth = strings.Replace(denyScan, `"dynamodb:Scan"`, `["dynamodb:Scan","dynamodb:Query"]`, 1)

	documents = []string{
		denyBoth, document("Deny", "*", ""), onTables(denyBoth, "other"), onTables(denyBoth, "other", "table"),
		allowAll, allowScan, allowQuery, denyScan, denyQuery, allowTeam, allowOps,
		document("Deny", "*", when("aws:PrincipalTag/level", "a")), document("Deny", "Scan", when("aws:PrincipalArn", "*/renamed")),
		strings.Replace(allowTeam, "PrincipalTag", `Princip\u0061lTag`, 1),
	}
)

// region makes changes as the IAM API does.
type region struct {
	*Directory
	now time.Time
}

func (r *region) edit(e *Entity, change func(*Draft)) {
	if e = r.ByID(e.ID()); !e.Deleted() {
		r.Directory = r.With(r.PreferRemovals([]*Entity{e.Edit(r.now, change)})...)
	}
}

// at returns a region that has d, and whose clock is some seconds past the start.
func at(seconds int, d *Directory) *region {
	return &region{d, start.Add(time.Duration(seconds) * time.Second)}
}

func fixed(k Kind, name string, attributes ...string) *Entity {
	return newWithID(derivedID(k, name), start).Edit(start, func(d *Draft) {
		d.Set(Name, name)
		d.Set(Path, "/")
		for pair := range slices.Chunk(attributes, 2) {
			d.Set(pair[0], pair[1])
		}
	})
}

func managed(name, document string) *Entity {
	return fixed(Policy, name).Edit(start, publish(document))
}

func set(name, value string) func(*Draft) { return func(d *Draft) { d.Overwrite(name, value) } }
func remove(name string) func(*Draft)     { return func(d *Draft) { d.Remove(name) } }
func tagged(k, v string) func(*Draft)     { return func(d *Draft) { d.Tag(k, v) } }
func publish(text string) func(*Draft)    { return func(d *Draft) { d.SetDefault(d.AddVersion(text)) } }

// allowed returns the requests that the evaluator allows a user or role, without and with a table's policy. For a
// role, each is paired with whom it trusts.
func allowed(d *Directory, id string) (requests []string) {
	e := d.ByID(id)
	p, err := d.Principal(e)
	if e.Deleted() || err != nil {
		return nil
	}
	values := func(key string) ([]string, error) {
		if value, ok := p.Tags[strings.TrimPrefix(key, "aws:principaltag/")]; ok {
			return []string{value}, nil
		} else if key == "aws:principalarn" {
			return []string{p.ARN}, nil
		}
		return nil, nil
	}
	for i, table := range tablePolicies {
		for _, action := range []string{"Scan", "Query", "GetItem"} {
			request := &policy.Request{Action: "dynamodb:" + action, Resource: tablePrefix + "table", Caller: p, Values: values}
			if decision, _ := policy.Decide(slices.Concat(p.Policies, table), request); decision == policy.Allowed {
				requests = append(requests, fmt.Sprint(action, " on table ", i, e.Get(Trust)))
			}
		}
	}
	return requests
}

var tableTexts = []string{
	allowAll, allowOps, document("Allow", "*", `,"Condition":{"StringEquals":{"aws:PrincipalTag/team":"a","aws:PrincipalTag/level":"b"}}`),
	document("Deny", "*", `,"Condition":{"StringNotEquals":{"aws:PrincipalTag/level":"b"}}`),
}

var tablePolicies = func() [][]*policy.Document {
	all := [][]*policy.Document{nil}
	for _, text := range tableTexts {
		d, _ := policy.Parse([]byte(text))
		all = append(all, []*policy.Document{d})
	}
	return all
}()

// withTables returns a directory whose regions have some resource policies.
func withTables(policies ...string) *Directory {
	return empty().With(empty().SetTested("eu", policies, start))
}

// change makes a random change to one of the holders or policies.
func (r *region) change(t *rapid.T, holders, policies []*Entity) {
	pick := func(from ...string) string { return rapid.SampledFrom(from).Draw(t, "text") }
	holder, p := rapid.SampledFrom(holders).Draw(t, "holder"), rapid.SampledFrom(policies).Draw(t, "policy")
	switch pick("put", "put", "delete", "attach", "detach", "tag", "untag", "publish", "revert", "delete policy", "move", "rename", "resolve", "resolve") {
	case "put":
		r.edit(holder, set(Inline+pick("a", "b"), pick(documents...)))
	case "delete":
		r.edit(holder, remove(Inline+pick("a", "b")))
	case "attach":
		if !r.ByID(p.ID()).Deleted() {
			r.edit(holder, set(Attached+p.ID(), ""))
		}
	case "detach":
		r.edit(holder, remove(Attached+p.ID()))
	case "tag":
		r.edit(holder, tagged(pick("team", "level", "cost"), pick("a", "b")))
	case "untag":
		r.edit(holder, remove(tag+pick("team", "level")))
	case "publish":
		r.edit(p, publish(pick(documents...)))
	case "revert":
		r.edit(p, func(d *Draft) { d.SetDefault(rapid.SampledFrom(d.entity.Versions()).Draw(t, "version")) })
	case "delete policy":
		if len(r.Holders()[p.ID()]) == 0 {
			r.Directory = r.With(p.Delete())
		}
	case "move":
		r.edit(holder, set(Path, pick("/", "/ops/")))
	case "rename":
		if holder.Kind() == Role {
			r.edit(holder, set(Trust, trusting(pick("a", "b"))))
		} else {
			r.edit(holder, func(d *Draft) { d.Set(Name, pick("renamed", holder.Get(Name))) })
		}
	case "resolve":
		r.edit(holder, (*Draft).Resolve)
	}
}

// checkSteps checks each state through which a large merge may pass.
func checkSteps(t *rapid.T, before, after *Directory, holders []*Entity) {
	first, together, last := before.Order(before.Changes(slices.Collect(after.All())))
	d := before
	for _, step := range slices.Concat(slices.Collect(slices.Chunk(first, 1)), [][]*Entity{together}, slices.Collect(slices.Chunk(last, 1))) {
		d = d.With(step...)
		for _, e := range holders {
			if !values(slices.Concat(allowed(before, e.ID()), allowed(after, e.ID()))).hasAll(allowed(d, e.ID())) {
				t.Fatalf("%s has more access between two steps", e.Get(Name))
			}
		}
	}
	if d.Digest() != after.Digest() {
		t.Fatal("the steps lack a change")
	}
}

func TestMergeGrantsNothingNewAndConverges(t *testing.T) {
	policies := []*Entity{managed("wide", allowAll), managed("guard", denyScan)}
	holders := []*Entity{
		fixed(User, "ada", Inline+"a", allowTeam, Attached+policies[1].ID(), ""),
		fixed(Role, "ops", Trust, trusting("a"), Inline+"a", denyQuery, Attached+policies[0].ID(), ""),
		fixed(User, "bob"),
	}
	base := withTables(tableTexts...).With(slices.Concat(policies, holders)...)
	rapid.Check(t, func(t *rapid.T) {
		regions := []*region{at(0, base), at(0, base), at(0, base)}
		for range 8 {
			for range rapid.IntRange(1, 8).Draw(t, "changes") {
				r := regions[rapid.IntRange(0, 2).Draw(t, "region")]
				r.now = r.now.Add(time.Duration(rapid.IntRange(-2, 5).Draw(t, "clock")) * time.Second)
				r.change(t, holders, policies)
			}
			pair := rapid.Permutation(regions).Draw(t, "pair")
			a, b := pair[0].Directory, pair[1].Directory
			result := a.Merge(b)
			for _, e := range holders {
				before := slices.Concat(allowed(a, e.ID()), allowed(b, e.ID()))
				for _, request := range allowed(result, e.ID()) {
					if !slices.Contains(before, request) {
						t.Fatalf("%s may now %s: %s", e.Get(Name), request, result.ByID(e.ID()).Encode())
					}
				}
			}
			checkSteps(t, a, result, holders)
			if b.Merge(a).Digest() != result.Digest() || a.Merge(result).Digest() != result.Digest() || merged(b, result).Digest() != result.Digest() {
				t.Fatal("two regions, or two releases, disagree on the result")
			}
			if pair[0].Directory = result; rapid.Bool().Draw(t, "push arrives") {
				pair[1].Directory = result
			}
		}
		for round := 0; regions[0].Digest() != regions[1].Digest() || regions[1].Digest() != regions[2].Digest(); round++ {
			if round == 6 {
				t.Fatal("the regions keep exchanging")
			}
			a, b := regions[round%3], regions[(round+1)%3]
			a.Directory = a.Merge(b.Directory)
			b.Directory = a.Directory
		}
	})
}

func TestSequentialAndUnrelatedChangesNeverConflict(t *testing.T) {
	policies := []*Entity{managed("first", denyScan), managed("second", denyScan)}
	holders := []*Entity{fixed(User, "ada"), fixed(Role, "ops", Trust, trusting("a"))}
	base := empty().With(slices.Concat(policies, holders)...)
	rapid.Check(t, func(t *rapid.T) {
		regions := []*region{at(0, base), at(0, base)}
		for range 4 {
			first := rapid.IntRange(0, 1).Draw(t, "region of the user")
			for range 6 {
				i := rapid.IntRange(0, 1).Draw(t, "entities")
				regions[i^first].change(t, holders[i:i+1], policies[i:i+1])
			}
			result := regions[0].Merge(regions[1].Directory)
			if result.Digest() != merged(regions[0].Directory, regions[1].Directory).Digest() {
				t.Fatalf("conflicts: %q", result.Conflicts(ProfileFile(nil, policy.Account{})))
			}
			regions[0].Directory, regions[1].Directory = result, result
		}
	})
}

// A removal beats the changes that were made without knowing of it. Otherwise the later change wins, even if it
// repeats what its region had.
func TestRemovalWinsAndOtherwiseTheLaterChange(t *testing.T) {
	user := fixed(User, "ada")
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.SampledFrom([]string{Inline + "a", Attached + "ANPA1", tag + "team"}).Draw(t, "attribute")
		values, clock := rapid.SampledFrom([]string{"a", "b"}), 0
		for base := empty().With(user); clock < 20; {
			regions, want := []*region{at(0, base), at(0, base)}, base.ByID(user.ID()).Get(name)
			var removed [2]bool
			for range rapid.IntRange(1, 4).Draw(t, "changes") {
				i := rapid.IntRange(0, 1).Draw(t, "region")
				clock++
				regions[i].now = start.Add(time.Duration(clock) * time.Second)
				if !removed[i] && regions[i].ByID(user.ID()).Has(name) && rapid.Bool().Draw(t, "remove") {
					regions[i].edit(user, remove(name))
					removed[i], want = true, ""
					continue
				}
				value := values.Draw(t, "value")
				if regions[i].edit(user, set(name, value)); removed[i] || !removed[1-i] {
					want = value
				}
			}
			if base = regions[0].Merge(regions[1].Directory); base.ByID(user.ID()).Get(name) != want {
				t.Fatalf("want %q in %s", want, base.ByID(user.ID()).Encode())
			}
		}
	})
}

func TestGenerationsDoNotOverflow(t *testing.T) {
	user := fixed(User, "ada")
	r := at(1, empty().With(user))
	for range math.MaxInt64/generation + 5 {
		r.edit(user, set(Inline+"a", "x"))
		had := r.ByID(user.ID()).Has(Inline + "a")
		if r.edit(user, remove(Inline+"a")); !had || r.ByID(user.ID()).Has(Inline+"a") {
			t.Fatalf("a change was lost: %s", r.ByID(user.ID()).Encode())
		}
	}
}

func TestWhichConcurrentChangesConflict(t *testing.T) {
	guard, shared, spare := managed("guard", denyScan), managed("shared", allowQuery), managed("spare", allowScan)
	user := fixed(User, "ada", Inline+"deny", denyQuery, Inline+"team", allowTeam, Attached+shared.ID(), "")
	role := fixed(Role, "ops", Trust, trusting("a"))
	base := withTables(allowTeam, strings.Replace(allowTeam, "PrincipalTag/team", `Princip\u0061lTag/Level`, 1)).With(guard, shared, spare, user, role)
	on := func(e *Entity, change func(*Draft)) func(*region) { return func(r *region) { r.edit(e, change) } }
	deleted := func(e *Entity) func(*region) { return func(r *region) { r.Directory = r.With(e.Delete()) } }
	addAllow := on(user, set(Inline+"new", allowAll))
	for name, c := range map[string]struct {
		first, second func(*region)
		conflict      bool
	}{
		"two Allows":                    {on(user, set(Inline+"other", allowScan)), addAllow, false},
		"a Deny and an Allow":           {on(user, set(Inline+"other", denyScan)), addAllow, false},
		"one policy twice":              {on(user, set(Inline+"new", denyScan)), addAllow, false},
		"a tag and an unrelated Allow":  {on(user, tagged("cost", "1")), addAllow, false},
		"a rename and an Allow":         {on(user, set(Name, "eve")), addAllow, false},
		"a version and an Allow":        {on(shared, publish(allowScan)), addAllow, false},
		"a description and trust":       {on(role, set(Description, "x")), on(role, set(Trust, trusting("b"))), false},
		"an attached Allow is deleted":  {deleted(spare), on(user, set(Attached+spare.ID(), "")), false},
		"an attached Deny is deleted":   {deleted(guard), on(user, set(Attached+guard.ID(), "")), true},
		"a removed Deny and an Allow":   {on(user, remove(Inline+"deny")), addAllow, true},
		"a removed Deny and a version":  {on(user, remove(Inline+"deny")), on(shared, publish(allowAll)), true},
		"a version and its attachment":  {on(spare, publish(allowAll)), on(user, set(Attached+spare.ID(), "")), true},
		"a tag and an Allow that tests": {on(user, tagged("level", "b")), on(user, set(Inline+"new", document("Allow", "*", when("aws:PrincipalTag/level", "b")))), true},
		"a path and an Allow of it":     {on(user, set(Path, "/ops/")), on(user, set(Inline+"new", allowOps)), true},
		"two tags":                      {on(user, tagged("team", "a")), on(user, tagged("level", "b")), true},
		"a table's tag and an Allow":    {on(user, tagged("level", "b")), addAllow, true},
		"two tags that nothing tests":   {on(user, tagged("cost", "1")), on(user, tagged("owner", "x")), false},
		"such a tag and a removed Deny": {on(user, tagged("cost", "1")), on(user, remove(Inline+"deny")), false},
		"such a tag and a tested one":   {on(user, tagged("cost", "1")), on(user, tagged("team", "a")), false},
		"less trust and an Allow":       {on(role, set(Trust, strings.Replace(trusting("a"), `"Action"`, `"Condition":{"Bool":{"aws:SecureTransport":true}},"Action"`, 1))), on(role, set(Inline+"new", allowAll)), false},
		"trust and an Allow":            {on(role, set(Trust, trusting("b"))), on(role, set(Inline+"new", allowAll)), true},
	} {
		a, b := at(1, base), at(2, base)
		c.first(a)
		c.second(b)
		result := at(3, a.Merge(b.Directory))
		if conflicts := result.Conflicts(ProfileFile(nil, policy.Account{})); len(conflicts) > 0 != c.conflict {
			t.Errorf("%s: %q", name, conflicts)
		}
		result.edit(user, (*Draft).Resolve)
		result.edit(role, (*Draft).Resolve)
		if conflicts := result.Merge(b.Merge(a.Directory)).Conflicts(ProfileFile(nil, policy.Account{})); len(conflicts) > 0 {
			t.Errorf("%s, resolved: %q", name, conflicts)
		}
	}
}

func TestTagMergesWithAStatementThatRefusesMore(t *testing.T) {
	ownItems := document("Allow", "Query", when("dynamodb:LeadingKeys", "a"))
	from := func(operator, addresses string) string {
		return document("Deny", "Scan", fmt.Sprintf(`,"Condition":{%q:{"aws:SourceIp":%s}}`, operator, addresses))
	}
	ofTeam := document("Deny", "Scan", when("aws:PrincipalTag/team", "a"))
	for name, c := range map[string]struct {
		before, after string
		conflict      bool
	}{
		"a Deny of another action":   {denyScan, denyBoth, false},
		"a Deny of all actions":      {denyBoth, document("Deny", "*", ""), false},
		"a Deny of all tables":       {onTables(denyScan, "a"), denyScan, false},
		"own items of another table": {onTables(ownItems, "a"), onTables(ownItems, "a", "b"), false},
		"own items of fewer tables":  {onTables(ownItems, "a", "b"), onTables(ownItems, "a"), true},
		"a Deny of fewer actions":    {denyBoth, denyScan, true},
		"a Deny of fewer tables":     {denyScan, onTables(denyBoth, "a"), true},
		"a Deny with a condition":    {denyScan, document("Deny", "*", when("aws:SourceIp", "a")), true},
		"a longer NotAction":         {strings.Replace(denyScan, "Action", "NotAction", 1), strings.Replace(denyBoth, "Action", "NotAction", 1), true},
		"a Deny that becomes Allow":  {denyScan, allowAll, true},
		"a Deny with no condition":   {from("IpAddress", `"10.0.0.1"`), denyScan, false},
		"a Deny of more addresses":   {from("IpAddress", `"10.0.0.1"`), from("IpAddress", `["10.0.0.2","10.0.0.1"]`), false},
		"a Deny of fewer addresses":  {from("IpAddress", `["10.0.0.2","10.0.0.1"]`), from("IpAddress", `"10.0.0.1"`), true},
		"fewer exempt addresses":     {from("NotIpAddress", `["10.0.0.2","10.0.0.1"]`), from("NotIpAddress", `"10.0.0.1"`), false},
		"more exempt addresses":      {from("NotIpAddress", `"10.0.0.1"`), from("NotIpAddress", `["10.0.0.2","10.0.0.1"]`), true},
		"another operator":           {from("IpAddress", `"10.0.0.1"`), from("NotIpAddress", `"10.0.0.1"`), true},
		"a Deny that tests the tag":  {ofTeam, strings.Replace(ofTeam, "Scan", "*", 1), false},
	} {
		user := fixed(User, "ada", Inline+"all", allowAll, Inline+"edited", c.before)
		a, b := at(1, withTables(allowTeam).With(user)), at(2, withTables(allowTeam).With(user))
		a.edit(user, tagged("team", "b"))
		b.edit(user, set(Inline+"edited", c.after))
		if got := a.Merge(b.Directory).ByID(user.ID()).Conflicted(); got != c.conflict {
			t.Errorf("%s: conflict is %t", name, got)
		}
	}
}

func TestLongListOfTestedTagsStandsForAll(t *testing.T) {
	var policies []string
	for i := range 1000 {
		policies = append(policies, document("Allow", "*", when(fmt.Sprint("aws:PrincipalTag/k", i), "a")))
	}
	d, cost := withTables(policies...), []string{principalTag + "cost"}
	if d.Size() > 200 || !d.isTested(cost) || d.isTested(nil) || withTables(policies[:10]...).isTested(cost) {
		t.Errorf("got %s", d.settings(testedID).Encode())
	}
	if d.SetTested("eu", policies, start) != nil || d.With(d.SetTested("eu", nil, start)).isTested(cost) {
		t.Error("the list does not follow the policies")
	}
}

func TestVersionNumberStandsForOneDocument(t *testing.T) {
	p := managed("p", denyScan)
	a, b := at(1, empty().With(p)), at(2, empty().With(p))
	a.edit(p, publish(allowScan))
	b.edit(p, func(d *Draft) { d.AddVersion(allowAll) })
	result, got := a.Merge(b.Directory).ByID(p.ID()), map[string]string{}
	for _, v := range result.Versions() {
		got[v.ID] = v.Document
	}
	if !maps.Equal(got, map[string]string{"v1": denyScan, "v3": allowScan, "v4": allowAll}) || result.DefaultVersion().ID != "v3" {
		t.Errorf("got %s", result.Encode())
	}
}
