package integration

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

const (
	indexARN = ordersARN + "/index/by-status"

	ownKeys        = `{"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": ["mine"]}}`
	someAttributes = `{"ForAllValues:StringEquals": {"dynamodb:Attributes": ["a"]}, "StringEquals": {"dynamodb:Select": "SPECIFIC_ATTRIBUTES"}}`
	monitor        = `{"Effect": "Allow", "Action": ["cloudwatch:GetInsightRuleReport", "cloudwatch:DescribeInsightRules", "roundtable:ReadHotKeys"], "Resource": "*"}`
)

func statement(effect, action, resource, condition string) string {
	if condition != "" {
		condition = `, "Condition": ` + condition
	}
	return fmt.Sprintf(`{"Effect": %q, "Action": "dynamodb:%s", "Resource": %q%s}`, effect, action, resource, condition)
}

// insightsUsers says who may see the keys of the table and of its index.
var insightsUsers = map[string]struct {
	table, index bool
	statements   []string
}{
	"key":               {true, true, []string{`{"Effect": "Allow", "Action": "*", "Resource": "*"}`}},
	"monitor":           {true, true, []string{monitor}},
	"reader":            {false, false, []string{statement("Allow", "*", "*", "")}},
	"denied":            {false, false, []string{monitor, statement("Deny", "GetItem", ordersARN, "")}},
	"denied-index":      {true, false, []string{monitor, statement("Deny", "Query", indexARN, "")}},
	"denied-keys":       {false, false, []string{monitor, statement("Allow", "*", "*", ""), statement("Deny", "Query", ordersARN, ownKeys)}},
	"denied-by-table":   {false, false, []string{monitor}},
	"tenant":            {false, false, []string{monitor, statement("Allow", "*", ordersARN, ownKeys)}},
	"tenant-by-table":   {false, false, []string{monitor}},
	"tenant-of-index":   {false, false, []string{monitor, statement("Allow", "Query", indexARN, ownKeys)}},
	"tenant-elsewhere":  {true, true, []string{monitor, statement("Allow", "*", ordersARN+"2", ownKeys)}},
	"tenant-and-reader": {true, true, []string{monitor, statement("Allow", "*", ordersARN, ownKeys), statement("Allow", "Scan", ordersARN, "")}},
	"attributes":        {false, false, []string{monitor, statement("Allow", "GetItem", ordersARN, someAttributes)}},
}

const tablePolicy = `{"Version": "2012-10-17", "Statement": [
	{"Effect": "Deny", "Principal": {"AWS": "arn:aws:iam::000000000000:user/denied-by-table"}, "Action": "dynamodb:Scan", "Resource": "` + ordersARN + `"},
	{"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::000000000000:user/tenant-by-table"}, "Action": "dynamodb:Query", "Resource": "` + ordersARN + `",
		"Condition": ` + ownKeys + `}]}`

func writeInsightsUsers(t *testing.T) string {
	var entries []string
	for name, user := range insightsUsers {
		entries = append(entries, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`,
			name, strings.Join(user.statements, ",")))
	}
	path := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(path, []byte(`{"Users": {`+strings.Join(entries, ",")+`}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestInsightsKeysNeedAuthorization(t *testing.T) {
	credentials, log := writeInsightsUsers(t), filepath.Join(t.TempDir(), "audit")
	configure := func(c *process.Config) { c.Credentials, c.AuditLog = credentials, log }
	processtest.Run(t, processtest.Options{Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		n.CreateTable("orders", withSortKeyAndIndex, func(in *dynamodb.CreateTableInput) { in.ResourcePolicy = aws.String(tablePolicy) })
		tableRule, indexRule := enableInsights(t, n, "orders", nil)[0], enableInsights(t, n, "orders", aws.String("by-status"))[0]
		putOrder(n, "confidential", 1)
		for name, user := range insightsUsers {
			client := cloudWatchAs(d, n, name)
			for rule, want := range map[string]bool{tableRule: user.table, indexRule: user.index} {
				_, err := client.GetInsightRuleReport(t.Context(), lastHour(rule))
				if (err == nil) != want || err != nil && !strings.HasPrefix(errorCode(err), "AccessDenied") {
					t.Errorf("%s reading %s: %v", name, rule, err)
				}
			}
			if _, err := client.DescribeInsightRules(t.Context(), &cloudwatch.DescribeInsightRulesInput{}); (err != nil) != (name == "reader") {
				t.Errorf("%s describing the rules: %v", name, err)
			}
			for query, want := range map[string]bool{"&table-only=true": user.table, "&index=by-status": user.index, "": user.table && user.index} {
				req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, n.OperationsURL+"/hot-keys/orders?history=1h"+query, nil))
				key := aws.Credentials{AccessKeyID: name, SecretAccessKey: "secret"}
				if err := v4.NewSigner().SignHTTP(t.Context(), key, req, fmt.Sprintf("%x", sha256.Sum256(nil)), "roundtable", "eu", time.Now()); err != nil {
					t.Fatal(err)
				}
				if _, err := send(d, req); (err == nil) != want || err != nil && !strings.HasPrefix(err.Error(), "403 ") {
					t.Errorf("%s reading hot keys%s: %v", name, query, err)
				}
			}
		}
		_, err := n.ClientAs("monitor", "secret").DescribeContributorInsights(t.Context(), &dynamodb.DescribeContributorInsightsInput{
			TableName: aws.String("orders"), IndexName: aws.String("by-status"),
		})
		if !strings.Contains(fmt.Sprint(err), "dynamodb:DescribeContributorInsights on resource: "+indexARN) {
			t.Errorf("describing an index without permission: %v", err)
		}
		audited := string(must.Get(os.ReadFile(log)))
		if !strings.Contains(audited, "insight-rule/"+tableRule) || !strings.Contains(audited, "GET /hot-keys/orders") || strings.Contains(audited, "confidential") {
			t.Errorf("the audit log is %s", audited)
		}
	})
}
