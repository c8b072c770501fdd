package integration

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

const awsID, otherID, defaultID = "111122223333", "000000000042", "000000000000"

func tableARN(account, table string) string {
	return "arn:aws:dynamodb:eu:" + account + ":table/" + table
}

func denyScan(table, principal string) string {
	return `{"Statement": {"Effect": "Deny", ` + principal + `"Action": "dynamodb:Scan", "Resource": "` + tableARN(awsID, table) + `"}}`
}

func tablePolicy(table string) *string { return new(denyScan(table, `"Principal": "*", `)) }

// credentialsFile has a user who may do everything but what the policies deny.
func credentialsFile(t *testing.T, policies ...string) string {
	file := filepath.Join(t.TempDir(), "users.json")
	policies = append(policies, `{"Statement": {"Effect": "Allow", "Action": "*", "Resource": "*"}}`)
	must.Succeed(t, os.WriteFile(file, []byte(`{
	  "Users": {"app": {"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}], "Policies": [`+strings.Join(policies, ",")+`]}},
	  "Roles": {"ops": {"AssumeRolePolicyDocument": {"Statement": {"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": "`+awsID+`"}}}}},
	  "SessionKeys": ["the first of all keys, long enough"]
	}`), 0o600))
	return file
}

func wantError(t *testing.T, what string, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%s: got %v, want %q", what, err, want)
	}
}

// tryStart returns the error with which a node fails to start, and stops it.
func tryStart(t *testing.T, d *processtest.Deployment, name string) error {
	p, err := d.Open(name)
	if err != nil {
		return err
	}
	defer d.Stop(name)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return p.Start(ctx)
}

func scan(t *testing.T, n *processtest.Node, table string) error {
	_, err := n.Client.Scan(t.Context(), &dynamodb.ScanInput{TableName: &table})
	return err
}

func accountProblems(t *testing.T, n *processtest.Node) (found []string) {
	for _, p := range n.Status(t.Context()).Problems {
		if p.Code == "policy_weakened" || p.Code == "settings_differ" {
			found = append(found, p.Subject.Kind+strings.Join(p.Tables, ""))
		}
	}
	slices.Sort(found)
	return found
}

func stsClient(client *http.Client, n *processtest.Node) *sts.Client {
	return sts.New(sts.Options{
		Region: n.Region, BaseEndpoint: &n.URL, HTTPClient: client, Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
	})
}

func TestPoliciesFromAWSApply(t *testing.T) {
	file := credentialsFile(t, denyScan("by-user", ""))
	for account, aliases := range map[string][]string{awsID: nil, defaultID: {awsID}, otherID: {"999999999999", awsID}} {
		t.Run(account, func(t *testing.T) {
			configure := func(c *process.Config) { c.Credentials, c.Account, c.AccountAliases = file, account, aliases }
			processtest.Run(t, processtest.Options{Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
				n, ctx := d.At("eu"), t.Context()
				n.CreateTable("by-user")
				n.CreateTable("created", func(in *dynamodb.CreateTableInput) { in.ResourcePolicy = tablePolicy("created") })
				n.CreateTable("put", func(in *dynamodb.CreateTableInput) {
					in.StreamSpecification = &types.StreamSpecification{StreamEnabled: new(true), StreamViewType: types.StreamViewTypeKeysOnly}
				})
				must.Succeed(t, scan(t, n, tableARN(awsID, "put")))
				wantError(t, "a table of another account", scan(t, n, tableARN("444455556666", "put")), "Access is denied")
				must.Get(n.Client.PutResourcePolicy(ctx, &dynamodb.PutResourcePolicyInput{ResourceArn: new(tableARN(awsID, "put")), Policy: tablePolicy("put")}))
				for _, table := range []string{"by-user", "created", "put"} {
					wantError(t, table, scan(t, n, table), "explicit deny")
					wantError(t, table, scan(t, n, tableARN(awsID, table)), "explicit deny")
				}
				_, err := n.Client.PutResourcePolicy(ctx, &dynamodb.PutResourcePolicyInput{
					ResourceArn: new(tableARN(account, "put")), Policy: new(strings.Replace(*tablePolicy("put"), "Scan", "*", 1)),
				})
				wantError(t, "a lockout", err, "will not allow you to update")

				table := must.Get(n.Client.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: new("put")})).Table
				backup := must.Get(n.Client.CreateBackup(ctx, &dynamodb.CreateBackupInput{TableName: new("put"), BackupName: new("nightly")}))
				session := must.Get(stsClient(d.HTTP, n).AssumeRole(ctx, &sts.AssumeRoleInput{
					RoleArn: new("arn:aws:iam::" + awsID + ":role/ops"), RoleSessionName: new("lunch"), Policy: new(denyScan("put", "")),
				}))
				caller := must.Get(stsClient(d.HTTP, n).GetCallerIdentity(ctx, nil))
				for _, arn := range []*string{table.TableArn, table.LatestStreamArn, backup.BackupDetails.BackupArn, session.AssumedRoleUser.Arn, caller.Arn} {
					if !strings.Contains(aws.ToString(arn), ":"+account+":") {
						t.Errorf("%s is not in account %s", aws.ToString(arn), account)
					}
				}
				if got := accountProblems(t, n); got != nil {
					t.Errorf("problems = %v", got)
				}
			})
		})
	}
}

func TestNewWeakenedPoliciesAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := credentialsFile(t, denyScan("orders", ""))
		d := processtest.New(t, processtest.Options{Durable: true, Configure: func(c *process.Config) { c.Credentials = file }})
		for range 2 {
			wantError(t, "a new region", tryStart(t, d, "eu-1"), "Users.app.Policies.0: statement 1 denies")
		}
		file = credentialsFile(t)
		d.StartAll()
		n, ctx := d.At("eu"), t.Context()
		n.CreateTable("orders")
		_, err := n.Client.PutResourcePolicy(ctx, &dynamodb.PutResourcePolicyInput{ResourceArn: new(tableARN(defaultID, "orders")), Policy: tablePolicy("orders")})
		wantError(t, "PutResourcePolicy", err, "Write "+defaultID)
		_, err = n.Client.CreateTable(ctx, &dynamodb.CreateTableInput{
			TableName: new("other"), BillingMode: types.BillingModePayPerRequest, ResourcePolicy: tablePolicy("other"),
			AttributeDefinitions: []types.AttributeDefinition{{AttributeName: new("pk"), AttributeType: types.ScalarAttributeTypeS}},
			KeySchema:            []types.KeySchemaElement{{AttributeName: new("pk"), KeyType: types.KeyTypeHash}},
		})
		wantError(t, "CreateTable", err, "Write "+defaultID)
		if n.Record("other") != nil || len(n.Record("orders").Policies) > 0 {
			t.Error("a refused request has changed something")
		}
	})
}

func TestRefusedRegionCanTakeAnotherAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, account := credentialsFile(t, denyScan("orders", "")), otherID
		d := processtest.New(t, processtest.Options{Durable: true, Configure: func(c *process.Config) { c.Credentials, c.Account = file, account }})
		wantError(t, "another account", tryStart(t, d, "eu-1"), "the region was not created")
		account = "1111-2222-3333"
		wantError(t, "hyphens", tryStart(t, d, "eu-1"), "12 digits")
		account = awsID
		d.StartAll()
	})
}

func TestExistingWeakenedPoliciesAreListed(t *testing.T) {
	file, aliases := credentialsFile(t, denyScan("orders", "")), []string{awsID}
	configure := func(c *process.Config) { c.Credentials, c.AccountAliases = file, aliases }
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		await := func(want ...string) {
			d.Await(fmt.Sprint("the problems ", want), func() bool { return slices.Equal(accountProblems(t, d.At("eu-2")), want) })
		}
		d.At("eu").CreateTable("orders", func(in *dynamodb.CreateTableInput) { in.ResourcePolicy = tablePolicy("orders") })
		await()
		aliases = nil
		d.Wipe("eu-1") // the node that would coordinate a bootstrap
		d.Start("eu-1")
		await("account-id-aliases", "credentials", "resource-policyorders")
		d.Stop("eu-1")
		aliases = []string{awsID}
		d.Start("eu-1")
		await()
	})
}

func TestNodesMustHaveTheAccountOfTheirRegion(t *testing.T) {
	for created, wrong := range map[string]string{awsID: "", defaultID: awsID} {
		t.Run(created, func(t *testing.T) {
			account := created
			var gossip *node.Gossip
			configure := func(c *process.Config) { c.Account, gossip = account, c.Node.Gossip }
			processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
				d.Stop("eu-3")
				account = wrong
				wantError(t, "a restart", tryStart(t, d, "eu-3"), "start the node with --account-id "+created)
				must.Succeed(t, gossip.Transport.Shutdown()) // the node did not get as far as to own it
				must.Succeed(t, os.RemoveAll(d.At("eu-3").Dir()))
				wantError(t, "a new disk", tryStart(t, d, "eu-3"), "restart it with --account-id "+created)
				account = created
				d.Start("eu-3")
			})
		})
	}
}

func TestLinkedRegionsMustShareTheAccount(t *testing.T) {
	configure := func(c *process.Config) {
		if c.Node.Region != "ap" {
			c.Account = awsID
		}
	}
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "sa": 1, "ap": 1}, Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		eu.CreateTable("orders")
		eu.MakeStrong("orders", "us", "sa")
		d.Await("the refusal", func() bool {
			return strings.Contains(fmt.Sprint(eu.Status(t.Context()).Problems), "has account ID "+awsID+", but region ap has "+defaultID)
		})
	})
}
