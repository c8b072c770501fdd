package process_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
)

const (
	euTables   = "arn:aws:dynamodb:eu:000000000000:table/"
	ordersARN  = euTables + "orders"
	kinesisARN = "arn:aws:kinesis:eu:000000000000:stream/changes"
	childID    = "/01791504762511-2779fadd"

	bulkOperations = "arn:aws:dynamodb:eu:000000000000:bulk-operation"
)

// extensionResources has the resource on which each operation needs the action of its name.
var extensionResources = map[string]string{
	"CreateBackup":              ordersARN,
	"DescribeBackup":            ordersARN + "/backup" + childID,
	"DeleteBackup":              ordersARN + "/backup" + childID,
	"ListBackups":               euTables + "*/backup/*",
	"UpdateContinuousBackups":   ordersARN,
	"DescribeContinuousBackups": ordersARN,
	"RestoreTableFromBackup":    ordersARN + "/backup" + childID,
	"RestoreTableToPointInTime": ordersARN,
	"ExportTableToPointInTime":  ordersARN,
	"DescribeExport":            ordersARN + "/export" + childID,
	"ListExports":               ordersARN,
	"ImportTable":               ordersARN,
	"DescribeImport":            ordersARN + "/import" + childID,
	"ListImports":               ordersARN,

	"StartBulkPutItems":     ordersARN,
	"DescribeBulkOperation": bulkOperations + childID,
	"CancelBulkOperation":   bulkOperations + childID,
	"ListBulkOperations":    bulkOperations + "/*",

	"UpdateContributorInsights":   ordersARN,
	"DescribeContributorInsights": ordersARN,
	"ListContributorInsights":     ordersARN,

	"EnableKinesisStreamingDestination":   ordersARN,
	"DisableKinesisStreamingDestination":  ordersARN,
	"UpdateKinesisStreamingDestination":   ordersARN,
	"DescribeKinesisStreamingDestination": ordersARN,

	"DescribeTableReplicaAutoScaling": ordersARN,
	"UpdateTableReplicaAutoScaling":   ordersARN,
}

// renamedActions has the operations whose action has another name.
var renamedActions = map[string]string{"StartBulkPutItems": "BulkPutItems"}

var relatedResources = map[string]string{
	"RestoreTableFromBackup":    euTables + "copy",
	"RestoreTableToPointInTime": euTables + "copy",
	"ExportTableToPointInTime":  "arn:aws:s3:::data/out/AWSDynamoDB/*",
	"ImportTable":               "arn:aws:s3:::data/in/*",
	"StartBulkPutItems":         "arn:aws:s3:::data/in/*",

	"EnableKinesisStreamingDestination": kinesisARN,
}

// extensionRequest names the resources of all operations. Each ignores the members of the others.
const extensionRequest = `{"TableName": "orders", "SourceTableName": "orders", "TargetTableName": "copy", "TableArn": "` + ordersARN + `",
	"BackupArn": "` + ordersARN + "/backup" + childID + `", "ExportArn": "` + ordersARN + "/export" + childID + `",
	"ImportArn": "` + ordersARN + "/import" + childID + `", "TableCreationParameters": {"TableName": "orders"}, "S3Bucket": "data",
	"BulkOperationArn": "` + bulkOperations + childID + `", "InputS3Configuration": {"S3Bucket": "data", "S3KeyPrefix": "in/"},
	"StreamArn": "` + kinesisARN + `", "S3Prefix": "out", "S3BucketSource": {"S3Bucket": "data", "S3KeyPrefix": "in/"}}`

// extensionUsers returns a credentials file with an administrator and four users for each operation.
func extensionUsers() []byte {
	const (
		all    = `{"Effect": "Allow", "Action": "*", "Resource": "*"}`
		others = `{"Effect": "Allow", "Action": "*", "Resource": ["arn:aws:s3:::*", "` + euTables + `copy"]},
			{"Effect": "Allow", "Action": ["kinesis:*", "dynamodb:Scan", "dynamodb:StartBulkOperation"], "Resource": "*"}`
	)
	var users []string
	add := func(name string, statements ...string) {
		users = append(users, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`,
			name, strings.Join(statements, ",")))
	}
	add("key", all)
	for name, resource := range extensionResources {
		action := cmp.Or(renamedActions[name], name)
		on := func(effect, resource string) string {
			return fmt.Sprintf(`{"Effect": %q, "Action": "dynamodb:%s", "Resource": %q}`, effect, action, resource)
		}
		add("only-"+name, on("Allow", resource), others)
		add("elsewhere-"+name, on("Allow", euTables+"users*"), others)
		add("except-"+name, `{"Effect": "Allow", "NotAction": "dynamodb:`+action+`", "Resource": "*"}`)
		add("denied-"+name, all, on("Deny", resource))
	}
	return []byte(`{"Users": {` + strings.Join(users, ",") + `}}`)
}

// runAudited gives test a function that sends extensionRequest and returns its audit event.
func runAudited(t *testing.T, test func(t *testing.T, n *processtest.Node, call func(user, target string) audit.Event)) {
	credentials, log := filepath.Join(t.TempDir(), "credentials"), filepath.Join(t.TempDir(), "audit")
	if err := os.WriteFile(credentials, extensionUsers(), 0o600); err != nil {
		t.Fatal(err)
	}
	configure := func(c *process.Config) { c.Credentials, c.AuditLog, c.ObjectStore.Buckets = credentials, log, nil }
	processtest.Run(t, processtest.Options{Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		test(t, n, func(user, target string) (e audit.Event) {
			endpoint := dynamo.Endpoint{URL: n.URL, Region: n.Region, Client: d.HTTP, Credentials: aws.Credentials{AccessKeyID: user, SecretAccessKey: "secret"}}
			if _, _, err := endpoint.Call(t.Context(), target, extensionRequest); err != nil {
				t.Fatal(err)
			}
			text, err := os.ReadFile(log)
			if err != nil {
				t.Fatal(err)
			}
			lines := strings.Split(strings.TrimSpace(string(text)), "\n")
			if err := json.Unmarshal([]byte(lines[len(lines)-1]), &e); err != nil || e.AccessKey != user {
				t.Fatalf("%s by %s was not audited: %+v, %v", target, user, e, err)
			}
			return e
		})
	})
}

func TestEveryExtensionIsAuthorizedAndAudited(t *testing.T) {
	runAudited(t, func(t *testing.T, n *processtest.Node, call func(user, target string) audit.Event) {
		// The other services have authorization tests in their own packages.
		targets := slices.DeleteFunc(n.ExtensionTargets(), func(target string) bool { return awsjson.ServiceOf(target) != awsjson.DynamoDB })
		if len(targets) != len(extensionResources) {
			t.Fatalf("%d operations are registered, and extensionResources has %d", len(targets), len(extensionResources))
		}
		for _, target := range targets {
			name := strings.TrimPrefix(target, awsjson.TargetPrefix)
			for user, denied := range map[string]bool{"only-": false, "elsewhere-": true, "except-": true, "denied-": true} {
				e := call(user+name, target)
				if e.Operation != name || e.Resource != extensionResources[name] || e.RelatedResource != relatedResources[name] ||
					(e.Outcome == "AccessDeniedException") != denied {
					t.Errorf("%s%s was audited as %+v", user, name, e)
				}
			}
		}
	})
}

func TestForbiddenBucketIsAuditedWithItsTable(t *testing.T) {
	runAudited(t, func(t *testing.T, n *processtest.Node, call func(user, target string) audit.Event) {
		n.CreateTable("orders")
		if _, err := n.Backups().EnablePITR(t.Context(), "orders", 1); err != nil {
			t.Fatal(err)
		}
		if e := call("key", awsjson.TargetPrefix+"ExportTableToPointInTime"); e.Outcome != "AccessDeniedException" || e.Resource != ordersARN {
			t.Errorf("audited as %+v", e)
		}
	})
}

func TestPolicyLinterKnowsTheRoutesOfFeatures(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.SetPathValue("name", "orders")
		for _, route := range d.At("eu").FeatureRoutes() {
			doc, err := policy.Parse(fmt.Appendf(nil, `{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "roundtable:%s", "Resource": %q}}`,
				route.Action, route.Resource(r)))
			if err != nil || len(doc.Lint(policy.Scope{Account: "000000000000"})) > 0 {
				t.Errorf("add %s to actionGroups in region/protocol/policy (error: %v)", route.Action, err)
			}
		}
	})
}
