package identity

import (
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

const shop = "111111111111"

func withShop(now time.Time, own ...*Entity) *Directory {
	return NewDirectory(policy.Account{}).With(append(Wrap(shop, own...), NewAccount(shop, "shop", "", now).Edit(now, func(*Draft) {}))...)
}

func namedUser(name string, now time.Time) *Entity {
	return New(User, now).Edit(now, func(d *Draft) {
		d.Set(Name, name)
		d.Set(Path, "/")
	})
}

func TestAMembersEntitiesAreOfNoKindThatOlderReleasesUse(t *testing.T) {
	now := time.Unix(1e9, 0)
	user := namedUser("admin", now)
	d := withShop(now, user, NewKey("AKIA", user, now))
	for e := range d.All() {
		if e.Kind() != Member {
			t.Errorf("the store has %s", e.ID())
		}
	}
	if c := d.Credential("AKIA"); d.ByName(User, "admin") != nil || c == nil || c.Principal.Member != shop || c.Principal.ARN != "arn:aws:iam::"+shop+":user/admin" {
		t.Fatalf("the key is %+v", c)
	}
	if d.With(d.Member(shop).Edit(now, func(d *Draft) { d.SetClosed(true) })).Credential("AKIA") != nil {
		t.Error("the key of a closed account works")
	}
}

func TestMergesAreCheckedInAMemberAccount(t *testing.T) {
	now := time.Unix(1e9, 0)
	statement := func(effect string) string {
		return `{"Statement":[{"Effect":"` + effect + `","Action":"*","Resource":"*"}]}`
	}
	user := namedUser("app", now).Edit(now, func(d *Draft) { d.Set(Inline+"deny", statement("Deny")) })
	base := withShop(now, user)
	edited := func(change func(*Draft)) *Directory {
		return base.With(Wrap(shop, user.Edit(now.Add(time.Second), change))...)
	}
	allowed := edited(func(d *Draft) { d.Set(Inline+"allow", statement("Allow")) })
	for other, conflicts := range map[*Directory]bool{
		edited(func(d *Draft) { d.Remove(Inline + "deny") }):    true,
		edited(func(d *Draft) { d.Set(Description, "an app") }): false,
	} {
		merged := allowed.Merge(other)
		if merged.In(shop).ByName(User, "app").Conflicted() != conflicts || merged.Digest() != other.Merge(allowed).Digest() {
			t.Errorf("want a conflict: %v, and the same result in both regions", conflicts)
		}
	}
}

func TestAFullAccountCanOnlyShrinkOrBeClosed(t *testing.T) {
	now := time.Unix(1e9, 0)
	large := func(letter string) func(*Draft) {
		return func(d *Draft) { d.Set(Inline+"large", strings.Repeat(letter, 50<<10)) }
	}
	d, users := withShop(now), []*Entity{}
	for {
		user := namedUser(strings.Repeat("u", len(users)+1), now).Edit(now, large("x"))
		if d.CheckLimits(Wrap(shop, user)) != nil {
			break
		}
		d, users = d.With(Wrap(shop, user)...), append(users, user)
	}
	if len(users) != 20 || d.CheckLimits(Wrap(shop, users[0].Edit(now, large("<")))) == nil {
		t.Errorf("%d users fit, or one could grow by escapes", len(users))
	}
	for _, allowed := range [][]*Entity{
		Wrap(shop, users[0].Delete()), {namedUser("operator", now).Edit(now, large("x"))},
		{d.Member(shop).Edit(now, func(d *Draft) { d.SetGrant(Bucket, strings.Repeat("b", 50<<10), true) })},
	} {
		if err := d.CheckLimits(allowed); err != nil {
			t.Error(err)
		}
	}
}
