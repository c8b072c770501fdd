package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

func TestEachAccountHasItsOwnTables(t *testing.T) {
	withTeams(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment, shop, bank caller) {
		n, longest := d.At("eu"), strings.Repeat("x", 255)
		for _, c := range []caller{operator, shop, bank} {
			n.As(c).CreateTable("sessions")
			n.As(c).Put("sessions", item(c.Account))
			expect(t, n, c, "TransactWriteItems", `{"ClientRequestToken": "same", "TransactItems": [{"Put": {"TableName": "sessions", "Item": {"pk": {"S": "`+c.Account+`"}}}}]}`)
		}
		n.As(shop).CreateTable(longest)
		for _, c := range []caller{operator, shop, bank} {
			expect(t, n, c, "GetItem", get("sessions"), c.Account)
			expect(t, n, c, "GetItem", get(tableARN(c, "sessions")), c.Account)
			expect(t, n, c, "Scan", `{"TableName": "sessions", "Select": "COUNT"}`, `"Count":2`)
			expect(t, n, c, "DescribeTable", `{"TableName": "sessions"}`, `"TableName":"sessions"`, tableARN(c, "sessions"))
			expect(t, n, c, "DescribeTable", `{"TableName": "missing"}`, "Table: missing not found")
		}
		expect(t, n, shop, "ListTables", `{}`, `["sessions","`+longest+`"]`)
		expect(t, n, bank, "ListTables", `{}`, `["sessions"]`)
		expect(t, n, operator, "ListTables", `{}`, `["sessions"]`)
		for _, c := range []caller{operator, bank} {
			qualified := shop.Account + ":sessions"
			expect(t, n, c, "GetItem", get(qualified), "Exception")
			expect(t, n, c, "GetItem", get(tableARN(c, "")+qualified), "Exception")
			expect(t, n, c, "ExecuteStatement", `{"Statement": "SELECT * FROM \"`+qualified+`\""}`, "Exception")
			expect(t, n, c, "ListTagsOfResource", `{"ResourceArn": "`+tableARN(c, "")+qualified+`"}`, "Exception")
		}
	})
}

func TestAccessAcrossAccountsNeedsBothPolicies(t *testing.T) {
	withTeams(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment, shop, bank caller) {
		n := d.At("eu")
		for _, c := range []caller{operator, shop, bank} {
			n.As(c).CreateTable("orders")
			n.As(c).Put("orders", item(c.Account))
		}
		idle := newUser(t, n, bank, "idle")
		newUser(t, n, shop, "idle")
		for _, owner := range []caller{shop, operator} {
			table := tableARN(owner, "orders")
			setPolicy := func(statements ...string) {
				t.Helper()
				_, err := n.As(owner).Client.PutResourcePolicy(t.Context(), &dynamodb.PutResourcePolicyInput{ResourceArn: &table, Policy: document(statements...)})
				must.Succeed(t, err)
			}
			statement := func(effect, principal, more string) string {
				return fmt.Sprintf(`{"Effect": %q, "Principal": {"AWS": %q}, "Action": ["dynamodb:*Item", "dynamodb:DescribeTable"], "Resource": %q%s}`, effect, principal, table, more)
			}
			const unshared = "no resource-based policy allows"
			expect(t, n, bank, "GetItem", get(table), unshared)
			expect(t, n, bank, "GetItem", get(table+"-missing"), unshared)
			expect(t, n, bank, "DescribeTable", get(table+"-missing"), unshared)
			prying := newUser(t, n, bank, "prying"+owner.Account, `{"Effect": "Allow", "Action": "*", "Resource": "*",
				"Condition": {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": "a"}}}`)
			expect(t, n, prying, "GetItem", get(table+"-missing"), unshared)
			setPolicy(statement("Allow", "*", ""))
			expect(t, n, bank, "GetItem", get(table), unshared)

			for _, allow := range []string{
				statement("Allow", bank.Account, ""),
				statement("Allow", "*", `, "Condition": {"StringEquals": {"aws:PrincipalAccount": "`+bank.Account+`"}}`),
			} {
				setPolicy(allow)
				expect(t, n, bank, "GetItem", get(table), owner.Account)
				expect(t, n, idle, "GetItem", get(table), "no identity-based policy allows")
			}
			expect(t, n, bank, "DescribeTable", get(table), `"TableArn":"`+table)
			expect(t, n, bank, "DeleteTable", get(table), unshared)
			expect(t, n, bank, "DescribeTimeToLive", get(table), "AccessDeniedException")
			keys := `{"Keys": [{"pk": {"S": "a"}}]}`
			expect(t, n, bank, "BatchGetItem", `{"RequestItems": {"orders": `+keys+`, "`+table+`": `+keys+`}}`, `{"S":"`+owner.Account, `{"S":"`+bank.Account)

			setPolicy(statement("Allow", "arn:aws:iam::"+bank.Account+":user/admin", ""))
			expect(t, n, bank, "GetItem", get(table), owner.Account)
			setPolicy(statement("Allow", bank.Account, ""), statement("Deny", "arn:aws:iam::"+bank.Account+":user/admin", ""))
			expect(t, n, bank, "GetItem", get(table), unshared)
		}
		expect(t, n, operator, "GetItem", get(tableARN(bank, "orders")), "AccessDeniedException")
	})
}

func TestGlobalAndStrongTablesInAnAccount(t *testing.T) {
	o := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}
	withTeams(t, o, func(t *testing.T, d *processtest.Deployment, shop, bank caller) {
		time.Sleep(5 * time.Second)
		for _, c := range []caller{shop, bank} {
			n := d.At("eu").As(c)
			n.CreateTable("global")
			n.AddReplicas("global", "us")
			n.CreateTable("strong")
			n.MakeStrong("strong", "us", "ap")
			n.Put("global", item(c.Account))
			n.Put("strong", item(c.Account))
		}
		time.Sleep(5 * time.Second)
		for _, c := range []caller{shop, bank} {
			expect(t, d.At("us"), c, "GetItem", get("global"), c.Account)
			expect(t, d.At("ap"), c, "GetItem", get("strong"), c.Account)
			expect(t, d.At("eu"), c, "DescribeTable", get("global"), "arn:aws:dynamodb:us:"+c.Account+":table/global")
		}
		expect(t, d.At("us"), operator, "ListTables", `{}`, `[]`)
	})
}
