package integration

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	invalidPolicy = "ValidationException"
	refused       = "ValidationError"
	// bindTime is enough for the background binding, also of the names that are nobody's.
	bindTime = 10 * time.Second
)

// scans returns a statement about Scan, in the form in which DynamoDB returns it.
func scans(effect, resource string) string {
	return fmt.Sprintf(`{"Effect":%q,"Principal":{"AWS":%q},"Action":"dynamodb:Scan","Resource":"*"}`, effect, arnPrefix+resource)
}

func (w *world) tables(node string, as aws.Credentials) *dynamodb.Client {
	return dynamodb.NewFromConfig(w.config(node, as))
}

func (w *world) ordersARN(node string) *string {
	return new("arn:aws:dynamodb:" + w.At(node).Region + ":000000000000:table/orders")
}

func (w *world) putTablePolicy(node string, statements ...string) string {
	in := &dynamodb.PutResourcePolicyInput{ResourceArn: w.ordersARN(node), Policy: policyOf(statements...)}
	return outcome(w.tables(node, admin).PutResourcePolicy(w.t.Context(), in))
}

func (w *world) getPolicy(node string) (text, revision string) {
	out := must.Get(w.tables(node, admin).GetResourcePolicy(w.t.Context(), &dynamodb.GetResourcePolicyInput{ResourceArn: w.ordersARN(node)}))
	return *out.Policy, *out.RevisionId
}

func (w *world) wantPolicy(node string, statements ...string) {
	w.t.Helper()
	text, _ := w.getPolicy(node)
	w.want(text, *policyOf(statements...))
}

func (w *world) scan(node string, as aws.Credentials) string {
	return outcome(w.tables(node, as).Scan(w.t.Context(), &dynamodb.ScanInput{TableName: new("orders")}))
}

func (w *world) rename(node, from, path, to string) string {
	return outcome(w.iam(node).UpdateUser(w.t.Context(), &iam.UpdateUserInput{UserName: &from, NewPath: &path, NewUserName: &to}))
}

// addPlainUser creates a user who may do nothing that these tests try.
func (w *world) addPlainUser(node, name string) aws.Credentials {
	return w.addUser(node, name, allow("dynamodb:DescribeLimits"))
}

// removeUser deletes a user of addUser, and returns its ID.
func (w *world) removeUser(node, name string, key aws.Credentials) string {
	c, ctx := w.iam(node), w.t.Context()
	id := *must.Get(c.GetUser(ctx, &iam.GetUserInput{UserName: &name})).User.UserId
	w.want(w.deleteKey(node, name, key), ok)
	must.Get(c.DeleteUserPolicy(ctx, &iam.DeleteUserPolicyInput{UserName: &name, PolicyName: new("own")}))
	must.Get(c.DeleteUser(ctx, &iam.DeleteUserInput{UserName: &name}))
	return id
}

func trustOf(resource string) *string { return trusting(`{"AWS":"` + arnPrefix + resource + `"}`) }

func (w *world) createRole(node, name, trusted string) string {
	return outcome(w.iam(node).CreateRole(w.t.Context(), &iam.CreateRoleInput{RoleName: &name, AssumeRolePolicyDocument: trustOf(trusted)}))
}

func (w *world) trust(node, role string) string {
	out := must.Get(w.iam(node).GetRole(w.t.Context(), &iam.GetRoleInput{RoleName: &role}))
	return must.Get(url.PathUnescape(*out.Role.AssumeRolePolicyDocument))
}

// missing returns the kinds and tables of the policies that the status lists for naming nobody.
func (w *world) missing(node string) (found string) {
	for _, p := range w.At(node).Status(w.t.Context()).Problems {
		if p.Code == "principal_missing" {
			found += fmt.Sprint(p.Subject.Kind, p.Tables)
		}
	}
	return found
}

func TestTablePolicyFollowsItsUsers(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		w.At("eu").CreateTable("orders")
		bob, sam := w.addUser("eu", "bob", allow("*")), w.addPlainUser("eu", "sam")
		statements := []string{scans("Deny", "user/bob"), scans("Allow", "user/sam")}
		w.want(w.putTablePolicy("eu", statements...), ok)
		_, first := w.getPolicy("eu")
		w.want(w.putTablePolicy("eu", statements...), ok)
		text, second := w.getPolicy("eu")
		w.want(text+second, *policyOf(statements...)+first)

		w.want(w.rename("eu", "bob", "/sales/", "rob")+w.rename("eu", "rob", "/", "robert")+w.rename("eu", "sam", "/x/", "samuel"), "okokok")
		w.want(w.scan("eu", bob)+" "+w.scan("eu", sam)+" "+w.scan("eu", w.addUser("eu", "bob", allow("*"))), denied+" ok ok")
		statements = []string{scans("Deny", "user/robert"), scans("Allow", "user/x/samuel")}
		w.wantPolicy("eu", statements...)
		w.want(w.rename("eu", "samuel", "/", "sam")+w.missing("eu"), ok)

		id := w.removeUser("eu", "sam", sam)
		sam = w.addPlainUser("eu", "sam")
		w.want(w.scan("eu", sam)+" "+w.missing("eu"), denied+" resource-policy[orders]")
		stale := strings.Replace(scans("Allow", "ID"), arnPrefix+"ID", id, 1)
		w.wantPolicy("eu", statements[0], stale)
		w.want(w.putTablePolicy("eu", stale), invalidPolicy)
		w.want(w.putTablePolicy("eu", scans("Allow", "user/sam"))+w.scan("eu", sam)+w.missing("eu"), "okok")
	})
}

func TestPoliciesFollowARole(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		c, ctx, name := w.iam("eu"), w.t.Context(), new("ops")
		w.At("eu").CreateTable("orders")
		ann := w.addPlainUser("eu", "ann")
		w.want(w.createRole("eu", "ops", "user/ann")+w.trust("eu", "ops"), ok+*trustOf("user/ann"))
		w.want(w.putTablePolicy("eu", scans("Allow", "role/ops"))+w.rename("eu", "ann", "/", "anna"), "okok")
		w.want(w.scan("eu", must.Get(w.assume("eu", ann, "role/ops")))+w.trust("eu", "ops"), ok+*trustOf("user/anna"))

		w.want(w.rename("eu", "anna", "/", "ann"), ok)
		id := w.removeUser("eu", "ann", ann)
		ann = w.addPlainUser("eu", "ann")
		w.want(outcome(w.assume("eu", ann, "role/ops"))+" "+w.missing("eu"), "AccessDenied trust-policy[]")
		w.want(w.trust("eu", "ops"), *trusting(`{"AWS":"` + id + `"}`))
		must.Get(c.UpdateAssumeRolePolicy(ctx, &iam.UpdateAssumeRolePolicyInput{RoleName: name, PolicyDocument: trustOf("user/ann")}))
		w.want(outcome(w.assume("eu", ann, "role/ops"))+w.missing("eu"), ok)

		must.Get(c.DeleteRole(ctx, &iam.DeleteRoleInput{RoleName: name}))
		w.want(w.createRole("eu", "ops", "user/ann"), ok)
		w.want(w.scan("eu", must.Get(w.assume("eu", ann, "role/ops"))), denied)
	})
}

func TestPolicyThatNamesNobodyIsRefused(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3}}, onlyAdmin, func(w *world) {
		c, ctx := w.iam("eu-1"), w.t.Context()
		w.At("eu-2").CreateTable("orders")
		must.Get(c.CreateUser(ctx, &iam.CreateUserInput{UserName: new("bob"), Path: new("/sales/")}))
		w.want(w.putTablePolicy("eu-2", scans("Deny", "user/sales/bob")), ok) // without time to poll the store
		w.wantPolicy("eu-2", scans("Deny", "user/sales/bob"))
		for _, nobody := range []string{"user/bob", "user/sales/Bob", "user/Sales/bob", "user/sales/bop", "role/sales/bob", "user/Admin", "assumed-role/bob/x"} {
			w.want(w.putTablePolicy("eu-2", scans("Deny", nobody))+" "+w.createRole("eu-2", "ops", nobody), invalidPolicy+" MalformedPolicyDocument")
		}
		w.wantPolicy("eu-2", scans("Deny", "user/sales/bob"))
		_, err := w.tables("eu-2", admin).CreateTable(ctx, &dynamodb.CreateTableInput{
			TableName: new("other"), BillingMode: types.BillingModePayPerRequest, ResourcePolicy: policyOf(scans("Allow", "user/bob")),
			KeySchema:            []types.KeySchemaElement{{AttributeName: new("k"), KeyType: types.KeyTypeHash}},
			AttributeDefinitions: []types.AttributeDefinition{{AttributeName: new("k"), AttributeType: types.ScalarAttributeTypeS}},
		})
		w.wantText(fmt.Sprint(err, w.At("eu-2").Record("other") == nil), "Invalid principal in policy document", "user/bob", "true")
		w.want(w.putTablePolicy("eu-2", scans("Allow", "user/admin"), strings.Replace(scans("Allow", "user/bob"), "000000000000", "111122223333", 1)), ok)
	})
}

func TestPolicyNamesAUserThatAnotherRegionHasJustCreated(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, onlyAdmin, func(w *world) {
		w.Net.SetDelay("eu-1", "us-1", 100*time.Millisecond, 0)
		w.Net.SetDelay("us-1", "eu-1", 100*time.Millisecond, 0)
		w.At("eu").CreateTable("orders")
		time.Sleep(5 * time.Second)
		bob := w.addUser("us", "bob", allow("*"))
		w.want(w.putTablePolicy("eu", scans("Deny", "user/bob")), ok)

		w.removeUser("us", "bob", bob)
		bob = w.addUser("us", "bob", allow("*"))
		w.want(w.putTablePolicy("eu", scans("Deny", "user/bob")), ok)
		time.Sleep(2 * time.Second)
		w.want(w.scan("eu", bob), denied)

		w.separate("eu", "us")
		w.want(w.putTablePolicy("eu", scans("Allow", "user/bob"))+w.scan("eu", bob)+w.putTablePolicy("eu", scans("Deny", "user/bop")), "okok"+invalidPolicy)
	})
}

func TestAnyCredentialsAcceptUnknownPrincipals(t *testing.T) {
	runIdentityStore(t, processtest.Options{Configure: func(c *process.Config) { c.Credentials = "" }}, onlyAdmin, func(w *world) {
		w.At("eu").CreateTable("orders")
		w.want(w.putTablePolicy("eu", scans("Allow", "user/bob"))+w.createRole("eu", "ops", "user/bob"), "okok")
		w.addPlainUser("eu", "bob")
		time.Sleep(bindTime)
		w.want(w.rename("eu", "bob", "/", "rob")+w.missing("eu"), ok)
		w.wantPolicy("eu", scans("Allow", "user/bob"))
		w.want(w.putTablePolicy("eu", strings.Replace(scans("Allow", "ID"), arnPrefix+"ID", "AIDAABCDEFGHIJKLMNOPQ", 1)), ok) // from a copy of production
	})
}

func TestDenySurvivesImportAndHiding(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, fileWith(2, ""), func(w *world) {
		w.At("eu").CreateTable("orders")
		bob := w.addUser("eu", "bob", allow("*"))
		w.want(w.putTablePolicy("eu", scans("Deny", "user/app0"), scans("Deny", "user/bob")), ok)
		w.wantText(w.operate("eu", http.MethodPost, "/iam/import?keep=admin"), "200 ")
		w.want(w.scan("eu", keyOf(0))+" "+w.scan("eu", keyOf(1)), denied+" ok")
		w.replaceFile(onlyAdmin, "eu-1")
		w.want(w.rename("eu", "app0", "/", "web")+w.rename("eu", "bob", "/", "rob"), "okok")
		w.want(w.scan("eu", keyOf(0))+" "+w.scan("eu", keyOf(1))+w.missing("eu"), denied+" ok")
		w.wantPolicy("eu", scans("Deny", "user/web"), scans("Deny", "user/rob"))

		hider := aws.Credentials{AccessKeyID: "hider", SecretAccessKey: "secret"}
		entry := strings.NewReplacer(`"admin"`, `"rob"`, `"key"`, `"hider"`).Replace(adminEntry)
		w.replaceFile(`{"Users": {`+adminEntry+`,`+entry+`}}`, "eu-1")
		w.want(w.scan("eu", hider), denied)
		w.want(w.putTablePolicy("eu", scans("Deny", "user/rob"))+w.scan("eu", hider), ok+denied)
		w.replaceFile(onlyAdmin, "eu-1")
		w.want(w.rename("eu", "rob", "/", "robert")+w.scan("eu", bob), ok+denied)
	})
}

func TestFileRoleKeepsItsPrincipals(t *testing.T) {
	withRole := func(principals string) string {
		return fileWith(0, `"Roles": {"ops": {"AssumeRolePolicyDocument": `+*trusting(`{"AWS":[` + principals + `]}`)+`}}, `)
	}
	const ann, anna = `"` + arnPrefix + `user/ann"`, `"` + arnPrefix + `user/anna"`
	runIdentityStore(t, processtest.Options{}, withRole(ann), func(w *world) {
		c, ctx := w.iam("eu"), w.t.Context()
		create := func(name string) string { return outcome(c.CreateUser(ctx, &iam.CreateUserInput{UserName: &name})) }
		w.want(create("ann")+" "+create("bob")+" "+w.rename("eu", "bob", "/", "ann")+" "+w.missing("eu"), refused+" ok "+refused+" credentials[]")
		w.wantText(fmt.Sprint(w.At("eu").Status(ctx).Problems), "user/ann in role ops")
		w.replaceFile(onlyAdmin, "eu-1")
		w.want(create("ann"), ok)
		w.replaceFile(withRole(ann), "eu-1")
		w.want(w.missing("eu"), "")
		w.want(w.rename("eu", "ann", "/", "anna")+" "+outcome(c.DeleteUser(ctx, &iam.DeleteUserInput{UserName: new("ann")})), refused+" DeleteConflict")
		w.replaceFile(withRole(ann+","+anna), "eu-1")
		w.want(w.rename("eu", "ann", "/", "anna"), ok)
		w.want(create("ann")+" "+w.missing("eu"), refused+" credentials[]")
		w.replaceFile(onlyAdmin, "eu-1")
		w.want(outcome(c.DeleteUser(ctx, &iam.DeleteUserInput{UserName: new("anna")})), ok)
	})
}

// versions runs each region at cluster version 12 until upgrade is called for it.
type versions map[string]bool

func (v versions) configure(c *process.Config) {
	if !v[c.Node.Region] {
		c.Node.Level = command.VersionPrincipalIDs - 1
	}
}

func (v versions) upgrade(w *world, region string) {
	w.Stop(region + "-1")
	v[region] = true
	w.Start(region + "-1")
	w.Await("cluster version 13", func() bool { return w.At(region).Node().Level() >= command.VersionPrincipalIDs })
}

func TestUpgradeBindsStoredPolicies(t *testing.T) {
	v := versions{}
	runIdentityStore(t, processtest.Options{Durable: true, Configure: v.configure}, onlyAdmin, func(w *world) {
		ctx := w.t.Context()
		w.At("eu").CreateTable("orders")
		bob, ann, sam := w.addUser("eu", "bob", allow("*")), w.addPlainUser("eu", "ann"), w.addPlainUser("eu", "sam")
		statements := []string{scans("Deny", "user/bob"), scans("Allow", "user/ann"), scans("Allow", "user/sam")}
		w.want(w.putTablePolicy("eu", scans("Deny", "user/bop"))+w.putTablePolicy("eu", statements...)+w.createRole("eu", "ops", "user/ann"), invalidPolicy+"okok")
		backup := must.Get(w.tables("eu", admin).CreateBackup(ctx, &dynamodb.CreateBackupInput{TableName: new("orders"), BackupName: new("old")}))
		w.removeUser("eu", "sam", sam)
		time.Sleep(time.Minute)
		w.want(w.At("eu").Record("orders").Policies[""].Text, *policyOf(statements...))
		w.want(w.rename("eu", "bob", "/", "rob")+" "+outcome(w.iam("eu").CreateUser(ctx, &iam.CreateUserInput{UserName: new("sam")})), refused+" "+refused)
		w.want(w.rename("eu", "bob", "/", "bob")+" "+w.missing("eu"), "ok resource-policy[orders]")
		_, revision := w.getPolicy("eu")

		v.upgrade(w, "eu")
		w.Await("the first rename", func() bool { return w.rename("eu", "ann", "/", "anna") == ok })
		w.want(w.scan("eu", ann)+outcome(w.assume("eu", ann, "role/ops")), "okok")
		w.want(w.rename("eu", "bob", "/", "rob")+w.scan("eu", bob), ok+denied)
		time.Sleep(bindTime)
		text, after := w.getPolicy("eu")
		w.want(text+after, *policyOf(scans("Deny", "user/rob"), scans("Allow", "user/anna"), statements[2])+revision)
		w.want(w.scan("eu", w.addPlainUser("eu", "sam"))+" "+w.missing("eu"), denied+" resource-policy[orders]")

		// The backup's copy of the policy stays unbound.
		must.Get(w.tables("eu", admin).DeleteResourcePolicy(ctx, &dynamodb.DeleteResourcePolicyInput{ResourceArn: w.ordersARN("eu")}))
		restore := &dynamodb.RestoreTableFromBackupInput{BackupArn: backup.BackupDetails.BackupArn, TargetTableName: new("copy")}
		w.want(outcome(w.tables("eu", bob).RestoreTableFromBackup(ctx, restore))+outcome(w.tables("eu", admin).RestoreTableFromBackup(ctx, restore)), denied+ok)
	})
}

func TestRenameWaitsForRegionsThatShareTheUsers(t *testing.T) {
	v := versions{"eu": true}
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Durable: true, Configure: v.configure}, onlyAdmin, func(w *world) {
		w.At("us").CreateTable("orders")
		bob := w.addUser("us", "bob", allow("*"))
		w.want(w.putTablePolicy("us", scans("Deny", "user/bob"))+w.createRole("us", "ops", "user/bob"), "okok")
		time.Sleep(bindTime)
		w.want(w.rename("eu", "bob", "/", "rob")+w.trust("us", "ops"), refused+*trustOf("user/bob"))

		v.upgrade(w, "us")
		time.Sleep(bindTime)
		w.want(w.rename("eu", "bob", "/", "rob"), ok)
		time.Sleep(2 * time.Second)
		w.want(w.scan("us", bob)+outcome(w.assume("us", bob, "role/ops"))+w.trust("us", "ops"), denied+ok+*trustOf("user/rob"))
	})
}

func TestRestoredPoliciesFindTheirUsers(t *testing.T) {
	for _, bound := range []bool{false, true} {
		v := versions{"eu": bound}
		runIdentityStore(t, processtest.Options{Durable: true, Configure: v.configure}, onlyAdmin, func(w *world) {
			w.At("eu").CreateTable("orders")
			bob, ann := w.addUser("eu", "bob", allow("*")), w.addPlainUser("eu", "ann")
			w.want(w.putTablePolicy("eu", scans("Deny", "user/bob"), scans("Allow", "user/ann")), ok)
			must.Get(w.At("eu").Backups().EnablePITR(w.t.Context(), "orders", 7))
			time.Sleep(40 * time.Second)
			lost := regionrestore.Request{Region: "eu", RegionID: w.At("eu").Env().RegionID(), SkipResources: true}
			w.Wipe("eu")
			v["eu"] = true
			w.Start("eu-1")
			time.Sleep(5 * time.Second)
			w.restore(lost)
			time.Sleep(bindTime)
			w.want(w.missing("eu"), "resource-policy[orders]")

			lost.SkipResources = false
			w.want(w.restore(lost), "RESTORED")
			time.Sleep(bindTime)
			w.want(w.rename("eu", "bob", "/", "rob")+w.rename("eu", "ann", "/", "anna")+w.missing("eu"), "okok")
			w.want(w.scan("eu", bob)+w.scan("eu", ann), denied+ok)
		})
	}
}

func TestBackupFromBeforeARenameDeniesTheUser(t *testing.T) {
	for _, bound := range []bool{false, true} {
		v := versions{"eu": bound}
		runIdentityStore(t, processtest.Options{Durable: true, Configure: v.configure}, onlyAdmin, func(w *world) {
			w.At("eu").CreateTable("orders")
			bob, ann := w.addUser("eu", "bob", allow("*")), w.addUser("eu", "ann", allow("*"))
			w.want(w.putTablePolicy("eu", scans("Deny", "user/bob")), ok)
			must.Get(w.At("eu").Backups().Create(w.t.Context(), "orders", "nightly"))
			time.Sleep(20 * time.Second)
			if !bound {
				v.upgrade(w, "eu")
			}
			time.Sleep(bindTime)
			w.want(w.rename("eu", "bob", "/", "rob")+w.rename("eu", "rob", "/team/", "bobby"), "okok")
			time.Sleep(40 * time.Second)

			lost := regionrestore.Request{Region: "eu", RegionID: w.At("eu").Env().RegionID()}
			w.Wipe("eu")
			w.Start("eu-1")
			time.Sleep(5 * time.Second)
			w.want(w.restore(lost), "RESTORED")
			w.want(w.scan("eu", bob)+w.scan("eu", ann), denied+ok)
			time.Sleep(bindTime)
			w.want(w.scan("eu", bob)+w.scan("eu", ann), denied+ok)
			w.wantPolicy("eu", scans("Deny", "user/team/bobby"))
		})
	}
}

func TestRestoredPolicyAllowsNoNamesake(t *testing.T) {
	runIdentityStore(t, processtest.Options{Durable: true}, onlyAdmin, func(w *world) {
		w.At("eu").CreateTable("orders")
		sam, ann := w.addPlainUser("eu", "sam"), w.addPlainUser("eu", "ann")
		w.want(w.putTablePolicy("eu", scans("Allow", "user/sam"), scans("Allow", "user/ann")), ok)
		must.Get(w.At("eu").Backups().Create(w.t.Context(), "orders", "nightly"))
		time.Sleep(20 * time.Second)
		w.removeUser("eu", "sam", sam)
		namesake := w.addPlainUser("eu", "sam")
		time.Sleep(40 * time.Second)

		lost := regionrestore.Request{Region: "eu", RegionID: w.At("eu").Env().RegionID()}
		w.Wipe("eu")
		w.Start("eu-1")
		time.Sleep(5 * time.Second)
		w.want(w.restore(lost), "RESTORED")
		w.want(w.scan("eu", namesake)+w.scan("eu", ann), denied+ok)
		time.Sleep(bindTime)
		w.want(w.scan("eu", namesake)+w.scan("eu", ann)+w.missing("eu"), denied+ok+"resource-policy[orders]")
	})
}

func TestDenyOfARenamedUserSurvivesARestoreWithoutUsers(t *testing.T) {
	store := "shop"
	runIdentityStore(t, processtest.Options{Durable: true, Configure: func(c *process.Config) { c.IdentityStore = store }}, onlyAdmin, func(w *world) {
		w.At("eu").CreateTable("orders")
		w.addUser("eu", "bob", allow("*"))
		w.want(w.putTablePolicy("eu", scans("Deny", "user/bob")), ok)
		must.Get(w.At("eu").Backups().EnablePITR(w.t.Context(), "orders", 7))
		time.Sleep(bindTime)
		_, before := w.getPolicy("eu")
		w.want(w.rename("eu", "bob", "/", "bobby"), ok)
		time.Sleep(40 * time.Second)
		_, after := w.getPolicy("eu")
		w.want(after, before)

		lost := regionrestore.Request{Region: "eu", RegionID: w.At("eu").Env().RegionID(), SkipResources: true}
		w.Wipe("eu")
		store = "other"
		w.Start("eu-1")
		time.Sleep(5 * time.Second)
		w.restore(lost)
		bobby, ann := w.addUser("eu", "bobby", allow("*")), w.addUser("eu", "ann", allow("*"))
		time.Sleep(bindTime)
		w.want(w.scan("eu", bobby)+w.scan("eu", ann)+w.missing("eu"), denied+ok)
		w.wantPolicy("eu", scans("Deny", "user/bobby"))
	})
}

func TestStreamPolicyFollowsItsUsers(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		w.At("eu").CreateTable("orders", func(in *dynamodb.CreateTableInput) {
			in.StreamSpecification = &types.StreamSpecification{StreamEnabled: new(true), StreamViewType: types.StreamViewTypeNewImage}
		})
		ctx, stream := w.t.Context(), new(*w.ordersARN("eu")+"/stream/"+w.At("eu").Record("orders").LatestStream().Label())
		put := func(statements ...string) string {
			text := strings.ReplaceAll(*policyOf(statements...), "dynamodb:Scan", "dynamodb:DescribeStream")
			return outcome(w.tables("eu", admin).PutResourcePolicy(ctx, &dynamodb.PutResourcePolicyInput{ResourceArn: stream, Policy: &text}))
		}
		describe := func(as aws.Credentials) string {
			return outcome(dynamodbstreams.NewFromConfig(w.config("eu", as)).DescribeStream(ctx, &dynamodbstreams.DescribeStreamInput{StreamArn: stream}))
		}
		bob, sam := w.addUser("eu", "bob", allow("*")), w.addPlainUser("eu", "sam")
		w.want(put(scans("Deny", "user/bop"))+put(scans("Deny", "user/bob"), scans("Allow", "user/sam")), invalidPolicy+ok)
		time.Sleep(bindTime)
		w.want(w.rename("eu", "bob", "/", "rob")+describe(bob)+describe(sam)+describe(w.addUser("eu", "bob", allow("*"))), ok+denied+ok+ok)
		w.wantText(*must.Get(w.tables("eu", admin).GetResourcePolicy(ctx, &dynamodb.GetResourcePolicyInput{ResourceArn: stream})).Policy, "user/rob")
		w.removeUser("eu", "sam", sam)
		w.want(describe(w.addPlainUser("eu", "sam"))+w.missing("eu"), denied+"resource-policy[orders]")
	})
}

func TestStrongTablePolicyFollowsItsUsers(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}}, onlyAdmin, func(w *world) {
		w.At("eu").CreateTable("orders")
		w.At("eu").MakeStrong("orders", "us", "ap")
		bob, sam := w.addUser("eu", "bob", allow("*")), w.addPlainUser("eu", "sam")
		time.Sleep(bindTime)
		w.want(w.putTablePolicy("us", scans("Deny", "user/bop"))+w.putTablePolicy("us", scans("Deny", "user/bob"), scans("Allow", "user/sam")), invalidPolicy+ok)
		w.want(w.rename("eu", "bob", "/", "rob"), ok)
		namesake := w.addUser("eu", "bob", allow("*"))
		time.Sleep(bindTime)
		w.want(w.scan("us", bob)+w.scan("us", sam)+w.scan("us", namesake)+w.scan("eu", bob), denied+ok+ok+ok)
		w.wantPolicy("us", scans("Deny", "user/rob"), scans("Allow", "user/sam"))
		w.removeUser("eu", "sam", sam)
		sam = w.addPlainUser("eu", "sam")
		time.Sleep(2 * time.Second)
		w.want(w.scan("us", sam)+w.missing("us"), denied+"resource-policy[orders]")
	})
}
