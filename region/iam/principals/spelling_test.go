package principals

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/auth"
)

func TestMisspeltDenyIsWeakerThanItReads(t *testing.T) {
	for action, weaker := range map[string]bool{"dynamodb:Scan": false, "dynamdb:Scan": true, "iam:CreateUsr": true} {
		deny := `"Effect": "Deny", "Action": "` + action + `", "Resource": "*"`
		file := filepath.Join(t.TempDir(), "users.json")
		must.Succeed(t, os.WriteFile(file, []byte(`{"Users": {"app": {"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}],
			"Policies": [{"Statement": {`+deny+`}}]}}}`), 0o600))
		v := must.Get(auth.New(auth.Options{File: file}))
		stored := (&storedPolicies{verifier: v}).check("", `{"Statement": {"Principal": "*", `+deny+`}}`)
		if (stored != nil) != weaker || (len(v.WeakenedPolicies()) > 0) != weaker {
			t.Errorf("%s: %v in a resource policy, %v in the file", action, stored, v.WeakenedPolicies())
		}
	}
	if (&storedPolicies{verifier: must.Get(auth.New(auth.Options{AcceptAny: true}))}).check("", `{"Statement": {"Principal": "*", "Effect": "Deny", "Action": "ddb:Scan", "Resource": "*"}}`) == nil {
		t.Error("a resource policy may deny an action of DynamoDB under another service's name")
	}
}
