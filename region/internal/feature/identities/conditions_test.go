package identities_test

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
	run(t, processtest.Options{}, onlyAdmin, func(w *world) {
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
	for version, want := range map[command.Level]string{command.TwelfthLevel: "cluster version 13", command.ThirteenthLevel: "200 "} {
		run(t, processtest.Options{Configure: func(c *process.Config) { c.Node.Level = version }}, file, func(w *world) {
			w.Await("the cluster version", func() bool { return w.At("eu").Node().Level() == version })
			w.wantText(w.operate("eu", http.MethodPost, "/iam/import?keep=admin"), want)
		})
	}
}
