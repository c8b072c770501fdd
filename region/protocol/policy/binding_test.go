package policy_test

import (
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
)

const iamPrefix = "arn:aws:iam::000000000000:"

func naming(effect, principal string) string {
	return `{"Statement": {"Effect": "` + effect + `", "Principal": {"AWS": "` + principal + `"}, "Action": "*", "Resource": "*"}}`
}

func storedUser(name, first, id string, imported bool) *policy.Principal {
	return &policy.Principal{ARN: iamPrefix + "user/" + name, User: name, Stored: &policy.Stored{
		ID: id, FirstARN: iamPrefix + "user/" + first, Imported: imported, Knows: func(id string) bool { return id != "FOREIGN" },
	}}
}

func session(name, id string) *policy.Principal {
	return &policy.Principal{ARN: "arn:aws:sts::000000000000:assumed-role/ops/" + name, Role: iamPrefix + "role/team/ops", Stored: &policy.Stored{
		ID: id, FirstARN: iamPrefix + "role/team/ops", Knows: func(string) bool { return true },
	}}
}

func TestBoundPrincipals(t *testing.T) {
	const bob, lunch = iamPrefix + "user/bob", "arn:aws:sts::000000000000:assumed-role/ops/lunch"
	inFile := &policy.Principal{ARN: bob, User: "bob"}
	account := policy.Account{Aliases: []string{"111122223333"}}
	for name, tc := range map[string]struct {
		principal       string
		binding         *policy.Binding
		caller          *policy.Principal
		allowed, denied bool
	}{
		"the same user":              {bob, &policy.Binding{ID: "A"}, storedUser("bob", "bob", "A", false), true, true},
		"renamed":                    {bob, &policy.Binding{ID: "A"}, storedUser("rob", "other", "A", false), true, true},
		"renamed, under an alias":    {"arn:aws:iam::111122223333:user/bob", &policy.Binding{ID: "A"}, storedUser("rob", "x", "A", false), true, true},
		"in another account":         {"arn:aws:iam::999999999999:user/bob", &policy.Binding{ID: "A"}, storedUser("bob", "bob", "A", false), false, false},
		"a namesake":                 {bob, &policy.Binding{ID: "A"}, storedUser("bob", "bob", "B", false), false, false},
		"in another deployment":      {bob, &policy.Binding{ID: "FOREIGN"}, storedUser("bob", "bob", "B", false), false, true},
		"renamed, then restored":     {bob, &policy.Binding{ID: "FOREIGN", Renamed: "user/rob"}, storedUser("rob", "rob", "B", false), false, true},
		"restored, then renamed":     {bob, &policy.Binding{ID: "FOREIGN", Renamed: "user/rob"}, storedUser("x", "rob", "B", false), false, true},
		"restored, somebody else":    {bob, &policy.Binding{ID: "FOREIGN", Renamed: "user/rob"}, storedUser("ann", "ann", "B", false), false, false},
		"restored, in the file":      {iamPrefix + "user/ann", &policy.Binding{ID: "FOREIGN", Renamed: "user/bob"}, inFile, false, true},
		"a namesake of the new name": {bob, &policy.Binding{ID: "A", Renamed: "user/rob"}, storedUser("rob", "rob", "B", false), false, false},
		"unbound":                    {bob, nil, storedUser("bob", "bob", "A", false), true, true},
		"unbound and renamed":        {bob, nil, storedUser("rob", "bob", "A", false), false, true},
		"unbound, somebody else":     {bob, nil, storedUser("ann", "ann", "A", false), false, false},
		"of the file":                {bob, &policy.Binding{}, inFile, true, true},
		"imported and renamed":       {bob, &policy.Binding{}, storedUser("rob", "bob", "A", true), true, true},
		"imported, still in file":    {bob, &policy.Binding{ID: "A", File: true}, inFile, true, true},
		"another imported, renamed":  {bob, &policy.Binding{}, storedUser("bob", "ann", "A", true), false, true},
		"a namesake of the file's":   {bob, &policy.Binding{}, storedUser("bob", "bob", "A", false), false, true},
		"no longer hidden":           {bob, &policy.Binding{Denied: "A"}, storedUser("rob", "x", "A", false), false, true},
		"hiding":                     {iamPrefix + "user/sales/Bob", &policy.Binding{ID: "A"}, inFile, false, true},
		"hiding after a rename":      {iamPrefix + "user/ann", &policy.Binding{ID: "A"}, &policy.Principal{ARN: bob, User: "bob", Hides: "A"}, false, true},
		"another of the file":        {iamPrefix + "user/ann", &policy.Binding{ID: "A"}, inFile, false, false},
		"a role":                     {iamPrefix + "role/team/ops", &policy.Binding{ID: "R"}, session("lunch", "R"), true, true},
		"a role's namesake":          {iamPrefix + "role/team/ops", &policy.Binding{ID: "R"}, session("lunch", "S"), false, false},
		"a session":                  {lunch, &policy.Binding{ID: "R"}, session("lunch", "R"), true, true},
		"another session":            {lunch, &policy.Binding{ID: "R"}, session("dinner", "R"), false, false},
		"a namesake's session":       {lunch, &policy.Binding{ID: "R"}, session("lunch", "S"), false, false},
	} {
		for effect, want := range map[string]bool{"Allow": tc.allowed, "Deny": tc.denied} {
			p := policy.Bound{Text: naming(effect, tc.principal)}
			if tc.binding != nil {
				p.Bindings = policy.Bindings{strings.SplitN(tc.principal, ":", 6)[5]: *tc.binding}
			}
			d := account.Resolve(must.Get(policy.ParseResource([]byte(p.Encode()))))
			if got := must.Get(policy.Decide([]*policy.Document{d}, &policy.Request{Caller: tc.caller})); (got != policy.Unmentioned) != want {
				t.Errorf("%s, %s: decision %d", name, effect, got)
			}
		}
	}
}

func TestStoredFormOfABoundPolicy(t *testing.T) {
	text := " " + naming("Deny", iamPrefix+"user/bob") + "\n"
	stored := policy.Bound{Text: text, Bindings: policy.Bindings{"user/bob": {ID: "A", File: true, Denied: "B"}, "role/a": {}}}.Encode()
	if want := `{"Bindings":{"role/a":{},"user/bob":{"id":"A","file":true,"denied":"B"}},"Policy":` + text + `}`; stored != want {
		t.Errorf("got %s, want %s", stored, want)
	}
	if p := must.Get(policy.DecodeBound(stored)); p.Text != text || p.Encode() != stored {
		t.Errorf("decoded as %+v", p)
	}
	if version, _ := must.Get(policy.ParseResource([]byte(stored))).RequiredVersion(); version != command.VersionPrincipalIDs {
		t.Errorf("it needs version %d", version)
	}
	if moved := must.Get(policy.Move(stored, policy.Place{Region: "eu"}, policy.Place{Region: "us"})); moved != stored {
		t.Errorf("moved as %s", moved)
	}
	if policy.Validate(stored, false) == nil {
		t.Error("a caller can supply bindings")
	}
	for end := range len(stored) {
		if _, err := policy.ParseResource([]byte(stored[:end])); err == nil {
			t.Errorf("%s was accepted", stored[:end])
		}
	}
}

func TestIDOfADeletedUserMeansNobody(t *testing.T) {
	const id = "AIDAABCDEFGHIJKLMNOPQ"
	d := must.Get(policy.ParseResource([]byte(must.Get(policy.Normalize(naming("Allow", id), 1000)))))
	decision := must.Get(policy.Decide([]*policy.Document{d}, &policy.Request{Caller: storedUser("bob", "bob", id, false)}))
	version, _ := d.RequiredVersion()
	if names := (policy.Account{}).Names(d); decision != policy.Unmentioned || version != command.VersionPrincipalIDs || len(names) != 1 || names[0].Name != "" {
		t.Errorf("decision %d, version %d, names %v", decision, version, names)
	}
	if policy.Unmarshal([]byte(strings.Replace(naming("Deny", id), `, "Resource": "*"`, "", 1)), new(policy.Trust)) == nil {
		t.Error("a credentials file can have a Deny of nobody")
	}
}

func TestReplacePrincipalsChangesNothingElse(t *testing.T) {
	const format = `{"Statement": [{"Sid": "old", "Principal": {"AWS": [ "x" , "PLACE"]}}, {"Principal" : {"AWS" : "PLACE"},
		"Condition": {"ArnEquals": {"aws:PrincipalArn": "old"}}}]}`
	got := must.Get(policy.ReplacePrincipals(strings.ReplaceAll(format, "PLACE", `\u006fld`), map[string]string{"old": `n"ew`}))
	if want := strings.ReplaceAll(format, "PLACE", `n\"ew`); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
