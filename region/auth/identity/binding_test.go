package identity

import (
	"maps"
	"testing"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

func TestTrustBindingsMergeWithTheirPolicy(t *testing.T) {
	first, second := policy.Bindings{"user/a": {ID: "AIDA1"}}, policy.Bindings{"user/a": {ID: "AIDA2"}}
	more := policy.Bindings{"role/r": {}, "user/a": {ID: "AIDA1"}}
	bind := func(b policy.Bindings) func(*Draft) { return func(d *Draft) { d.BindTrust(b) } }
	save := func(b policy.Bindings) func(*Draft) {
		return func(d *Draft) { d.SetTrust(policy.Bound{Text: trusting("a"), Bindings: b}) }
	}
	widen := set(Inline+"a", allowAll)
	for name, tc := range map[string]struct {
		before, earlier, later func(*Draft)
		want                   policy.Bindings
		conflict               bool
	}{
		"a save beats a later background binding":      {nil, save(second), bind(first), second, false},
		"a change by release 1.0 voids the bindings":   {nil, set(Trust, trusting("b")), bind(first), nil, false},
		"more bindings win":                            {nil, bind(more), bind(first), more, false},
		"background binding is no conflict":            {nil, widen, bind(first), first, false},
		"saving the same bindings is no conflict":      {save(first), widen, save(first), first, false},
		"another principal must not get the new Allow": {save(first), widen, save(second), second, true},
	} {
		role := fixed(Role, "ops", Trust, trusting("a"))
		base := at(1, empty().With(role))
		if tc.before != nil {
			base.edit(role, tc.before)
		}
		a, b := at(2, base.Directory), at(3, base.Directory)
		a.edit(role, tc.earlier)
		b.edit(role, tc.later)
		for _, merged := range []*Entity{a.Merge(b.Directory).ByID(role.ID()), b.Merge(a.Directory).ByID(role.ID())} {
			if _, got, err := merged.BoundTrust(); err != nil || !maps.Equal(got, tc.want) || merged.Conflicted() != tc.conflict {
				t.Errorf("%s: bindings %v, conflict %t, %v", name, got, merged.Conflicted(), err)
			}
		}
	}
}

func TestFileUserIsNotTheRenamedCopyOfItsNamesake(t *testing.T) {
	copied := fixed(User, "app", imported, "x eu").Edit(start, func(d *Draft) {
		d.KeepFirstName()
		d.Set(Name, "web")
	})
	file := ProfileFile(map[string][]AccessKey{"app": nil}, policy.Account{}).Directory()
	app := policy.Name{ARN: "arn:aws:iam::000000000000:user/app", Account: "000000000000", Key: "user/app", Name: "app", Allowed: true}
	binder := NewBinder(empty().With(copied), file)
	bindings, err := binder.Bind([]policy.Name{app})
	if b := bindings[app.Key]; err != nil || !b.File || b.ID == "" || b.ID == copied.ID() {
		t.Errorf("bound as %+v, %v", b, err)
	}
	if shown, exists := binder.Current(app, bindings); shown != app.ARN || !exists {
		t.Errorf("shown as %s, exists: %t", shown, exists)
	}
}
