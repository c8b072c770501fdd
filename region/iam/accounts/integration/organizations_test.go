package integration

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

const (
	organizations = awsjson.OrganizationsPrefix
	accessRole    = "OrganizationAccountAccessRole"
)

func createAccount(t *testing.T, n *processtest.Node, email string) (created struct{ Id, AccountId, FailureReason string }) {
	t.Helper()
	text := expect(t, n, operator, organizations+"CreateAccount", `{"AccountName": "team", "Email": "`+email+`", "Tags": [{"Key": "Unit", "Value": "7"}]}`)
	must.Succeed(t, json.Unmarshal([]byte(text), &struct{ CreateAccountStatus any }{&created}))
	return created
}

func TestLifeOfAnAccount(t *testing.T) {
	withTeams(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment, shop, _ caller) {
		eu, us := d.At("eu"), d.At("us")
		created := createAccount(t, eu, "team@example.com")
		id := `{"AccountId": "` + created.AccountId + `"}`
		expect(t, us, operator, organizations+"DescribeCreateAccountStatus", `{"CreateAccountRequestId": "`+created.Id+`"}`, "SUCCEEDED", created.AccountId)
		expect(t, us, operator, organizations+"ListTagsForResource", `{"ResourceId": "`+created.AccountId+`"}`, `[{"Key":"Unit","Value":"7"}]`)
		contains(t, createAccount(t, us, "Team@example.com").FailureReason, "EMAIL_ALREADY_EXISTS")
		expect(t, eu, operator, organizations+"CreateAccount", `{"AccountName": "team", "Email": "none"}`, "InvalidInputException")
		expect(t, eu, operator, organizations+"ListAccounts", `{"MaxResults": 3}`, operator.Account, "NextToken")

		_, err := assume(t, eu, shop, created.AccountId, accessRole)
		contains(t, err, "AccessDenied")
		admin := must.Get(assume(t, eu, operator, created.AccountId, accessRole))
		contains(t, *must.Get(sts.NewFromConfig(us.Config(admin)).GetCallerIdentity(t.Context(), nil)).Account, created.AccountId)
		user := newUser(t, us, admin, "operator", `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}`)
		us.As(user).CreateTable("orders")

		expect(t, eu, operator, organizations+"CloseAccount", id, "ConstraintViolationException", "tables in region us")
		_, listed := us.Operate(operator, "GET /accounts")
		contains(t, listed, `"partitions":2,"tables":1}`)
		if status, text := eu.Operate(operator, "POST /accounts/team/close"); status != 400 || strings.Count(text, "Delete them first") != 1 {
			t.Errorf("closing it with a table: %d %s", status, text)
		}
		expect(t, us, user, "DeleteTable", get("orders"))
		time.Sleep(10 * time.Second)
		d.Net.Cut("eu-1", "us-1")
		expect(t, eu, operator, organizations+"CloseAccount", id, "cannot be counted")
		d.Net.HealAll()
		time.Sleep(30 * time.Second)
		expect(t, eu, operator, organizations+"CloseAccount", id)
		expect(t, eu, operator, organizations+"CloseAccount", id, "AccountAlreadyClosedException")
		expect(t, us, operator, organizations+"DescribeAccount", id, "SUSPENDED")
		for _, c := range []caller{admin, user} {
			expect(t, us, c, "ListTables", `{}`, "UnrecognizedClientException")
		}

		_, text := eu.Operate(operator, "POST /accounts/"+created.AccountId+"/reopen")
		contains(t, text, `"name":"team"`)
		expect(t, us, must.Get(assume(t, us, operator, created.AccountId, accessRole)), "ListTables", `{}`)
		expect(t, us, admin, "ListTables", `{}`, "UnrecognizedClientException")
	})
}

func TestRolesAcrossAccounts(t *testing.T) {
	withTeams(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment, shop, bank caller) {
		n := d.At("eu")
		idle := newUser(t, n, bank, "idle")
		for _, owner := range []caller{shop, operator} {
			for role, principal := range map[string]string{"anybody": "*", "bank": bank.Account, "idle": "arn:aws:iam::" + bank.Account + ":user/idle"} {
				_, err := iam.NewFromConfig(n.Config(owner)).CreateRole(t.Context(), &iam.CreateRoleInput{
					RoleName: &role, AssumeRolePolicyDocument: document(`{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "` + principal + `"}}`),
				})
				must.Succeed(t, err)
				if _, err = assume(t, n, bank, owner.Account, role); (err == nil) != (role == "bank") {
					t.Errorf("the bank's administrator assumes role %s of %s: %v", role, owner.Account, err)
				}
				_, err = assume(t, n, idle, owner.Account, role)
				contains(t, err, "AccessDenied")
			}
		}
		session := must.Get(assume(t, n, bank, shop.Account, "bank"))
		expect(t, n, session, "ListTables", `{}`, "arn:aws:sts::"+shop.Account+":assumed-role/bank/test is not authorized")
		_, err := iam.NewFromConfig(n.Config(bank)).DeleteAccessKey(t.Context(), &iam.DeleteAccessKeyInput{AccessKeyId: &bank.Key})
		must.Succeed(t, err)
		expect(t, n, session, "ListTables", `{}`, "UnrecognizedClientException")
	})
}

func TestAccountsWithAnyCredentials(t *testing.T) {
	t.Parallel()
	o := processtest.Options{Configure: func(c *process.Config) { c.IdentityStore = "dev" }}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu")
		id := createAccount(t, n, "team@example.com").AccountId
		team := must.Get(assume(t, n, operator, id, accessRole))
		n.CreateTable("own")
		n.As(team).CreateTable("orders")
		expect(t, n, team, "ListTables", `{}`, `["orders"]`)
		expect(t, n, caller{Key: "any", Secret: "key"}, "ListTables", `{}`, `["own"]`)
		expect(t, n, operator, "DescribeTable", get("arn:aws:dynamodb:eu:123456789012:table/own"))
		time.Sleep(2 * time.Hour)
		expect(t, n, team, "ListTables", `{}`, "ExpiredToken")
	})
}
