package integration

import (
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

func TestDenyByIssueTimeEndsOnlyOlderSessions(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		w.addRole("eu", "/", "worker")
		older := must.Get(w.assume("eu", admin, "role/worker"))
		w.wantAt(older, ok, "eu")
		time.Sleep(time.Second)
		revoke := statement("Deny", "*", "*", `,"Condition":{"DateLessThan":{"aws:TokenIssueTime":"`+w.At("eu").Node().Now().Format(time.RFC3339Nano)+`"}}`)
		must.Get(w.iam("eu").PutRolePolicy(w.t.Context(), &iam.PutRolePolicyInput{RoleName: new("worker"), PolicyName: new("revoke"), PolicyDocument: policyOf(revoke)}))
		time.Sleep(time.Second)
		w.wantAt(older, denied, "eu")
		w.want(outcome(w.assume("eu", older, "role/worker")), "AccessDenied")
		w.wantAt(must.Get(w.assume("eu", admin, "role/worker")), ok, "eu")
	})
}

func TestImportStoresNoPolicyThatVersion12CannotRead(t *testing.T) {
	file := `{"Users": {` + adminEntry + `, "app": {"AccessKeys": [{"AccessKeyId": "APP", "SecretAccessKey": "other"}],
		"Policies": [` + *allow("dynamodb:TransactWriteItems") + `]}}}`
	for version, want := range map[command.ClusterVersion]string{command.V12: "cluster version 13", command.V13: "200 "} {
		runIdentityStore(t, processtest.Options{Configure: func(c *process.Config) { c.Node.Level = version }}, file, func(w *world) {
			w.Await("the cluster version", func() bool { return w.At("eu").Node().Level() == version })
			w.wantText(w.operate("eu", http.MethodPost, "/iam/import?keep=admin"), want)
		})
	}
}

func TestNewerPoliciesWaitForAllRegionsThatShareTheUsers(t *testing.T) {
	for version, want := range map[command.ClusterVersion]string{command.V12: "ValidationError", command.V13: ok} {
		configure := func(c *process.Config) {
			if c.Node.Region == "us" {
				c.Node.Level = version
			}
		}
		runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Configure: configure}, onlyAdmin, func(w *world) {
			w.addRole("eu", "/", "worker")
			time.Sleep(time.Minute) // for the regions to report their versions
			c, ctx := w.iam("eu"), w.t.Context()
			revoke := statement("Deny", "*", "*", `,"Condition":{"DateLessThan":{"aws:TokenIssueTime":"2030-01-01T00:00:00Z"}}`)
			for _, document := range []*string{policyOf(revoke), allow("dynamodb:TransactWriteItems")} {
				w.want(outcome(c.PutRolePolicy(ctx, &iam.PutRolePolicyInput{RoleName: new("worker"), PolicyName: new("p"), PolicyDocument: document})), want)
			}
			managed := new("arn:aws:iam::aws:policy/service-role/AWSLambdaVPCAccessExecutionRole")
			w.want(outcome(c.AttachRolePolicy(ctx, &iam.AttachRolePolicyInput{RoleName: new("worker"), PolicyArn: managed})), want)
			denyAll := policyOf(statement("Deny", "*", "*", ""))
			w.want(outcome(c.PutRolePolicy(ctx, &iam.PutRolePolicyInput{RoleName: new("worker"), PolicyName: new("p"), PolicyDocument: denyAll})), ok)
		})
	}
}
