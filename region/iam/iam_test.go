package iam

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/google/go-cmp/cmp"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/auth/identity"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/storage/command"
)

type memoryStore struct{ *identity.Directory }

func (s *memoryStore) Enabled(context.Context) bool { return true }

func (s *memoryStore) BindNew(*identity.Directory, string, *policy.Document) (policy.Bindings, error) {
	return nil, nil
}

func (s *memoryStore) RequireSharedVersion(*identity.Directory, command.ClusterVersion, string) error {
	return nil
}

func (s *memoryStore) CheckChange(context.Context, *identity.Directory, string, string, string) error {
	return nil
}

func (s *memoryStore) LastUsed(context.Context, string) (KeyUse, error) { return KeyUse{}, nil }

func (s *memoryStore) Read(context.Context) (*identity.Directory, error) { return s.Directory, nil }

func (s *memoryStore) Update(_ context.Context, change func(*identity.Directory) ([]*identity.Entity, error)) error {
	changes, err := change(s.Directory)
	if err == nil {
		s.Directory = s.With(changes...)
	}
	return err
}

const (
	anyPolicy   = `{"Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}`
	trustPolicy = `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":"*"}}`
)

// newHandler has the user "all", and for each action a user of its name with only that action, and one with all others.
func newHandler(t *testing.T) (*Handler, *memoryStore) {
	var users []string
	add := func(name, element string) {
		users = append(users, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "s"}],
			"Policies": [{"Statement": {"Effect": "Allow", %s, "Resource": "*"}}]}`, name, element))
	}
	add("all", `"Action": "iam:*"`)
	for name := range actions {
		add(name, `"Action": "iam:`+name+`"`)
		add("not"+name, `"NotAction": "iam:`+name+`"`)
	}
	file := filepath.Join(t.TempDir(), "users.json")
	must.Succeed(t, os.WriteFile(file, []byte(`{"Users": {`+strings.Join(users, ",")+`}}`), 0o600))
	store := &memoryStore{identity.NewDirectory(policy.Account{})}
	return &Handler{
		Store: store, Verifier: must.Get(auth.New(auth.Options{File: file})), Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		Guard: &access.Guard{Region: "eu", Account: "000000000000", Now: time.Now},
	}, store
}

var errorCode = regexp.MustCompile(`<Code>(\w+)</Code>`)

// send returns the error code, or "".
func send(t *testing.T, h *Handler, user, body string) string {
	r, w, sum := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)), httptest.NewRecorder(), sha256.Sum256([]byte(body))
	must.Succeed(t, v4.NewSigner().SignHTTP(t.Context(), aws.Credentials{AccessKeyID: user, SecretAccessKey: "s"}, r, hex.EncodeToString(sum[:]), "iam", "eu", time.Now()))
	h.ServeHTTP(w, r)
	if m := errorCode.FindStringSubmatch(w.Body.String()); m != nil {
		return m[1]
	}
	return ""
}

// request has an action's required parameters.
func request(name, keyID string) string {
	values := map[string]string{
		"UserName": "u", "RoleName": "r", "PolicyName": "p", "PolicyArn": "arn:aws:iam::000000000000:policy/p", "VersionId": "v1", "Description": "d",
		"PolicyDocument": anyPolicy, "AssumeRolePolicyDocument": trustPolicy, "AccessKeyId": keyID, "Status": "Inactive",
		"PolicySourceArn": "arn:aws:iam::000000000000:user/u",
	}
	form := url.Values{"Action": {name}}
	for parameter := range strings.FieldsSeq(actions[name].parameters) {
		if parameter, required := strings.CutSuffix(parameter, "!"); required || parameter == "UserName" {
			form.Set(parameter, values[parameter])
		}
	}
	if form.Has("ActionNames") {
		form.Del("ActionNames")
		form.Set("ActionNames.member.1", "dynamodb:GetItem")
	}
	return form.Encode()
}

func TestEachActionNeedsItsOwnPermissionAndIsAudited(t *testing.T) {
	h, store := newHandler(t)
	for _, name := range []string{"CreateUser", "CreateRole", "CreatePolicy", "CreateAccessKey", "AttachUserPolicy", "PutRolePolicy"} {
		if got := send(t, h, "all", request(name, "")); got != "" {
			t.Fatalf("%s: %s", name, got)
		}
	}
	var audited []string
	h.Audit = func(r *awsjson.Request, _ string) { audited = append(audited, r.Operation+" "+r.Resource) }
	before := store.Directory
	for name := range actions {
		store.Directory, audited = before, nil
		body := request(name, before.List(identity.Key)[0].Get(identity.AccessKeyID))
		if got := send(t, h, "not"+name, body); got != "AccessDenied" || store.Directory != before {
			t.Errorf("%s without its permission: %q", name, got)
		}
		got := send(t, h, name, body)
		if got == "AccessDenied" || got == "ValidationError" || got != "" && store.Directory != before {
			t.Errorf("%s with its permission: %q", name, got)
		}
		if len(audited) != 2 || !strings.HasPrefix(audited[1], name+" arn:aws:iam::000000000000:") {
			t.Errorf("%s was audited as %q", name, audited)
		}
	}
}

func TestPoliciesKnowAllActions(t *testing.T) {
	var served []string
	for name := range maps.Keys(actions) {
		served = append(served, strings.ToLower(name))
	}
	if diff := cmp.Diff(slices.Sorted(slices.Values(served)), slices.Sorted(slices.Values(policy.IAMActions()))); diff != "" {
		t.Error(diff)
	}
}

func TestInvalidParametersChangeNothing(t *testing.T) {
	h, store := newHandler(t)
	const create = "Action=CreateUser&UserName=u"
	manyTags := ""
	for i := range maxTags {
		manyTags += fmt.Sprintf("&Tags.member.%d.Key=k%[1]d&Tags.member.%[1]d.Value=", i+1)
	}
	for _, body := range []string{
		"Action=CreateUser", create + "&UserName=v", create + strings.Repeat("u", 64), create + "%0A", create + "&Path=/a", create + "&Path=/a%20b/",
		create + "&Tags=x", create + "&Tags.member.2.Key=k", create + "&Tags.member.1.Key=", create + "&Tags.member.1.Key=k&Tags.member.1.Value=%FF",
		create + manyTags + "&Tags.member.51.Key=k", create + "&Path=" + strings.Repeat("x", maxBody),
		create + "&Tags.member.1.Key=t%C4%B0er", "Action=ListUsers&MaxItems=0", "Action=ListUsers&Marker=a", "Action=GetPolicy&PolicyArn=arn:aws:iam::000000000000:user/u",
	} {
		if got := send(t, h, "all", body); got != "ValidationError" || store.Size() > 0 {
			t.Errorf("%.100s: %q", body, got)
		}
	}
	if got := send(t, h, "all", create+"&Tags.member.1.Key=roundtable:write-regions&Tags.member.1.Value=eu"); got != "InvalidInput" || store.Size() > 0 {
		t.Errorf("a setting as a tag: %q", got)
	}
	if got := send(t, h, "all", create+strings.Repeat("u", 63)+manyTags); got != "" {
		t.Errorf("at the limits: %s", got)
	}
	if got := send(t, h, "all", "Action=TagUser&Tags.member.1.Key=more&Tags.member.1.Value=&UserName="+strings.Repeat("u", 64)); got != "LimitExceeded" {
		t.Errorf("one more tag: %q", got)
	}
}

func TestNoActionReachesAnotherAccount(t *testing.T) {
	const shop = "111111111111"
	h, store := newHandler(t)
	h.Verifier.UseStored(func() (*identity.Directory, bool) { return store.Directory, true })
	now := time.Now()
	admin := identity.New(identity.User, now).Edit(now, func(d *identity.Draft) {
		d.Set(identity.Name, "admin")
		d.Set(identity.Path, "/")
		d.Set(identity.Inline+"all", anyPolicy)
	})
	key := identity.NewKey("member", admin, now).Edit(now, func(d *identity.Draft) { d.Set(identity.Secret, "s") })
	store.Directory = store.With(append(identity.Wrap(shop, admin, key), identity.NewAccount(shop, "shop", "", now).Edit(now, func(*identity.Draft) {}))...)
	answers := func(keyID string) map[string]string {
		all, before := map[string]string{}, store.Directory
		for name := range actions {
			all[name] = send(t, h, "member", request(name, keyID))
			for _, e := range before.Changes(slices.Collect(store.All())) {
				if member, _ := e.Unwrap(); member != shop {
					t.Errorf("%s has changed %s", name, e.ID())
				}
			}
			store.Directory = before
		}
		return all
	}
	alone := answers("AKIAUNKNOWNUNKNOWN00")
	for _, name := range []string{"CreateUser", "CreateRole", "CreatePolicy", "CreateAccessKey", "AttachUserPolicy", "PutRolePolicy"} {
		if got := send(t, h, "all", request(name, "")); got != "" || alone[name] == "AccessDenied" {
			t.Fatalf("%s: %q, and %q in the member account", name, got, alone[name])
		}
	}
	if diff := cmp.Diff(alone, answers(store.List(identity.Key)[0].Get(identity.AccessKeyID))); diff != "" {
		t.Errorf("the answers depend on the management account's users:\n%s", diff)
	}
}
