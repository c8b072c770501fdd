package lab

import (
	"strings"
	"testing"
)

// whole is a scenario of which each bad one is a variation.
const whole = `title: A scenario
regions: [us, eu]
tables:
  carts:
    key: {owner: S}
    expires: ends
    items:
      - {owner: ann, goods: [milk, 1, 2.50, true, null, {deep: !!set {a, b}}], ends: $start+1h30m}
steps:
  - in: us
    statement: UPDATE carts SET n = 1 WHERE owner = 'ann'
  - stop: eu
  - start: eu
  - expect:
      carts: []
`

func TestParse(t *testing.T) {
	for name, text := range map[string]string{
		"as it is":        whole,
		"a mark in front": "\ufeff" + whole,
		"DOS":             strings.ReplaceAll(whole, "\n", "\r\n"),
	} {
		s, err := Parse([]byte(text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if len(s.Steps) != 4 || s.Steps[3].Line != 14 {
			t.Errorf("%s: the steps are %+v", name, s.Steps)
		}
		got := s.clock.itemText(s.Tables[0].items[0], []string{"owner"})
		if want := "{owner: ann, ends: $start+1h30m, goods: [milk, 1, 2.5, true, null, {deep: !!set {a, b}}]}"; got != want {
			t.Errorf("%s: the item is %s, want %s", name, got, want)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for _, tt := range []struct{ from, to, want string }{
		{whole, "", "the file is empty"},
		{whole, "- a\n- b\n", "line 1: expected a mapping"},
		{whole, whole + "---\n" + whole, "more than one scenario"},
		{"title: A scenario\n", "", "no title"},
		{"title: A scenario", "title: [a]", "line 1: expected a string"},
		{"title: A scenario", "titel: A scenario", `line 1: unknown key "titel"`},
		{"title: A scenario", "title: A scenario\ntitle: B", `line 2: duplicate key "title"`},
		{"[us, eu]", "[us]", "at least two"},
		{"[us, eu]", "[us, eu, us]", "line 2: duplicate region us"},
		{"    key: {owner: S}\n", "", "line 4: table carts has no key"},
		{"owner: S", "owner: T", "line 5: the type of a key attribute"},
		{"    expires: ends", "\texpires: ends", "line 6: indented with a tab"},
		{"expires: ends", "tags: [a]", "line 6: expected a mapping"},
		{"expires: ends", "tags: {a: [b]}", "line 6: expected a string"},
		{"{owner: ann, ", "{owner: 1, ", "line 8: an item of carts needs owner, of type S"},
		{"2.50", "0x10", "line 8: "},
		{"+1h30m", "+1y", "line 8: invalid time $start+1y"},
		{"{a, b}", "{a, 1}", "line 8: "},
		{"{a, b}", "{true}", "line 8: "},
		{"milk,", "&x milk, *x,", "line 8: YAML aliases are not supported"},
		{"statement: UPDATE", "statement: a {'b': 'c'} UPDATE", "needs quotes"},
		{"in: us", "in: asia", `line 10: unknown region "asia", expected one of us, eu`},
		{"in: us\n    ", "", "line 10: the step needs a region"},
		{"in: us", "in: us\n    wait: 1h", `"wait" and "statement" are two steps`},
		{"stop: eu", "stop: asia", `line 12: unknown region "asia"`},
		{"stop: eu", "stop: [eu]\n  - stop: eu", "line 13: eu is already stopped"},
		{"stop: eu", "stop: eu\n  - {in: eu, statement: SELECT 1}", "line 13: eu is stopped at this step"},
		{"stop: eu", "heal: eu", "line 13: eu is already running"},
		{"stop: eu", "stop: eu\n    fails: X", `line 12: "fails" belongs to a request`},
		{"stop: eu", "wait: soon", `line 12: invalid duration "soon"`},
		{"stop: eu", "clock: {eu: +1h}", `line 12: invalid clock offset "+1h"`},
		{"stop: eu", "fault: {kind: meteor, operation: PutItem}", "line 12: the kind of a fault is one of"},
		{"stop: eu", "fault: {kind: throttle, operation: Scan}", "line 12: the operation of a fault is"},
		{"stop: eu", "fault: {kind: throttle, operation: Query, table: cart}", `line 12: there is no table "cart"`},
		{"stop: eu", "fault: {kind: conflict, operation: Query}", "line 12: Query cannot have the fault conflict"},
		{"stop: eu", "together: [{in: us, statement: SELECT 1}]", `line 12: "together" needs at least two`},
		{"stop: eu", "together: [{wait: 1h}, {wait: 1h}]", "line 12: only requests"},
		{"stop: eu", "in: eu", "line 12: the step has no action"},
		{"stop: eu", "{in: eu, PutItem: now}", "line 12: PutItem needs its parameters"},
		{"expires: ends", "consistency: weak", "line 6: the consistency is eventual or strong"},
		{"expires: ends", "consistency: strong", "exactly three regions"},
		{whole, "{title: A, regions: [a, b, c], tables: {t: {key: {id: S}, consistency: strong}}, steps: [together: []]}", "without a quorum"},
		{"stop: eu", "{in: eu, transaction: []}", "line 12: a transaction needs at least one"},
		{"stop: eu", "{in: eu, transaction: [[a]]}", "line 12: expected a string"},
		{"carts: []", "cart: []", `line 15: there is no table "cart"`},
		{"carts: []", "carts: [{owner: ann}, {owner: ann}]", "line 15: duplicate item key"},
	} {
		text := strings.Replace(whole, tt.from, tt.to, 1)
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q in place of %q: %v, want %q", tt.to, tt.from, err, tt.want)
		}
	}
}
