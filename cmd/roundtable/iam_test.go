package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	deployment "github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const identitiesFile = `{"Users": {
	"admin": {"AccessKeys": [{"AccessKeyId": "ADMIN", "SecretAccessKey": "secret-of-admin"}],
		"Policies": [{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}]}]},
	"orders": {"AccessKeys": [{"AccessKeyId": "ORDERS", "SecretAccessKey": "secret-of-orders"}],
		"Policies": [{"Statement": [{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}]}]}}}`

// expectText runs a command, whose output and error together must contain each of want. It returns them.
func expectText(t *testing.T, args string, status int, want ...string) string {
	t.Helper()
	out, _, err := runCommand(t, args)
	if (err == nil) != (status == 0) || err != nil && exitStatus(err) != status {
		t.Errorf("%s: got %v, want status %d", args, err, status)
	}
	if err != nil {
		out += fmt.Sprintln(err)
	}
	for _, part := range want {
		if !strings.Contains(out, part) {
			t.Errorf("%s printed\n%s\nwant %q", args, out, part)
		}
	}
	return out
}

func TestIAMCommands(t *testing.T) {
	t.Setenv(asProgram, "1")
	t.Setenv("AWS_ACCESS_KEY_ID", "ADMIN")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret-of-admin")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	file := filepath.Join(t.TempDir(), "credentials.json")
	must.Succeed(t, os.WriteFile(file, []byte(identitiesFile), 0o600))
	d := must.Get(deployment.New(deployment.Options{Binary: os.Args[0], Folder: t.TempDir(), Nodes: 1, Credentials: file}))
	t.Cleanup(func() { _ = d.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	must.Succeed(t, d.Start(ctx))
	t.Setenv("ROUNDTABLE_ENDPOINT", d.Nodes()[0].Operations)

	const admin = "arn:aws:iam::000000000000:user/admin"
	const managers = "may manage identities, and so gain any access:\n  " + admin + "\n"
	if out := expectText(t, "iam", 0, "The IAM API is off.", managers); strings.Contains(out, "orders") {
		t.Errorf("a user without IAM permissions is listed:\n%s", out)
	}
	expectText(t, "iam enable --store shop", 1, "nothing was changed", managers, "Add --yes")
	expectText(t, "iam enable --store shop --import --keep admin", 1, managers, "Would import:\n  users: orders\n", "Only in the file: admin")
	expectJSON(t, "iam enable --store shop", 1)
	expectText(t, "iam enable --import --yes", 1, "keep")
	expectText(t, "iam enable --import --keep absent --yes", 1, "nothing was imported", "absent")
	expectJSON(t, "iam", 0, `{"enabled":false,"managers":["`+admin+`"]}`)

	expectText(t, "iam enable --store shop --yes", 0, "The IAM API is on.", "Store: shop\nUsers: 0,", managers)
	expectText(t, "iam enable --import --keep admin", 1, "nothing was changed")
	expectText(t, "iam enable --store typo", 1, "shop would be renamed")
	expectText(t, "iam enable --store typo --yes", 1, "--rename")
	expectText(t, "iam", 0, "Store: shop\nUsers: 0,")
	expectJSON(t, "iam enable --import --keep admin --yes", 0, `"enabled":true,"store":"shop"`, `"user":1`, `"imported":{"users":["orders"]`, `"kept":["admin"]`)
	if out := expectText(t, "iam enable --import --keep admin --yes", 0, "Users: 1, access keys: 1", "Now remove the imported"); strings.Contains(out, "secret-of") {
		t.Errorf("a secret is shown:\n%s", out)
	}

	expectText(t, "iam resolve", 1, "--all")
	expectText(t, "iam resolve user/orders", 1, "nothing was changed")
	expectJSON(t, "iam resolve --all", 0, `{"resolved":[]}`)

	expectText(t, "iam disable", 1, "add --yes")
	expectJSON(t, "iam", 0, `"enabled":true`)
	expectJSON(t, "iam disable --yes", 0, `{"enabled":false,"store":"shop"}`)
	expectText(t, "iam", 0, "The IAM API is off.")
	expectText(t, "iam enable --yes", 0, "The IAM API is on.", "Store: shop\nUsers: 1,")
}

// Conflicts need regions that were cut off from each other, so the node is a fake.
func TestIAMExitStatus(t *testing.T) {
	for _, test := range []struct {
		fields string
		status int
		want   string
	}{
		{`"regions":[{"region":"us","state":"current"},{"region":"ap","state":"not shared"}]`, 0, "Region us: current\nRegion ap: not shared\n"},
		{`"regions":[{"region":"us","state":"failed","error":"timeout"}]`, 1, "Region us: failed: timeout\n"},
		{`"conflicts":["two users are named ada"]`, 1, "Attention: two users are named ada.\n"},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"enabled":true,"store":"shop","managers":[],`+test.fields+"}")
		}))
		expectText(t, "iam --endpoint "+node.URL, test.status, test.want, "No user in the credentials file may manage identities")
		expectJSON(t, "iam --endpoint "+node.URL, test.status, test.fields)
		node.Close()
	}
}
