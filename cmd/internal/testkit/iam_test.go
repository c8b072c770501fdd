package testkit

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/process"
)

const (
	home         = "eu-west-1"
	account      = "arn:aws:iam::000000000000:"
	tableARN     = "arn:aws:dynamodb:" + home + ":000000000000:table/notes"
	allowed      = "{}"
	unrecognized = "UnrecognizedClientException"
)

var admin = aws.Credentials{AccessKeyID: "admin", SecretAccessKey: "any"}

func enforce(c *process.Config) { c.EnforceIAM = true }

func statement(effect, action, rest string) *string {
	return new(fmt.Sprintf(`{"Version":"2012-10-17","Statement":{"Effect":%q,"Action":%q,%s}}`, effect, action, rest))
}

// config signs for us-east-1, as clients of IAM do, although the tests have no such region.
func (f fixture) config(as aws.Credentials) aws.Config {
	region := "us-east-1"
	if len(f.o.Regions) == 0 {
		region = home
	}
	return aws.Config{Region: region, BaseEndpoint: &f.endpoints.Endpoint, Credentials: credentials.StaticCredentialsProvider{Value: as}}
}

func (f fixture) iam() *iam.Client { return iam.NewFromConfig(f.config(admin)) }

func (f fixture) createNotes(region string) {
	f.call(admin.AccessKeyID, region, "CreateTable", `{"TableName":"notes","BillingMode":"PAY_PER_REQUEST",
		"KeySchema":[{"AttributeName":"id","KeyType":"HASH"}],"AttributeDefinitions":[{"AttributeName":"id","AttributeType":"S"}]}`, "TableDescription")
}

// user creates a user who may call GetItem.
func (f fixture) user(name string) aws.Credentials {
	ctx := f.t.Context()
	must.Get(f.iam().CreateUser(ctx, &iam.CreateUserInput{UserName: &name}))
	must.Get(f.iam().PutUserPolicy(ctx, &iam.PutUserPolicyInput{UserName: &name, PolicyName: &name, PolicyDocument: statement("Allow", "dynamodb:GetItem", `"Resource":"*"`)}))
	key := must.Get(f.iam().CreateAccessKey(ctx, &iam.CreateAccessKeyInput{UserName: &name})).AccessKey
	return aws.Credentials{AccessKeyID: *key.AccessKeyId, SecretAccessKey: *key.SecretAccessKey}
}

// role creates the role app, which trusts the user ann and has full access to tables.
func (f fixture) role() {
	ctx, name := f.t.Context(), new("app")
	must.Get(f.iam().CreateRole(ctx, &iam.CreateRoleInput{RoleName: name, AssumeRolePolicyDocument: statement("Allow", "sts:AssumeRole", `"Principal":{"AWS":"`+account+`user/ann"}`)}))
	must.Get(f.iam().PutRolePolicy(ctx, &iam.PutRolePolicyInput{RoleName: name, PolicyName: name, PolicyDocument: statement("Allow", "dynamodb:*", `"Resource":"*"`)}))
}

func (f fixture) assume(as aws.Credentials, role string, policy *string) (aws.Credentials, error) {
	out, err := sts.NewFromConfig(f.config(as)).AssumeRole(f.t.Context(), &sts.AssumeRoleInput{RoleArn: new(account + "role/" + role), RoleSessionName: new("run"), Policy: policy})
	if err != nil {
		return aws.Credentials{}, err
	}
	return aws.Credentials{AccessKeyID: *out.Credentials.AccessKeyId, SecretAccessKey: *out.Credentials.SecretAccessKey, SessionToken: *out.Credentials.SessionToken}, nil
}

// expect sends GetItem or DeleteItem for an item that does not exist.
func (f fixture) expect(as aws.Credentials, region, operation, want string) {
	f.t.Helper()
	e := dynamo.Endpoint{URL: f.endpoints.Endpoint, Region: region, Client: http.DefaultClient, Credentials: as}
	if _, got, err := e.Call(f.t.Context(), "DynamoDB_20120810."+operation, `{"TableName":"notes","Key":{"id":{"S":"1"}}}`); err != nil || !strings.Contains(string(got), want) {
		f.t.Errorf("%s as %s: %s, %v, want %q", operation, as.AccessKeyID, got, err, want)
	}
}

func (f fixture) expectError(err error, want string) {
	f.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		f.t.Errorf("%v, want %q", err, want)
	}
}

func TestRolesWithoutEnforcement(t *testing.T) {
	t.Parallel()
	f := start(t, Options{Regions: []string{home}})
	f.createNotes(home)
	f.role()
	bob := f.user("bob")
	session := must.Get(f.assume(bob, "app", statement("Deny", "dynamodb:*", `"Resource":"*"`)))
	for want, as := range map[string]aws.Credentials{":root": admin, ":user/bob": bob, ":assumed-role/app/run": session} {
		if got := *must.Get(sts.NewFromConfig(f.config(as)).GetCallerIdentity(t.Context(), nil)).Arn; !strings.HasSuffix(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
		as.SecretAccessKey = "wrong"
		f.expect(as, home, "DeleteItem", allowed)
	}
	_, err := f.assume(admin, "other", nil)
	f.expectError(err, "because no role has that ARN")
}

func TestEnforcedPolicies(t *testing.T) {
	t.Parallel()
	const other = "ap-south-1"
	f, ctx := start(t, Options{Regions: []string{home, other}, Configure: enforce}), t.Context()
	f.createNotes(home)
	f.createNotes(other)
	f.role()
	ann, bob := f.user("ann"), f.user("bob")
	f.post("converge", "")
	session := must.Get(f.assume(ann, "app", statement("Allow", "dynamodb:GetItem", `"Resource":"*"`)))
	for _, region := range []string{home, other} {
		f.expect(ann, region, "GetItem", allowed)
		f.expect(ann, region, "DeleteItem", "because no identity-based policy allows the dynamodb:DeleteItem action")
		f.expect(session, region, "GetItem", allowed)
		f.expect(session, region, "DeleteItem", "session policy")
	}
	f.expect(aws.Credentials{AccessKeyID: "AKIAIOSFODNN7EXAMPLE", SecretAccessKey: "any", SessionToken: "any"}, home, "DeleteItem", allowed)
	f.expect(aws.Credentials{AccessKeyID: ann.AccessKeyID, SecretAccessKey: "wrong"}, home, "GetItem", "InvalidSignatureException")
	f.expect(aws.Credentials{AccessKeyID: session.AccessKeyID, SecretAccessKey: session.SecretAccessKey}, home, "GetItem", unrecognized)
	_, err := f.assume(bob, "app", nil)
	f.expectError(err, "user/bob is not authorized to perform: sts:AssumeRole")
	_, err = iam.NewFromConfig(f.config(bob)).CreateUser(ctx, &iam.CreateUserInput{UserName: new("eve")})
	f.expectError(err, "user/bob is not authorized to perform: iam:CreateUser")

	unlimited := must.Get(f.assume(admin, "app", nil))
	f.expect(unlimited, home, "DeleteItem", allowed)
	deny := statement("Deny", "dynamodb:DeleteItem", `"Principal":"*","Resource":"`+tableARN+`"`)
	f.call(admin.AccessKeyID, home, "PutResourcePolicy", fmt.Sprintf(`{"ResourceArn":%q,"Policy":%q}`, tableARN, *deny), "RevisionId")
	f.expect(unlimited, home, "DeleteItem", "explicit deny in a resource-based policy")
	f.expect(admin, home, "DeleteItem", allowed)

	must.Get(f.iam().UpdateAccessKey(ctx, &iam.UpdateAccessKeyInput{UserName: new("ann"), AccessKeyId: &ann.AccessKeyID, Status: "Inactive"}))
	f.expect(ann, home, "GetItem", unrecognized)
	f.expect(session, home, "GetItem", unrecognized)
	must.Get(f.iam().DeleteAccessKey(ctx, &iam.DeleteAccessKeyInput{UserName: new("ann"), AccessKeyId: &ann.AccessKeyID}))
	f.expect(ann, home, "GetItem", unrecognized)

	f.post("advance-time", `{"by":"2h"}`)
	f.expect(bob, home, "GetItem", allowed)
	f.expect(unlimited, home, "GetItem", "ExpiredTokenException")
	renewed := must.Get(f.assume(admin, "app", nil))
	f.expect(renewed, home, "GetItem", allowed)

	f.post("cut", `{"regions":["`+other+`"]}`)
	f.expect(f.user("late"), other, "GetItem", unrecognized)
	f.send("POST /dev/converge", `{"timeout":"20ms"}`, http.StatusGatewayTimeout, "do not agree on the users and roles")

	f.post("reset", "")
	f.role()
	f.expect(bob, home, "GetItem", unrecognized)
	f.expect(renewed, home, "GetItem", unrecognized)
}

func TestEnforcementAcrossRestarts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "credentials")
	must.Succeed(t, os.WriteFile(file, []byte(`{"SessionKeys":["a key that only these nodes know of"],"Users":{"admin":{
		"AccessKeys":[{"AccessKeyId":"admin","SecretAccessKey":"any"}],"Policies":[`+*statement("Allow", "*", `"Resource":"*"`)+`]}}}`), 0o600))
	run := func(name, credentials string, test func(fixture)) {
		t.Run(name, func(t *testing.T) {
			test(start(t, Options{DefaultRegion: home, Dir: dir, Configure: func(c *process.Config) { c.EnforceIAM, c.Credentials = true, credentials }}))
		})
	}
	var session, unmarked aws.Credentials
	run("first", "", func(f fixture) {
		f.createNotes(home)
		f.role()
		session = must.Get(f.assume(admin, "app", nil))
	})
	run("with credentials", file, func(f fixture) {
		unmarked = f.user("bob")
		f.expect(unmarked, home, "GetItem", allowed)
		f.expect(session, home, "GetItem", unrecognized)
		f.expect(aws.Credentials{AccessKeyID: "any", SecretAccessKey: "any"}, home, "GetItem", unrecognized)
		_, err := f.assume(admin, "app", nil)
		f.expectError(err, "user/admin is not authorized to perform: sts:AssumeRole")
	})
	run("without again", "", func(f fixture) {
		f.expect(session, home, "DeleteItem", allowed)
		f.expect(unmarked, home, "DeleteItem", "AccessDeniedException")
		must.Get(f.iam().DeleteAccessKey(f.t.Context(), &iam.DeleteAccessKeyInput{UserName: new("bob"), AccessKeyId: &unmarked.AccessKeyID}))
		f.expect(unmarked, home, "GetItem", unrecognized)
	})
}
