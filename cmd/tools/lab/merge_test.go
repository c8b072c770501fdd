package lab

import (
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

func TestJudgeMerge(t *testing.T) {
	// All regions start from {x: 0, n: 10}. They write in the order a, b, c. "-" is a deletion.
	for _, c := range []struct{ a, b, c, result, want string }{
		{"x: 1, n: 10", "x: 0, y: 2, n: 10", "", "x: 1, y: 2, n: 10", "merged map[]"},
		{"x: 1, y: 1, n: 10", "x: 2, n: 10", "", "x: 2, y: 1, n: 10", "merged map[a:[x]]"},
		{"x: 1, n: 10", "n: 10", "", "n: 10", "b map[a:[x]]"},
		{"x: 1, n: 11", "-", "", "-", "b map[a:[n x]]"},
		{"x: 0, n: 11", "x: 0, n: 11", "", "x: 0, n: 12", "merged map[]"},
		{"x: 0, n: 11", "x: 0, n: 11", "x: 0, n: 9", "x: 0, n: 11", "merged map[]"},
		{"x: 0, n: 11", "x: 0, n: 100", "", "x: 0, n: 100", "b map[a:[n]]"},
		{"x: 0, n: 11", "x: 0, n: 100", "x: 0, n: 11", "x: 0, n: 101", "merged map[a:[n]]"},
		{"x: 0, n: none", "x: 0, n: 11", "", "x: 0, n: none", "a map[b:[n]]"},
	} {
		parse := func(attributes string, millis int64, region string) (*Scenario, state) {
			s, err := Parse(fmt.Appendf(nil, `{title: t, regions: [a, b, c], steps: [{say: s}], tables: {t: {key: {k: S}, items: [{k: k, %s}],
  tags: {"roundtable:conflict-resolution": attribute, "roundtable:counters": n}}}}`, strings.TrimPrefix(attributes, "-")))
			if err != nil {
				t.Fatal(err)
			}
			written := state{version: hlc.Version{Time: hlc.FromMillis(millis), Region: region}}
			if attributes != "-" {
				written.item = item.Encode(s.Tables[0].items[0])
			}
			return s, written
		}
		s, base := parse("x: 0, n: 10", 1, "a")
		_, result := parse(c.result, 9, "c")
		p := place{s.Tables[0], string(s.Tables[0].keyOf(s.Tables[0].items[0]))}
		r, apart := &replay{scenario: s}, map[string]states{}
		for i, attributes := range []string{c.a, c.b, c.c} {
			name, written := s.Regions[i], base
			if attributes != "" {
				_, written = parse(attributes, int64(2+i), name)
			}
			r.regions, apart[name] = append(r.regions, &region{name: name, holds: states{p: result}}), states{p: written}
		}
		r.agreements = []agreement{{r.regions, states{p: base}}}
		found := r.judge(apart)
		if len(found) != 1 {
			t.Fatalf("%+v: got %+v", c, found)
		}
		outcome := found[0].Won.Region
		if found[0].Merged != "" {
			outcome += "merged"
		}
		if got := fmt.Sprint(outcome, " ", found[0].LostAttributes); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
