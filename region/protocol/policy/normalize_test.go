package policy

import (
	"strings"
	"testing"
)

func TestNormalize(t *testing.T) {
	const (
		root = `"arn:aws:iam::000000000000:root"`
		user = "arn:aws:iam::000000000000:user/ann"
		all  = `"Action":"*","Resource":"*"`
		head = `{"Version":"2008-10-17","Statement":[{`
	)
	for text, want := range map[string]string{
		`{"Statement": {"Resource": ["*"], "Action": ["*"], "Principal": "*", "Effect": "deny", "Sid": "\u0041<"}}`: head + `"Sid":"A<","Effect":"Deny","Principal":"*",` + all + `}]}`,
		`{"Statement":{"Effect":"DENY","Principal":{"AWS":["000000000000",` + root + `]},` + all + `}}`:             head + `"Effect":"Deny","Principal":{"AWS":` + root + `},` + all + `}]}`,
		`{"Statement":{"Effect":"allow","Principal":{"AWS":["000000000000","` + user + `"]},` + all + `}}`:          head + `"Effect":"Allow","Principal":{"AWS":[` + root + `,"` + user + `"]},` + all + `}]}`,
		`{"Statement":{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":"*","Resource":"arn:aws:dynamodb:*:*:table/ann"}}`: head +
			`"Effect":"Allow","Principal":{"AWS":"*"},"Action":"*","Resource":"arn:aws:dynamodb:*:*:table/ann"}]}`,
		`{"Statement":[{"Condition":{"NumericLessThan":{"aws:EpochTime":[1.50,2]},"Bool":{"aws:SecureTransport":[false]}},"Action":[],
			"NotResource":["arn:aws:dynamodb:*:*:table/${aws:username}"],"NotAction":["dynamodb:scan","dynamodb:Query"],"Principal":"*","Effect":"Deny"}],"Id":"x","Version":"2012-10-17"}`: `{"Version":"2012-10-17","Id":"x",` +
			`"Statement":[{"Effect":"Deny","Principal":"*","NotAction":["dynamodb:scan","dynamodb:Query"],"NotResource":"arn:aws:dynamodb:*:*:table/${aws:username}",` +
			`"Condition":{"Bool":{"aws:SecureTransport":"false"},"NumericLessThan":{"aws:EpochTime":["1.50","2"]}}}]}`,
	} {
		got, err := Normalize(text, 1000)
		if got != want || err != nil {
			t.Fatalf("%s:\ngot  %s, %v\nwant %s", text, got, err, want)
		}
		if again, err := Normalize(got, 1000); again != got {
			t.Errorf("%s became %s, %v", got, again, err)
		}
		decisions := func(text string) (all []byte) {
			d, err := ParseResource([]byte(text))
			if err != nil {
				t.Fatal(err)
			}
			values := map[string][]string{"aws:username": {"ann"}, "aws:securetransport": {"false"}, "aws:epochtime": {"1"}}
			for i := range 16 {
				decision, err := Decide([]*Document{d}, &Request{
					Caller: &Principal{ARN: []string{user, user + "2"}[i&1]}, Action: []string{"dynamodb:Scan", "dynamodb:GetItem"}[i>>1&1],
					Resource: "arn:aws:dynamodb:r:000000000000:table/" + []string{"ann", "bob"}[i>>2&1], Delegated: i >= 8,
					Values: func(key string) ([]string, error) { return values[key], nil },
				})
				if err != nil {
					t.Fatal(err)
				}
				all = append(all, byte(decision))
			}
			return all
		}
		before, after := decisions(text), decisions(got)
		if string(before) != string(after) || strings.Contains(got, "Deny") != strings.ContainsRune(string(after), rune(Denied)) {
			t.Errorf("%s decides %v, and %s decides %v", text, before, got, after)
		}
	}
}

func TestNormalizeStaysWithinLimit(t *testing.T) {
	const rest = `"Principal":{"AWS":"000000000000"},"Action":"*","Resource":"*"}`
	text := `{"Statement":[{"Sid":"Effect","Effect" : "d\u0065ny",` + rest + `,{"Eff\u0065ct":"allow",` + rest + "]}\n"
	want := strings.NewReplacer(`d\u0065ny`, "Deny", "allow", "Allow").Replace(text)
	if got, err := Normalize(text, len(text)); got != want || err != nil {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

func TestStoredPolicyWithStreamActionStillParses(t *testing.T) {
	const text = `{"Statement":{"Effect":"Deny","Principal":"*","Action":["dynamodb:GetRecords","dynamodb:Scan"],"Resource":"*"}}`
	if _, err := ParseResource([]byte(text)); err != nil || Validate(text, true) != nil || Validate(text, false) == nil {
		t.Errorf("parsed: %v, for a stream: %v, for a table: %v", err, Validate(text, true), Validate(text, false))
	}
}
