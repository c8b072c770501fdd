package access_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const allowAll = `{"Effect": "Allow", "Action": "*", "Resource": "*"}`

func conditional(effect, condition string) string {
	return fmt.Sprintf(`{"Effect": %q, "Action": "*", "Resource": "*", "Condition": {%s}}`, effect, condition)
}

func authorize(t *testing.T, n access.Need, statements ...string) error {
	t.Helper()
	d, err := policy.Parse([]byte(`{"Version": "2012-10-17", "Statement": [` + strings.Join(statements, ",") + `]}`))
	if err != nil {
		t.Fatal(err)
	}
	n.Action, n.Resource = "TagResource", "table/t"
	r := &awsjson.Request{Caller: &policy.Principal{User: "anna", Policies: []*policy.Document{d}}}
	return access.Require(newGuard(nil).WithCaller(t.Context(), r), n)
}

func TestTagConditions(t *testing.T) {
	type tags = map[string]string
	resource := func(all tags) access.Need { return access.Need{ResourceTags: access.KnownTags(all)} }
	shop, twice, unknown := resource(tags{"Team": "shop"}), resource(tags{"team": "anna", "TEAM": "otto"}), access.Need{Region: "far"}
	for _, tc := range []struct {
		need           access.Need
		condition      string
		allows, denies bool
	}{
		{shop, `"StringEquals": {"aws:ResourceTag/tEAM": "shop"}`, true, true},
		{shop, `"StringEquals": {"aws:ResourceTag/team": "Shop"}`, false, false},
		{shop, `"StringEquals": {"aws:ResourceTag/other": "shop"}`, false, false},
		{shop, `"StringNotEquals": {"aws:ResourceTag/other": "shop"}`, true, true},
		{shop, `"StringEqualsIfExists": {"aws:ResourceTag/other": "shop"}`, true, true},
		{shop, `"Null": {"aws:RequestTag/team": true, "aws:TagKeys": true}`, true, true},
		{shop, `"ForAllValues:StringEquals": {"aws:TagKeys": "a"}`, true, true},
		{shop, `"ForAnyValue:StringEquals": {"aws:TagKeys": "Team"}`, false, false},
		{resource(tags{"team": ""}), `"Null": {"aws:ResourceTag/team": false}`, true, true},
		{resource(tags{"owner": "anna"}), `"StringEquals": {"aws:username": "${aws:ResourceTag/owner}"}`, true, true},
		{resource(tags{"owner": "*"}), `"StringLike": {"aws:username": "${aws:ResourceTag/owner}"}`, false, false},
		{twice, `"StringEquals": {"aws:ResourceTag/team": "anna"}`, false, true},
		{twice, `"StringEquals": {"aws:username": "${aws:ResourceTag/team}"}`, false, true},
		{unknown, `"StringEquals": {"aws:ResourceTag/team": "shop"}`, false, true},
		{unknown, `"Null": {"aws:ResourceTag/team": true}`, false, true},
		{unknown, `"StringEquals": {"aws:ResourceTag/team": "shop", "aws:RequestedRegion": "eu-1"}`, false, false},
		{access.Need{SetTags: tags{"Team": "shop"}}, `"StringEquals": {"aws:RequestTag/team": "shop"}`, true, true},
		{access.Need{SetTags: tags{"Team": "shop"}}, `"ForAnyValue:StringEquals": {"aws:TagKeys": "team"}`, false, false},
		{access.Need{SetTags: tags{"a": "", "b": ""}}, `"ForAllValues:StringEquals": {"aws:TagKeys": "a"}`, false, false},
		{access.Need{RemoveTags: []string{"a", "b"}}, `"ForAnyValue:StringEquals": {"aws:TagKeys": "b"}`, true, true},
		{access.Need{RemoveTags: []string{"a"}}, `"Null": {"aws:RequestTag/a": true}`, true, true},
	} {
		if err := authorize(t, tc.need, conditional("Allow", tc.condition)); (err == nil) != tc.allows {
			t.Errorf("Allow if %s: %v", tc.condition, err)
		}
		if err := authorize(t, tc.need, allowAll, conditional("Deny", tc.condition)); (err != nil) != tc.denies {
			t.Errorf("Deny if %s: %v", tc.condition, err)
		}
	}
}

// A key counts as a tag exactly if a Deny by aws:TagKeys that ignores case covers it.
func TestTagKeysFoldLikeTheOperator(t *testing.T) {
	for _, tc := range []struct {
		inPolicy, key string
		same          bool
	}{
		{"environment", "ENVIRONMENT", true},
		{"environment", "env\u0130ronment", false},
		{"\u0130L", "\u0130l", true},
		{"\u0130l", "il", false},
		{"class", "cla\u017fs", true},
	} {
		tags := map[string]string{tc.key: "a"}
		for _, condition := range []string{
			`"ForAnyValue:StringEqualsIgnoreCase": {"aws:TagKeys": "%s"}`,
			`"StringEquals": {"aws:ResourceTag/%s": "a"}`,
			`"StringEquals": {"aws:RequestTag/%s": "a"}`,
		} {
			condition = fmt.Sprintf(condition, tc.inPolicy)
			err := authorize(t, access.Need{SetTags: tags, ResourceTags: access.KnownTags(tags)}, allowAll, conditional("Deny", condition))
			if (err != nil) != tc.same {
				t.Errorf("key %s, Deny if %s: %v", tc.key, condition, err)
			}
		}
	}
}

func TestTagsAreReadOnceAndOnlyIfNeeded(t *testing.T) {
	reads := 0
	n := access.Need{ResourceTags: func() (map[string]string, error) { reads++; return nil, nil }}
	if err := authorize(t, n, allowAll); err != nil || reads != 0 {
		t.Errorf("without conditions: %d reads, %v", reads, err)
	}
	if err := authorize(t, n, conditional("Allow", `"Null": {"aws:ResourceTag/a": true, "aws:ResourceTag/b": true}`)); err != nil || reads != 1 {
		t.Errorf("with conditions: %d reads, %v", reads, err)
	}
}

func TestUnreadableTagsFailTheRequest(t *testing.T) {
	failure := errors.New("no leader")
	n := access.Need{ResourceTags: func() (map[string]string, error) { return nil, failure }}
	if err := authorize(t, n, allowAll, conditional("Deny", `"StringEquals": {"aws:ResourceTag/class": "secret"}`)); !errors.Is(err, failure) {
		t.Errorf("got %v", err)
	}
}

func TestInheritedTagsRestrictOperatorsAndCopies(t *testing.T) {
	replica := schema.Table{InheritedTags: schema.TagSets{"": {"class": "secret"}}}
	guard := newGuard(nil)
	guard.Tables = cachedTables{"replica": {Table: replica}, "plain": {}}
	for class, denied := range map[string]bool{"secret": true, "public": false} {
		d, err := policy.Parse([]byte(`{"Statement": [` + allowAll + "," + conditional("Deny", `"StringEquals": {"aws:ResourceTag/class": "`+class+`"}`) + `]}`))
		if err != nil {
			t.Fatal(err)
		}
		r := &awsjson.Request{Caller: &policy.Principal{Policies: []*policy.Document{d}}}
		ctx := guard.WithCaller(t.Context(), r)
		for name, err := range map[string]error{
			"an operator action":          guard.Operate(r, "roundtable:ReadHotKeys", "arn:aws:dynamodb:eu-1:000000000000:table/replica"),
			"an export":                   access.CheckCopy(ctx, access.Source{Table: "replica"}),
			"a backup with the tag":       access.CheckCopy(ctx, access.Source{Table: "plain", Definition: &replica}),
			"a backup of a table with it": access.CheckCopy(ctx, access.Source{Table: "replica", Definition: &schema.Table{}}),
		} {
			if (err != nil) != denied {
				t.Errorf("%s under a Deny of %s: %v", name, class, err)
			}
		}
	}
}
