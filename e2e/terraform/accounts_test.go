package terraform_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

func testAccounts(t *testing.T) {
	harness.SoakOnly(t)
	file := filepath.Join(t.TempDir(), "credentials.json")
	check(t, os.WriteFile(file, []byte(strings.Replace(adminFile, "iam:*", "organizations:*", 1)), 0o600))
	n := harness.Start(t, local.Options{Regions: 1, Nodes: 1, Credentials: file}).Nodes()[0]
	check(t, harness.Run(t, "iam enable", "iam", "enable", "--yes", "--endpoint", n.Operations).Wait(t.Context()))
	w := newWorkspace(t, n.Endpoint(), example+"/provider.tf", "testdata/accounts.tf")
	w.env = append(w.env, "TF_VAR_region="+n.Region)

	w.apply("1 added, 0 changed, 0 destroyed")
	w.wantEmptyPlan()
	w.write("terraform.tfvars", `team = "billing"`)
	w.apply("0 added, 1 changed, 0 destroyed")
	w.wantEmptyPlan()
	id := w.output("account")
	w.run("destroy", "-auto-approve")
	if harness.Run(t, "account quota", "account", "quota", id, "--tables", "1", "--endpoint", n.Operations).Wait(t.Context()) == nil {
		t.Error("the account is still open")
	}
}
