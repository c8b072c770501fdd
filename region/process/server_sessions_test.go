package process_test

import (
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
)

// staff holds users, some of whom may assume roles.
const staff = `{
	"Users": {
		"admin": {"AccessKeys": [{"AccessKeyId": "admin", "SecretAccessKey": "secret"}], "Policies": ["all"]},
		"anna": {"AccessKeys": [{"AccessKeyId": "anna", "SecretAccessKey": "secret"}]},
		"otto": {"AccessKeys": [{"AccessKeyId": "otto", "SecretAccessKey": "secret"}]}
	},
	"Policies": {"all": {"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}},
	"Roles": {
		"reader": {
			"AssumeRolePolicyDocument": {"Version": "2012-10-17", "Statement": {
				"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::000000000000:user/anna"}, "Action": "sts:AssumeRole",
				"Condition": {"StringEquals": {"sts:ExternalId": "magic"}}}},
			"Policies": [{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "*",
				"Condition": {"ArnEquals": {"aws:PrincipalArn": "arn:aws:iam::000000000000:role/reader"}}}}]
		},
		"operator": {
			"AssumeRolePolicyDocument": {"Statement": {"Effect": "Allow", "Principal": {"AWS": "000000000000"}, "Action": "sts:AssumeRole"}},
			"MaxSessionDuration": 7200,
			"Policies": ["all"]
		}
	},
	"SessionKeys": ["01234567890123456789012345678901"]
}`

func stsClient(t *testing.T, url, user string) *sts.Client {
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	return sts.New(sts.Options{
		Region: apitest.Region, BaseEndpoint: aws.String(url), RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider(user, "secret", ""),
		HTTPClient:  &http.Client{Transport: plainBodies{transport}},
	})
}

func refusedWith(t *testing.T, err error, code, text string) {
	t.Helper()
	var refused smithy.APIError
	if !errors.As(err, &refused) || refused.ErrorCode() != code || !strings.Contains(refused.ErrorMessage(), text) {
		t.Errorf("%v; want %s: %s", err, code, text)
	}
}

// TestRoles checks that the SDK can assume a role by itself, and that another server accepts the session.
func TestRoles(t *testing.T) {
	name := filepath.Join(t.TempDir(), "audit.json")
	log, err := audit.Open(name, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	first, second := auditedDoor(t, staff, log), lockedDoor(t, staff)
	createGames(t, userClient(t, second, "admin"))
	client := userClient(t, second, "")
	as := func(provider aws.CredentialsProvider) func(*dynamodb.Options) {
		return func(o *dynamodb.Options) { o.Credentials = provider }
	}
	role := stscreds.NewAssumeRoleProvider(stsClient(t, first, "anna"), "arn:aws:iam::000000000000:role/reader", func(o *stscreds.AssumeRoleOptions) {
		o.ExternalID, o.RoleSessionName = aws.String("magic"), "lunch"
	})
	get := &dynamodb.GetItemInput{TableName: aws.String("games"), Key: attrs{"pk": strValue("anna"), "sk": num("1")}}
	if out, err := client.GetItem(t.Context(), get, as(role)); err != nil || len(out.Item) == 0 {
		t.Errorf("%v, %v", out, err)
	}
	_, err = client.ListTables(t.Context(), &dynamodb.ListTablesInput{}, as(role))
	refusedWith(t, err, "AccessDeniedException", "User: arn:aws:sts::000000000000:assumed-role/reader/lunch is not authorized to perform: dynamodb:ListTables")

	session, err := role.Retrieve(t.Context())
	if err != nil || !session.CanExpire || time.Until(session.Expires) > 15*time.Minute {
		t.Fatalf("%+v, %v", session, err)
	}
	me, err := stsClient(t, second, "").GetCallerIdentity(t.Context(), &sts.GetCallerIdentityInput{}, func(o *sts.Options) { o.Credentials = role })
	if err != nil || *me.Arn != "arn:aws:sts::000000000000:assumed-role/reader/lunch" || *me.UserId != "reader:lunch" || *me.Account != "000000000000" {
		t.Errorf("%+v, %v", me, err)
	}
	other := "A"
	if strings.HasPrefix(session.SessionToken, other) {
		other = "B"
	}
	for what, forged := range map[string]aws.Credentials{
		"another key":    {AccessKeyID: "ASIAOTHER", SecretAccessKey: session.SecretAccessKey, SessionToken: session.SessionToken},
		"another token":  {AccessKeyID: session.AccessKeyID, SecretAccessKey: session.SecretAccessKey, SessionToken: other + session.SessionToken[1:]},
		"no token":       {AccessKeyID: session.AccessKeyID, SecretAccessKey: session.SecretAccessKey},
		"a token's half": {AccessKeyID: session.AccessKeyID, SecretAccessKey: session.SecretAccessKey, SessionToken: session.SessionToken[:8]},
	} {
		_, err := client.GetItem(t.Context(), get, as(credentials.StaticCredentialsProvider{Value: forged}))
		t.Run(what, func(t *testing.T) { refusedWith(t, err, "UnrecognizedClientException", "") })
	}
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var begun audit.Event
	line, _, _ := strings.Cut(string(text), "\n")
	if err := json.Unmarshal([]byte(line), &begun); err != nil || begun.Operation != "AssumeRole" || begun.Outcome != "success" ||
		begun.Resource != "arn:aws:iam::000000000000:role/reader" || begun.Principal != "arn:aws:iam::000000000000:user/anna" {
		t.Errorf("%+v, %v", begun, err)
	}
}

// TestWhoMayTakeOnARole checks that the trust policy must name the caller. If it names the account, the caller's
// own policies must allow the action too.
func TestWhoMayTakeOnARole(t *testing.T) {
	url := lockedDoor(t, staff)
	const denied = " is not authorized to perform: sts:AssumeRole on resource: arn:aws:iam::000000000000:role/"
	for _, tc := range []struct {
		user, role, external string
		seconds              int32
		code, text           string
	}{
		{user: "anna", role: "reader", external: "magic"},
		{user: "anna", role: "reader", external: "guess", code: "AccessDenied", text: "user/anna" + denied + "reader"},
		{user: "otto", role: "reader", external: "magic", code: "AccessDenied", text: "user/otto" + denied + "reader"},
		{user: "admin", role: "reader", external: "magic", code: "AccessDenied", text: "user/admin" + denied + "reader"},
		{user: "admin", role: "operator", seconds: 7200},
		{user: "admin", role: "operator", seconds: 7201, code: "ValidationError", text: "MaxSessionDuration"},
		{user: "admin", role: "operator", seconds: 60, code: "ValidationError", text: "DurationSeconds"},
		{user: "anna", role: "operator", code: "AccessDenied", text: "user/anna" + denied + "operator"},
		{user: "anna", role: "nothing", code: "AccessDenied", text: "user/anna" + denied + "nothing"},
		{user: "stranger", role: "reader", code: "InvalidClientTokenId"},
	} {
		in := &sts.AssumeRoleInput{RoleArn: aws.String("arn:aws:iam::000000000000:role/" + tc.role), RoleSessionName: aws.String("s1")}
		if tc.external != "" {
			in.ExternalId = &tc.external
		}
		if tc.seconds != 0 {
			in.DurationSeconds = &tc.seconds
		}
		_, err := stsClient(t, url, tc.user).AssumeRole(t.Context(), in)
		if tc.code == "" {
			if err != nil {
				t.Errorf("%+v: %v", tc, err)
			}
			continue
		}
		refusedWith(t, err, tc.code, tc.text)
	}
	_, err := stsClient(t, url, "admin").AssumeRole(t.Context(), &sts.AssumeRoleInput{
		RoleArn: aws.String("arn:aws:iam::000000000000:role/operator"), RoleSessionName: aws.String("s1"), Policy: aws.String("{}"),
	})
	refusedWith(t, err, "MalformedPolicyDocument", "needs a Statement")
	_, err = stsClient(t, url, "admin").GetSessionToken(t.Context(), &sts.GetSessionTokenInput{})
	refusedWith(t, err, "InvalidAction", "GetSessionToken")
}

// Large and unsigned forms get a response in XML, too.
func TestFormsOfStrangers(t *testing.T) {
	url := lockedDoor(t, staff)
	for body, want := range map[string]string{
		"Action=GetCallerIdentity":    "<Code>MissingAuthenticationToken</Code>",
		strings.Repeat("a", 1<<20):    "<Code>ValidationError</Code>",
		"Action=%zz&Version=20110615": "<Code>ValidationError</Code>",
	} {
		r, err := http.Post(url, "application/x-www-form-urlencoded; charset=utf-8", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r.Body)
		r.Body.Close()
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%d %s, %v; want %s", r.StatusCode, text, err, want)
		}
	}
}
