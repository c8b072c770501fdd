package identity

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

var start = time.Unix(1_800_000_000, 0)

func empty() *Directory { return NewDirectory(policy.Account{}) }

func named(k Kind, name string) *Entity {
	return New(k, start).Edit(start, func(d *Draft) {
		d.Set(Name, name)
		d.Set(Path, "/")
	})
}

func merged(into, from *Directory) *Directory { return into.With(slices.Collect(from.All())...) }

// Whatever the clocks say, regions converge, and a key is active only if each deactivation was known to an activation.
func TestRegionsConvergeAndKeepRevocations(t *testing.T) {
	user := named(User, "app")
	key := NewKey("AKIAEXAMPLEEXAMPLE00", user, start)
	rapid.Check(t, func(t *rapid.T) {
		type history struct{ deactivations, undone, deletions uint64 } // sets of steps
		regions, known := slices.Repeat([]*Directory{empty().With(user, key)}, 3), make([]history, 3)
		exchange := func(to, from int) {
			regions[to] = merged(regions[to], regions[from])
			known[to] = history{known[to].deactivations | known[from].deactivations, known[to].undone | known[from].undone, known[to].deletions | known[from].deletions}
		}
		for step := range rapid.IntRange(1, 40).Draw(t, "steps") {
			i, now := rapid.IntRange(0, 2).Draw(t, "region"), start.Add(time.Duration(rapid.IntRange(-3, 6).Draw(t, "clock"))*time.Microsecond)
			edit := func(e *Entity, change func(*Draft)) {
				regions[i] = regions[i].With(regions[i].ByID(e.ID()).Edit(now, change))
			}
			switch n := rapid.IntRange(0, 30).Draw(t, "change"); {
			case n == 30:
				regions[i], known[i].deletions = regions[i].With(key.Delete()), 1
			case n%6 == 0:
				edit(key, func(d *Draft) { d.Deactivate(fmt.Sprint(i)) })
				known[i].deactivations |= 1 << step
			case n%6 == 1:
				edit(key, (*Draft).Activate)
				known[i].undone |= known[i].deactivations
			case n%6 == 2:
				edit(user, func(d *Draft) { d.Tag("team", fmt.Sprint(n)) })
			case n%6 == 3:
				edit(user, func(d *Draft) { d.Untag("TEAM") })
			default:
				exchange(i, rapid.IntRange(0, 2).Draw(t, "from"))
			}
			want := known[i].deletions == 0 && known[i].deactivations == known[i].undone
			if got := regions[i].Credential(key.Get(AccessKeyID)) != nil; got != want {
				t.Fatalf("the key works: %t", got)
			}
		}
		if a, b := merged(merged(regions[0], regions[1]), regions[2]), merged(merged(regions[2], regions[0]), regions[1]); a.Digests() != b.Digests() || a.Size() != b.Size() {
			t.Fatalf("the order of merges matters: %s and %s", a.ByID(user.ID()).Encode(), b.ByID(user.ID()).Encode())
		}
	})
}

func TestStoredForm(t *testing.T) {
	const stored = `[{"id":"AIDAEXAMPLE","attributes":{"attached/ANPAEXAMPLE":{"t":2},"inline/old":{"t":3,"x":true},"name":{"v":"app","t":1},"path":{"v":"/","t":1},"tag/team":{"v":"Team\nshop","t":1}}},` +
		`{"id":"ANPAEXAMPLE","attributes":{"default":{"v":"v2 {\"Statement\":{\"Effect\":\"Deny\",\"Action\":\"*\",\"Resource\":\"*\"}}","t":1},"name":{"v":"p","t":1}}},` +
		`{"id":"AKEYEXAMPLE","attributes":{"access-key":{"v":"AKIA","t":1},"inactive/eu":{"t":3,"x":true},"secret":{"v":"s","t":1},"user":{"v":"AIDAEXAMPLE","t":1}}},` +
		`{"id":"AKEYDELETED","deleted":true},{"id":"LATERKIND","attributes":{"name":{"v":"app","t":1}}}]`
	var entities []*Entity
	must.Succeed(t, json.Unmarshal([]byte(stored), &entities))
	if again := must.Get(json.Marshal(entities)); string(again) != stored {
		t.Errorf("written as %s", again)
	}
	if empty().With(entities[0], entities[2]).Credential("AKIA") != nil {
		t.Error("a key works although a policy of its user is missing")
	}
	d := empty().With(entities...)
	if c := d.Credential("AKIA"); c.Secret != "s" || len(c.Principal.Policies) != 1 || c.Principal.Tags["team"] != "shop" || !d.Revoked("AKEYDELETED") {
		t.Errorf("got %+v", c.Principal)
	}
	ids := Fingerprint("id", "secret") + " " + d.PolicyByARN("arn:aws:iam::aws:policy/AdministratorAccess").ID()
	if ids != "AKEYFE1B7076FBB49D0BF633F22A8ACA7895 ANPAW4IKDSEQSM6WPSOPL" {
		t.Errorf("derived IDs are stored, but have changed to %s", ids)
	}
}

func TestBuiltInPoliciesAreValid(t *testing.T) {
	for _, p := range builtIn {
		if err := p.Check(policy.Account{}); err != nil || empty().PolicyByARN(empty().ARN(p)) != p {
			t.Errorf("%s: %v", p.Get(Name), err)
		}
	}
}

func TestLimitsNeverPreventARevocation(t *testing.T) {
	edit := func(e *Entity, change func(*Draft)) *Entity { return e.Edit(start, change) }
	user := edit(named(User, "app"), func(d *Draft) { d.Set(Attached+"ANPA1", "") })
	key := NewKey("AKIAEXAMPLEEXAMPLE00", user, start)
	d := empty().With(user, key)
	for i := 0; ; i++ {
		churned := edit(user, func(d *Draft) { d.Tag(fmt.Sprintf("%0128d", i), ""); d.Untag(fmt.Sprintf("%0128d", i)) })
		if d.CheckLimits([]*Entity{churned}) != nil {
			break
		} else if i > 1000 {
			t.Fatal("removed tags have no limit")
		}
		user = churned
	}
	withPolicy := func(bytes int) *Entity {
		return edit(user, func(d *Draft) { d.Set(Inline+"p", strings.Repeat("x", bytes)) })
	}
	if d.CheckLimits([]*Entity{withPolicy(maxOtherBytes - 1000)}) != nil || d.CheckLimits([]*Entity{withPolicy(maxOtherBytes)}) == nil {
		t.Error("the limit on policies is wrong")
	}
	user = withPolicy(MaxBytes)
	full := d.With(user)
	for want, changes := range map[bool][]*Entity{
		false: {NewKey("AKIAEXAMPLEEXAMPLE00", user, start), named(Role, "r")},
		true: {
			key.Delete(), edit(key, func(d *Draft) { d.Deactivate("eu") }), user.Delete(),
			edit(user, func(d *Draft) { d.Remove(Attached + "ANPA1") }), edit(user, func(d *Draft) { d.Set(Inline+"p", "{}") }),
		},
	} {
		for i, e := range changes {
			if err := full.CheckLimits([]*Entity{e}); (err == nil) != want {
				t.Errorf("change %d: %v", i, err)
			}
		}
	}
}

func TestImportNeverUndoesAChange(t *testing.T) {
	const allow = `{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`
	importInto := func(d *Directory, region, tag string, now time.Time) (*Directory, error) {
		file := must.Get(ParseFile(`{"Policies": {"all": `+allow+`}, "Users": {"admin": {}, "gone": {},
			"app": {"AccessKeys": [{"AccessKeyId": "APP", "SecretAccessKey": "s"}], "Tags": {"k": "`+tag+`"}, "Policies": ["all"]}}}`, policy.Account{}))
		changes, _, err := file.Import(d, region, []string{"admin"}, now)
		return d.With(changes...), err
	}
	later := start.Add(time.Hour)
	fresh := must.Get(importInto(empty(), "eu", "a", start))
	app := fresh.ByName(User, "app")
	key := NewKey("AKIAEXAMPLEEXAMPLE00", app, start)
	changed := fresh.With(key, fresh.ByName(User, "gone").Delete(), app.Edit(start, func(d *Draft) { d.Remove(Attached + fresh.ByName(Policy, "all").ID()) }))
	for name, d := range map[string]*Directory{
		"again":             must.Get(importInto(changed, "eu", "a", later)),
		"in another region": must.Get(importInto(changed, "us", "a", later)),
		"while cut off":     merged(changed, must.Get(importInto(empty(), "us", "a", later))),
	} {
		if c := d.Credential(key.Get(AccessKeyID)); c == nil || len(c.Principal.Policies) > 0 || len(d.List(User)) != 1 {
			t.Errorf("%s: %d users, and the new key is %+v", name, len(d.List(User)), c)
		}
	}

	edited := must.Get(importInto(fresh, "eu", "b", later))
	if got := edited.Credential("APP").Principal.Tags["k"]; got != "b" {
		t.Errorf("after a change of the file, the tag is %q", got)
	}
	if must.Get(importInto(fresh.With(app.Delete()), "us", "b", later)).ByName(User, "app") != nil {
		t.Error("a deleted user is back")
	}
	if _, err := importInto(fresh, "us", "b", later); !strings.Contains(fmt.Sprint(err), "region eu has imported another") {
		t.Errorf("another region's user: %v", err)
	}
	if _, err := importInto(changed, "eu", "b", later); !strings.Contains(fmt.Sprint(err), "changed both") {
		t.Errorf("changed on both sides: %v", err)
	}
	both := merged(fresh, must.Get(importInto(empty(), "us", "b", later)))
	if len(both.Conflicts(ProfileFile(nil, policy.Account{}))) != 1 || both.Credential("APP").Principal.Tags["k"] != "a" {
		t.Error("two regions' users of one name were merged")
	}
}

func TestImportRefusals(t *testing.T) {
	const allow = `{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`
	owner := named(User, "taken")
	stored := empty().With(owner, newKey("TAKEN", "s", owner, start), named(Policy, "taken").Edit(start, func(d *Draft) { d.SetDefault(d.AddVersion("{}")) }))
	for users, want := range map[string]string{
		`"a": {"Policies": ["fine"]}`:  "<nil>",
		`"a": {"Tags": {"tİer": ""}}`:  "tag",
		`"taken": {}`:                  "created with the IAM API",
		`"a": {}, "A": {}`:             "differs only in case",
		`"Admin": {}`:                  "differs only in case",
		`"a": {"Tags": {"k": "*"}}`:    "tag",
		`"a": {"Policies": ["taken"]}`: "another document",
		`"a": {"Policies": ["a b"]}`:   "name of a managed policy",
		`"a": {"AccessKeys": [{"AccessKeyId": "TAKEN", "SecretAccessKey": "other"}]}`:                                     "another stored user",
		`"a": {"Policies": [{"Statement":{"Effect":"Deny","Action":"*","Resource":"arn:aws:iam::111122223333:user/a"}}]}`: "has no effect",
	} {
		file := must.Get(ParseFile(`{"Users": {"admin": {}, `+users+`}, "Policies": {"fine": `+allow+`, "taken": `+allow+`, "a b": `+allow+`}}`, policy.Account{}))
		if _, _, err := file.Import(stored, "eu", []string{"admin"}, start); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", users, err, want)
		}
	}
}
