package iam

import (
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestWhatVersion12CannotReadIsStoredOnlyFromVersion13(t *testing.T) {
	const (
		viaService = `{"Statement":{"Effect":"Allow","Action":"kms:DescribeKey","Resource":"*","Condition":{"Null":{"kms:ViaService":false}}}}`
		ignored    = `{"Statement":{"Effect":"Allow","Action":"kms:Decrypt","Resource":"*","Condition":{"Null":{"kms:ViaService":false}}}}`
		noAction   = `{"Statement":{"Effect":"Allow","Action":"dynamodb:TransactWriteItems","Resource":"*"}}`
		trust      = `{"Statement":{"Effect":"Allow","Action":"sts:AssumeRole","Principal":"*","Condition":{"Null":{"sts:SourceIdentity":true}}}}`
		revoke     = `{"Statement":{"Effect":"Deny","Action":"*","Resource":"*","Condition":{"DateLessThan":{"aws:TokenIssueTime":"2030-01-01T00:00:00Z"}}}}`
		attach     = "Action=AttachRolePolicy&RoleName=r&PolicyArn=arn:aws:iam::aws:policy/service-role/"
	)
	h, store := newHandler(t)
	file, version := filepath.Join(t.TempDir(), "credentials"), command.V12
	must.Succeed(t, os.WriteFile(file, []byte("[all]\naws_access_key_id = all\naws_secret_access_key = s\n"), 0o600))
	h.Verifier = must.Get(auth.New(auth.Options{File: file, ClusterVersion: func() command.ClusterVersion { return version }}))
	for _, body := range []string{
		request("CreateRole", ""), attach + "AWSLambdaBasicExecutionRole", attach + "AWSLambdaDynamoDBExecutionRole",
		"Action=CreatePolicy&PolicyName=ignored&PolicyDocument=" + url.QueryEscape(ignored),
	} {
		if got := send(t, h, "all", body); got != "" {
			t.Fatalf("%s: %s", body, got)
		}
	}
	for _, body := range []string{
		"Action=CreatePolicy&PolicyName=p&PolicyDocument=" + url.QueryEscape(viaService),
		"Action=PutRolePolicy&RoleName=r&PolicyName=p&PolicyDocument=" + url.QueryEscape(noAction),
		"Action=UpdateAssumeRolePolicy&RoleName=r&PolicyDocument=" + url.QueryEscape(trust),
		"Action=PutRolePolicy&RoleName=r&PolicyName=revoke&PolicyDocument=" + url.QueryEscape(revoke),
		attach + "AWSLambdaVPCAccessExecutionRole",
	} {
		before := store.Directory
		version = command.V12
		if got := send(t, h, "all", body); got != "ValidationError" || store.Directory != before {
			t.Errorf("%s at version 12: %q", body, got)
		}
		version = command.V13
		if got := send(t, h, "all", body); got != "" || store.Directory == before {
			t.Errorf("%s at version 13: %q", body, got)
		}
	}
}

func TestTrustPolicyWithAMisspeltDenyIsRefused(t *testing.T) {
	h, _ := newHandler(t)
	for _, tc := range []struct{ action, want string }{{"sts:AssumeRol", "MalformedPolicyDocument"}, {"sts:AssumeRole", ""}} {
		trust := url.QueryEscape(`{"Statement":{"Effect":"Deny","Principal":"*","Action":"` + tc.action + `"}}`)
		if got := send(t, h, "all", "Action=CreateRole&RoleName=r&AssumeRolePolicyDocument="+trust); got != tc.want {
			t.Errorf("%s: %q", tc.action, got)
		}
	}
}
