package process_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/region/auth/audit"
)

const tenantRoles = `"Roles": {
	"tenant": {
		"AssumeRolePolicyDocument": {"Statement": {"Effect": "Allow", "Principal": "*", "Action": "sts:*", "Condition": {"StringLike": {"issuer.example/Cluster:sub": "*"}}}},
		"MaxSessionDuration": 7200,
		"Policies": [{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "*",
			"Condition": {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "${issuer.example/Cluster:sub}"}}}}]},
	"foreign": {"AssumeRolePolicyDocument": {"Statement": {"Effect": "Allow", "Principal": {"AWS": "111122223333"}, "Action": "sts:*"}}},
	"local": {"AssumeRolePolicyDocument": {"Statement": {"Effect": "Allow", "Principal": "*", "Action": "sts:*", "Condition": {"StringEquals": {"aws:PrincipalAccount": "000000000000"}}}}},`

func (i issuer) assume(url, role, subject, policy string) (aws.CredentialsProvider, error) {
	in := &sts.AssumeRoleWithWebIdentityInput{
		RoleArn: aws.String("arn:aws:iam::000000000000:role/" + role), RoleSessionName: aws.String("web"),
		WebIdentityToken: aws.String(i.token(subject, "sts.amazonaws.com", time.Hour)),
	}
	if policy != "" {
		in.Policy = &policy
	}
	out, err := stsClient(i.t, url, "").AssumeRoleWithWebIdentity(i.t.Context(), in)
	if err != nil {
		return nil, err
	}
	c := out.Credentials
	return credentials.NewStaticCredentialsProvider(*c.AccessKeyId, *c.SecretAccessKey, *c.SessionToken), nil
}

func TestSessionsKeepClaims(t *testing.T) {
	i := newIssuer(t)
	url := lockedDoor(t, strings.Replace(workloads(string(i.jwks())), `"Roles": {`, tenantRoles, 1))
	client := userClient(t, url, "admin")
	createGames(t, client)
	table, err := client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("games")})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.PutResourcePolicy(t.Context(), &dynamodb.PutResourcePolicyInput{ResourceArn: table.Table.TableArn, Policy: aws.String(`{"Statement": [
		{"Effect": "Allow", "Principal": "*", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {"issuer.example/Cluster:sub": "otto"}}},
		{"Effect": "Deny", "Principal": "*", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {"issuer.example/Cluster:sub": "eve", "issuer.example/Cluster:aud": "sts.amazonaws.com"}}}]}`)}); err != nil {
		t.Fatal(err)
	}
	get := func(as aws.CredentialsProvider, key string) error {
		_, err := client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: aws.String("games"), Key: attrs{"pk": strValue(key), "sk": num("1")}}, func(o *dynamodb.Options) { o.Credentials = as })
		return err
	}
	const onlyAnna = `{"Statement": {"Sid": "", "Effect": "Allow", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {"issuer.example/Cluster:sub": "anna"}}}}`
	largest := strings.Replace(onlyAnna, `""`, `"`+strings.Repeat("é", 2048-len(onlyAnna))+`"`, 1)
	var session aws.CredentialsProvider
	for _, tc := range []struct{ subject, key, policy, refusal string }{
		{"anna", "otto", "", "no identity-based policy"},
		{"eve", "eve", "", "deny in a resource-based policy"},
		{"otto", "anna", "", ""},
		{"otto", "otto", onlyAnna, "no session policy"},
		{"anna", "otto", onlyAnna, "no identity-based policy"},
		{"anna", "anna", largest, ""},
		{"anna", "anna", "", ""},
	} {
		if session, err = i.assume(url, "tenant", tc.subject, tc.policy); err != nil {
			t.Fatal(err)
		}
		if err := get(session, tc.key); tc.refusal != "" {
			refusedWith(t, err, "AccessDeniedException", tc.refusal)
		} else if err != nil {
			t.Errorf("%+v: %v", tc, err)
		}
	}
	chain := func(seconds int32) (*sts.AssumeRoleOutput, error) {
		return stsClient(t, url, "").AssumeRole(t.Context(), &sts.AssumeRoleInput{
			RoleArn: aws.String("arn:aws:iam::000000000000:role/tenant"), RoleSessionName: aws.String("chained"), DurationSeconds: &seconds,
		}, func(o *sts.Options) { o.Credentials = session })
	}
	_, err = chain(3601)
	refusedWith(t, err, "ValidationError", "role chaining")
	out, err := chain(3600)
	if err != nil {
		t.Fatal(err)
	}
	c := out.Credentials
	refusedWith(t, get(credentials.NewStaticCredentialsProvider(*c.AccessKeyId, *c.SecretAccessKey, *c.SessionToken), "anna"), "AccessDeniedException", "")
}

func TestTrustChecksAccountAndSubject(t *testing.T) {
	i := newIssuer(t)
	url := lockedDoor(t, strings.Replace(workloads(string(i.jwks())), `"Roles": {`, tenantRoles, 1))
	for _, arn := range []string{"arn:aws:iam::000000000000:role/foreign", "arn:aws:iam::111122223333:role/local"} {
		_, err := stsClient(t, url, "admin").AssumeRole(t.Context(), &sts.AssumeRoleInput{RoleArn: &arn, RoleSessionName: aws.String("s1")})
		refusedWith(t, err, "AccessDenied", "")
	}
	_, err := i.assume(url, "local", "anna", "")
	refusedWith(t, err, "AccessDenied", "")
	for _, subject := range []string{"", strings.Repeat("a", 256)} {
		_, err := i.assume(url, "tenant", subject, "")
		refusedWith(t, err, "InvalidIdentityToken", "sub claim")
	}
}

func TestIdentityProviderDown(t *testing.T) {
	var asked atomic.Bool
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/other" {
			asked.Store(true)
		}
		http.Error(w, "internal detail", http.StatusBadGateway)
	}))
	t.Cleanup(down.Close)
	const providers = `"OpenIDConnectProviders": {`
	url := lockedDoor(t, strings.Replace(workloads(`"`+down.URL+`"`), providers, providers+`"https://a.example": {"ClientIDList": ["x"], "JWKS": "`+down.URL+`/other"},`, 1))
	_, err := newIssuer(t).assume(url, "shop", "anna", "")
	refusedWith(t, err, "IDPCommunicationError", "")
	if err != nil && strings.Contains(err.Error(), "internal detail") {
		t.Errorf("the provider's response leaked: %v", err)
	}
	if asked.Load() {
		t.Error("fetched the keys of another provider")
	}
}

func TestAuditNamesWebIdentity(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	log, err := audit.Open(name, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	i := newIssuer(t)
	url := auditedDoor(t, strings.Replace(workloads(string(i.jwks())), `"Roles": {`, tenantRoles, 1), log)
	_, err = i.assume(url, "foreign", "eve", "")
	refusedWith(t, err, "AccessDenied", "")
	session, err := i.assume(url, "tenant", "anna", "")
	if err != nil {
		t.Fatal(err)
	}
	_, err = userClient(t, url, "admin").ListTables(t.Context(), nil, func(o *dynamodb.Options) { o.Credentials = session })
	refusedWith(t, err, "AccessDeniedException", "")
	var got []string
	for _, e := range events(t, name) {
		got = append(got, e.Operation+" "+e.Provider+" "+e.Subject)
	}
	if want := []string{
		"AssumeRoleWithWebIdentity issuer.example/Cluster eve",
		"AssumeRoleWithWebIdentity issuer.example/Cluster anna",
		"ListTables issuer.example/Cluster anna",
	}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
