package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup"
	"github.com/roundtabledb/roundtable/region/process"
)

const allowAll = `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}`

func statement(effect, action, resource string) string {
	return fmt.Sprintf(`{"Effect": %q, "Action": "dynamodb:%s", "Resource": %q}`, effect, action, resource)
}

// users are the statements of identity policies by user.
type users map[string][]string

// options returns a deployment with these users, besides the fixture's own, who may do everything.
func (u users) options(t *testing.T, auditLog string) processtest.Options {
	u["key"] = []string{allowAll}
	var entries []string
	for name, statements := range u {
		entries = append(entries, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`,
			name, strings.Join(statements, ",")))
	}
	file := filepath.Join(t.TempDir(), "credentials.json")
	must.Succeed(t, os.WriteFile(file, []byte(`{"Users": {`+strings.Join(entries, ",")+`}}`), 0o600))
	return processtest.Options{Configure: func(c *process.Config) { c.Credentials, c.AuditLog = file, auditLog }}
}

func (r region) as(user string) region {
	node := *r.Node
	node.Client = r.ClientAs(user, "secret")
	r.Node = &node
	return r
}

func (r region) putPolicy(table, statement string) {
	r.t.Helper()
	_, err := r.Client.PutResourcePolicy(r.t.Context(), &dynamodb.PutResourcePolicyInput{
		ResourceArn: aws.String(tableARN(r.Region, table)), Policy: aws.String(`{"Statement": ` + statement + `}`),
	})
	must.Succeed(r.t, err)
}

// operations has a valid call of each operation, and the resource on which it needs its action.
var operations = map[string]struct {
	resource string
	call     func(r region, backupARN string) error
}{
	"CreateBackup": {"orders", func(r region, _ string) error {
		// The table's ARN is authorized like its name.
		return errOf(r.Client.CreateBackup(r.t.Context(), &dynamodb.CreateBackupInput{TableName: aws.String(tableARN("eu", "orders")), BackupName: aws.String("nightly")}))
	}},
	"DescribeBackup": {"orders/backup/*", func(r region, arn string) error {
		return errOf(r.Client.DescribeBackup(r.t.Context(), &dynamodb.DescribeBackupInput{BackupArn: &arn}))
	}},
	"DeleteBackup": {"orders/backup/*", func(r region, arn string) error {
		return errOf(r.Client.DeleteBackup(r.t.Context(), &dynamodb.DeleteBackupInput{BackupArn: &arn}))
	}},
	"ListBackups": {"*/backup/*", func(r region, _ string) error {
		return errOf(r.Client.ListBackups(r.t.Context(), &dynamodb.ListBackupsInput{}))
	}},
	"UpdateContinuousBackups": {"orders", func(r region, _ string) error { return errOf(r.setPITR("orders", true, 7)) }},
	"DescribeContinuousBackups": {"orders", func(r region, _ string) error {
		return errOf(r.Client.DescribeContinuousBackups(r.t.Context(), &dynamodb.DescribeContinuousBackupsInput{TableName: aws.String("orders")}))
	}},
	"RestoreTableFromBackup":    {"orders/backup/*", func(r region, arn string) error { return r.startRestore(arn, "copy-1", fromBackup{}) }},
	"RestoreTableToPointInTime": {"orders", func(r region, _ string) error { return r.startRecovery("copy-2", latestOf("orders")) }},
}

func TestEveryOperationIsAuthorizedAndAudited(t *testing.T) {
	if n := len(new(backup.API).Operations().Targets()); n != len(operations) {
		t.Fatalf("%d operations are registered, and %d tested", n, len(operations))
	}
	u, onTarget := users{}, statement("Allow", "*", tableARN("eu", "copy-*"))
	for name, o := range operations {
		u["only-"+name] = []string{statement("Allow", name, tableARN("eu", o.resource)), onTarget}
		u["elsewhere-"+name] = []string{statement("Allow", name, tableARN("eu", "users*")), onTarget}
		u["except-"+name] = []string{`{"Effect": "Allow", "NotAction": "dynamodb:` + name + `", "Resource": "*"}`}
	}
	auditLog := filepath.Join(t.TempDir(), "audit.json")
	runAPI(t, u.options(t, auditLog), func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		eu.enablePITR("orders")
		for name, o := range operations {
			arn := eu.backUp("orders")
			for _, user := range []string{"elsewhere-", "except-"} {
				wantError(t, o.call(eu.as(user+name), arn), "AccessDenied", "allows the dynamodb:"+name+" action")
			}
			must.Succeed(t, o.call(eu.as("only-"+name), arn))

			resource := tableARN("eu", o.resource)
			if o.resource == "orders/backup/*" {
				resource = arn
			}
			if e := lastEvent(t, auditLog); e.Operation != name || e.Resource != resource || e.Outcome != "success" {
				t.Errorf("%s on %s was audited as %+v", name, resource, e)
			}
		}
		arn := eu.backUp("orders")
		foreign := strings.Replace(arn, "000000000000", "123456789012", 1)
		wantError(t, eu.startRestore(foreign, "copy", fromBackup{}), "AccessDenied", "Access is denied")
	})
}

func lastEvent(t *testing.T, file string) (event struct{ Operation, Resource, Outcome string }) {
	text, err := os.ReadFile(file)
	must.Succeed(t, err)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	must.Succeed(t, json.Unmarshal([]byte(lines[len(lines)-1]), &event))
	return event
}

func TestRestoreNeedsItemActionsOnTarget(t *testing.T) {
	actions := []string{"Scan", "Query", "GetItem", "PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem"}
	u := users{"minimal": {statement("Allow", "Restore*", tableARN("eu", "orders*"))}, "denied": {allowAll, statement("Deny", "Restore*", tableARN("eu", "copy"))}}
	for _, action := range actions {
		u["minimal"] = append(u["minimal"], statement("Allow", action, tableARN("eu", "copy")))
		u[action] = []string{`{"Effect": "Allow", "NotAction": "dynamodb:` + action + `", "Resource": "*"}`}
	}
	runAPI(t, u.options(t, ""), func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		eu.enablePITR("orders")
		arn := eu.backUp("orders")
		for _, action := range actions {
			wantDenied(eu.as(action), arn, "dynamodb:"+action+" on resource: "+tableARN("eu", "copy"))
		}
		wantDenied(eu.as("denied"), arn, "explicit deny")
		eu.as("minimal").wantRestores(arn)
	})
}

// wantDenied tries both kinds of restore of "orders".
func wantDenied(r region, arn, why string) {
	r.t.Helper()
	wantError(r.t, r.startRestore(arn, "copy", fromBackup{}), "AccessDenied", why)
	wantError(r.t, r.startRecovery("copy", latestOf("orders")), "AccessDenied", why)
	if r.Record("copy") != nil {
		r.t.Fatal("a denied restore created its table")
	}
}

func (r region) wantRestores(arn string) {
	r.t.Helper()
	admin := r.as("key")
	must.Succeed(r.t, r.startRestore(arn, "copy", fromBackup{}))
	admin.AwaitActive("copy")
	admin.deleteTable("copy")
	must.Succeed(r.t, r.startRecovery("copy", latestOf("orders")))
	admin.AwaitActive("copy")
	admin.deleteTable("copy")
}

// denyRead is the start of a statement that denies an action on "orders" under a condition.
func denyRead(action, condition string) string {
	return fmt.Sprintf(`{"Effect": "Deny", "Action": "dynamodb:%s", "Resource": %q, "Condition": {%s}`, action, tableARN("eu", "orders"), condition)
}

func TestDenyOnSourceBlocksRestore(t *testing.T) {
	blocking := map[string]string{
		"scan":       denyRead("Scan", ``),
		"batch":      denyRead("BatchGetItem", ``),
		"some-keys":  denyRead("GetItem", `"ForAnyValue:StringEquals": {"dynamodb:LeadingKeys": "boss"}`),
		"other-keys": denyRead("Query", `"ForAnyValue:StringNotEquals": {"dynamodb:LeadingKeys": "mine"}`),
		"attribute":  denyRead("Scan", `"ForAnyValue:StringLike": {"dynamodb:Attributes": "salary*"}`),
		"select":     denyRead("Scan", `"StringEquals": {"dynamodb:Select": "ALL_ATTRIBUTES"}`),
		"full-scan":  denyRead("PartiQLSelect", `"Bool": {"dynamodb:FullTableScan": "true"}`),
	}
	harmless := map[string]string{
		"writes":     denyRead("PutItem", ``),
		"other-user": denyRead("Scan", `"StringEquals": {"aws:username": "other"}, "ForAnyValue:StringEquals": {"dynamodb:Attributes": "salary"}`),
	}
	u := users{"plain": {allowAll}}
	for _, denials := range []map[string]string{blocking, harmless} {
		for user, deny := range denials {
			u[user] = []string{allowAll, deny + "}"}
		}
	}
	runAPI(t, u.options(t, ""), func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		eu.enablePITR("orders")
		arn := eu.backUp("orders") // older than the resource policies
		const principal = `, "Principal": {"AWS": "arn:aws:iam::000000000000:user/plain"}}`
		for user := range blocking {
			wantDenied(eu.as(user), arn, "explicit deny in an identity-based policy")
		}
		for _, deny := range blocking {
			eu.putPolicy("orders", deny+principal)
			wantDenied(eu.as("plain"), arn, "explicit deny in a resource-based policy")
		}
		for user, deny := range harmless {
			eu.putPolicy("orders", deny+principal)
			eu.as(user).wantRestores(arn)
			eu.as("plain").wantRestores(arn)
		}
	})
}

func TestStoredPolicyBlocksRestore(t *testing.T) {
	o := users{"intern": {allowAll}}.options(t, "")
	o.Regions = map[string]int{"eu": 1, "us": 1}
	runAPI(t, o, func(t *testing.T, eu region) {
		const why = "explicit deny in a resource-based policy"
		us, sse := at(t, eu.d, "us"), &types.SSESpecification{Enabled: aws.Bool(false)}
		eu.CreateTable("orders")
		eu.enablePITR("orders")
		eu.putPolicy("orders", denyRead("Scan", `"ForAnyValue:StringEquals": {"dynamodb:Attributes": "salary"}`)+`, "Principal": {"AWS": "arn:aws:iam::000000000000:user/intern"}}`)
		eu.backUp("orders")
		time.Sleep(30 * time.Second)
		remote := toPointInTime{SourceTableArn: aws.String(tableARN("eu", "orders")), UseLatestRestorableTime: aws.Bool(true), SSESpecificationOverride: sse}
		wantError(t, us.as("intern").startRecovery("copy", remote), "AccessDenied", why)
		us.recover("from-time", remote)

		eu.deleteTable("orders")
		all := eu.list(dynamodb.ListBackupsInput{BackupType: types.BackupTypeFilterAll}).BackupSummaries
		if len(all) != 2 {
			t.Fatalf("listed %d backups, want one of each type", len(all))
		}
		for _, b := range all {
			for _, r := range []region{eu, us} {
				wantError(t, r.as("intern").startRestore(*b.BackupArn, "copy", fromBackup{SSESpecificationOverride: sse}), "AccessDenied", why)
				r.restore(*b.BackupArn, string(b.BackupType), fromBackup{SSESpecificationOverride: sse})
			}
		}
	})
}

// The backups may be those of an earlier table of the same name.
func TestTablePolicyGrantsNothingOnBackups(t *testing.T) {
	runAPI(t, users{"guest": {statement("Allow", "*", tableARN("eu", "copy-*"))}}.options(t, ""), func(t *testing.T, eu region) {
		eu.CreateTable("orders")
		arn := eu.backUp("orders")
		eu.putPolicy("orders", `{"Effect": "Allow", "Principal": "*", "Action": "dynamodb:*", "Resource": "*"}`)
		must.Succeed(t, operations["CreateBackup"].call(eu.as("guest"), ""))
		for _, name := range []string{"DescribeBackup", "DeleteBackup", "RestoreTableFromBackup"} {
			wantError(t, operations[name].call(eu.as("guest"), arn), "AccessDenied", name)
		}
	})
}

func TestDenyOnLocalReplicaBlocksRestoreOfAnother(t *testing.T) {
	o := users{"intern": {allowAll}}.options(t, "")
	o.Regions = map[string]int{"eu": 1, "us": 1}
	runAPI(t, o, func(t *testing.T, eu region) {
		in := fromBackup{SSESpecificationOverride: &types.SSESpecification{Enabled: aws.Bool(false)}}
		eu.CreateTable("orders")
		eu.AddReplicas("orders", "us")
		eu.putPolicy("orders", denyRead("Scan", ``)+`, "Principal": {"AWS": "arn:aws:iam::000000000000:user/intern"}}`)
		arn := at(t, eu.d, "us").backUp("orders")
		wantError(t, eu.as("intern").startRestore(arn, "copy", in), "AccessDenied", "explicit deny in a resource-based policy")
		eu.restore(arn, "copy", in)
	})
}

func TestDenyByTagsBlocksRestore(t *testing.T) {
	const (
		secret  = `"StringEquals": {"aws:ResourceTag/class": "secret"}`
		why     = "explicit deny in an identity-based policy"
		unknown = "tags of a table in another region are not known"
	)
	o := users{
		"intern": {allowAll, denyRead("Scan", secret) + "}"},
		"owner":  {allowAll, denyRead("Scan", `"StringNotEquals": {"aws:ResourceTag/class": "secret"}`) + "}"},
		"tagged": {statement("Allow", "*", tableARN("eu", "copy*")), `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*", "Condition": {` + secret + `}}`},
	}.options(t, "")
	o.Regions = map[string]int{"eu": 1, "us": 1}
	runAPI(t, o, func(t *testing.T, eu region) {
		us, in := at(t, eu.d, "us"), fromBackup{SSESpecificationOverride: &types.SSESpecification{Enabled: aws.Bool(false)}}
		eu.CreateTable("orders")
		eu.enablePITR("orders")
		untagged := eu.backUp("orders")
		eu.as("intern").wantRestores(untagged)
		must.Succeed(t, errOf(eu.Client.TagResource(t.Context(), &dynamodb.TagResourceInput{
			ResourceArn: aws.String(tableARN("eu", "orders")), Tags: []types.Tag{{Key: aws.String("class"), Value: aws.String("secret")}},
		})))
		wantDenied(eu.as("intern"), untagged, why)
		wantError(t, us.as("intern").startRestore(untagged, "copy", in), "AccessDenied", unknown)
		// The target is not judged by the tags of a table that has its name.
		wantError(t, eu.as("tagged").startRecovery("orders", latestOf("orders")), "AccessDenied", "allows the dynamodb:Scan action")

		// A backup has no tags, unlike the source of a point-in-time restore. Neither has the new table.
		tagged := eu.backUp("orders")
		wantError(t, eu.as("tagged").startRestore(tagged, "copy", in), "AccessDenied", "allows the dynamodb:RestoreTableFromBackup action")
		must.Succeed(t, eu.as("tagged").startRecovery("copy-1", latestOf("orders")))
		if tags := eu.Record("copy-1").Tags; len(tags) > 0 {
			t.Errorf("the restored table has the tags %v", tags)
		}
		eu.AwaitActive("copy-1")

		eu.deleteTable("orders")
		for _, r := range []region{eu, us} {
			wantError(t, r.as("intern").startRestore(tagged, "copy", in), "AccessDenied", why)
		}
		must.Succeed(t, eu.as("owner").startRestore(tagged, "copy", in))
		wantError(t, us.as("owner").startRestore(tagged, "copy", in), "AccessDenied", unknown)
		must.Succeed(t, us.startRestore(tagged, "copy", in))
	})
}
