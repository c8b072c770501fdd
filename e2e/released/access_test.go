package released

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/storage/command"
)

// A deployment from `roundtable init` rolls from the last release, back, and forward again. Every node allows and denies the
// same requests throughout, also after changes that the other release has made, and sessions work on both releases.
func TestAccessSurvivesUpgradeAndRollback(t *testing.T) {
	harness.SoakOnly(t)
	t.Parallel()
	old := previous.binary(t)
	d := loadInstalled(t, false)
	us, eu := d.Regions[0], d.Regions[1]
	first, last, current := us.Nodes[0], us.Nodes[2], us.Nodes[0].Binary
	for _, n := range d.Nodes() {
		n.Binary, n.Args = old, append(n.Args, "--shutdown-delay=0s")
	}
	d.startAt(time.Now())
	for _, r := range d.Regions {
		d.command(r.Nodes[0], "upgrade", "hold")
	}
	denied := map[string][]string{} // the keys of the users that a table denies, by its name
	step := func(binary string, nodes ...*local.Node) {
		t.Helper()
		for _, n := range nodes {
			must.Succeed(t, n.Process().Terminate(d.ctx))
			n.Binary = binary
			must.Succeed(t, n.Restart(d.ctx))
		}
		name := fmt.Sprint("step-", len(denied))
		denied[name] = d.denyNewUser(first, name)
		for _, n := range us.Nodes {
			d.awaitAccess(n)
			for table, key := range denied {
				d.awaitDenial(n, key, table)
			}
		}
		for from, to := range map[*local.Node]*local.Node{first: last, last: eu.Nodes[0]} {
			session := must.Get(d.caller(from, d.want.IAM.Keys["reader"].Key).assume(d.want.IAM.Role))
			must.Succeed(t, d.caller(to, session).checkIdentity("arn:aws:sts::111122223333:assumed-role/auditor/test"))
		}
		d.awaitIdentities(eu.Nodes[0], d.want.IAM)
		eventually(d.ctx, t, "the new user in "+eu.Name, func() error { return d.caller(eu.Nodes[0], denied[name]).checkIdentity(userARN + name) })
	}
	d.awaitIdentities(eu.Nodes[0], d.want.IAM)
	step(old)
	step(current, first)
	step(current, us.Nodes[1:]...)
	step(old, us.Nodes...)
	step(current, us.Nodes...)
	d.command(first, "upgrade", "finalize")
	step(current) // beside a region that still runs the release
	step(current, eu.Nodes...)
	d.command(eu.Nodes[0], "upgrade", "finalize")
	if status := d.command(first, "status"); !strings.Contains(string(status), fmt.Sprintf("Cluster version %d\n", command.NewestVersion)) {
		t.Fatalf("after the upgrade: %s", status)
	}

	// Whichever release has stored a Deny, it follows its user.
	for name, key := range denied {
		eventually(d.ctx, t, "the new name of "+name, func() error {
			_, err := d.caller(first, adminKey).iam().UpdateUser(d.ctx, &iam.UpdateUserInput{UserName: &name, NewUserName: new(name + "-renamed")})
			return err
		})
		for _, n := range us.Nodes {
			eventually(d.ctx, t, "the new name at "+n.Name(), func() error { return d.caller(n, key).checkIdentity(userARN + name + "-renamed") })
			d.awaitDenial(n, key, name)
		}
	}
	d.awaitItems(us, d.want.Items)
}

const userARN = "arn:aws:iam::111122223333:user/"

// denyNewUser creates a user who may read all tables, and a table of the same name that denies that. It returns the user's key.
func (d *installed) denyNewUser(n *local.Node, name string) (key []string) {
	t, admin := d.t, d.caller(n, adminKey)
	until := func(what string, done string, change func() error) {
		t.Helper()
		eventually(d.ctx, t, what+" of "+name, func() error {
			if err := change(); err != nil && !strings.Contains(err.Error(), done) {
				return err
			}
			return nil
		})
	}
	const exists = "EntityAlreadyExists"
	until("the user", exists, func() error {
		_, err := admin.iam().CreateUser(d.ctx, &iam.CreateUserInput{UserName: &name})
		return err
	})
	until("the Allow", exists, func() error {
		_, err := admin.iam().PutUserPolicy(d.ctx, &iam.PutUserPolicyInput{
			UserName: &name, PolicyName: new("read"),
			PolicyDocument: new(`{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "dynamodb:GetItem", "Resource": "*"}}`),
		})
		return err
	})
	until("the key", exists, func() error {
		out, err := admin.iam().CreateAccessKey(d.ctx, &iam.CreateAccessKeyInput{UserName: &name})
		if err == nil {
			key = []string{*out.AccessKey.AccessKeyId, *out.AccessKey.SecretAccessKey}
		}
		return err
	})
	policy := fmt.Sprintf(`{"Version": "2012-10-17", "Statement": {"Effect": "Deny", "Principal": {"AWS": %q}, "Action": "dynamodb:GetItem", "Resource": "*"}}`, userARN+name)
	until("the table", "ResourceInUse", func() error {
		_, err := admin.call("dynamodb", "CreateTable", fmt.Appendf(nil, `{"TableName": %q, "BillingMode": "PAY_PER_REQUEST", "ResourcePolicy": %q,
			"AttributeDefinitions": [{"AttributeName": "pk", "AttributeType": "S"}], "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}]}`, name, policy))
		return err
	})
	return key
}

// awaitDenial waits until a key reads other tables at a node, and is denied by one table's policy. A read of that table ends the test.
func (d *installed) awaitDenial(n *local.Node, key []string, table string) {
	d.t.Helper()
	eventually(d.ctx, d.t, "the Deny of "+table+" at "+n.Name(), func() error {
		client := d.caller(n, key).dynamodb()
		if _, err := client.GetItem(d.ctx, &dynamodb.GetItemInput{TableName: new("ledger"), Key: primaryKey("absent", "0")}); err != nil {
			return err
		}
		_, err := client.GetItem(d.ctx, &dynamodb.GetItemInput{TableName: &table, Key: simpleKey("absent")})
		if err == nil {
			d.t.Fatalf("%s lets the denied user read %s", n.Name(), table)
		}
		if !strings.Contains(err.Error(), "explicit deny") {
			return err
		}
		return nil
	})
}
