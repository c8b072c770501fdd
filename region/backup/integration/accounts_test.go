package integration

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/protocol/arn"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var everyBackup = dynamodb.ListBackupsInput{BackupType: types.BackupTypeFilterAll}

func (r region) in(c processtest.Caller) region { return region{r.As(c), r.t, r.d} }

// operate sends an operator's request, and checks the status and a part of the response.
func (r region) operate(c processtest.Caller, request string, status int, want string) {
	r.t.Helper()
	if got, text := r.Operate(c, request); got != status || !strings.Contains(text, want) {
		r.t.Errorf("%s: got %d %s, want %d with %q", request, got, text, status, want)
	}
}

func TestAccountsHaveTheirOwnBackups(t *testing.T) {
	runAPI(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Configure: processtest.WithAccounts(t)}, func(t *testing.T, eu region) {
		callers := []processtest.Caller{eu.CreateAccount("shop"), eu.CreateAccount("bank"), processtest.Operator}
		var backups []string
		for i, c := range callers {
			r := eu.in(c)
			r.CreateTable("orders")
			r.Put("orders", numbered(i, i+1)...)
			r.enablePITR("orders")
			backups = append(backups, r.backUp("orders"))
		}
		time.Sleep(25 * time.Second)
		for i, c := range callers {
			r, table := eu.in(c), arn.Table("eu", c.Account, "orders")
			own, source := r.list(everyBackup).BackupSummaries, r.describeBackup(backups[i]).SourceTableDetails
			if len(own) != 1 || *own[0].BackupArn != backups[i] || *own[0].TableName != "orders" || *own[0].TableArn != table ||
				!strings.HasPrefix(backups[i], table+"/") || *source.TableName != "orders" || *source.TableArn != table {
				t.Errorf("account %s lists %s, and describes %s", c.Account, must.Get(json.Marshal(own)), must.Get(json.Marshal(source)))
			}
			checkOutOfReach(r, c, callers[(i+1)%3], backups[(i+1)%3])
			checkOutOfReach(r, c, callers[(i+2)%3], backups[(i+2)%3])
		}

		shop, us := eu.in(callers[0]), at(t, eu.d, "us").in(callers[0])
		table, plain := arn.Table("eu", callers[0].Account, "orders"), &types.SSESpecification{Enabled: new(false)}
		if d := shop.restore(backups[0], "copy", fromBackup{}); *d.TableArn != arn.Table("eu", callers[0].Account, "copy") {
			t.Errorf("restored %s", *d.TableArn)
		}
		shop.recover("latest", latestOf("orders"))
		us.restore(backups[0], "copy", fromBackup{SSESpecificationOverride: plain})
		us.recover("latest", toPointInTime{SourceTableArn: &table, UseLatestRestorableTime: new(true), SSESpecificationOverride: plain})
		for _, name := range []string{"copy", "latest"} {
			shop.wantItems(name, numbered(0, 1))
			us.wantItems(name, numbered(0, 1))
		}
		wantError(t, shop.startRestore(backups[0], "copy", fromBackup{}), "TableAlreadyExists", "exists: copy")
		// Another region finds backups in the object store.
		guessed := strings.Replace(backups[1], callers[1].Account, callers[0].Account, 1)
		wantError(t, us.startRestore(guessed, "stolen", fromBackup{SSESpecificationOverride: plain}), "BackupNotFound", "")

		// The account has three tables.
		for query, want := range map[string]string{"tables=3&bytes=-1": "quota of tables", "tables=4&bytes=1": "stored bytes"} {
			eu.operate(processtest.Operator, "POST /accounts/shop/quotas?"+query, 200, "")
			time.Sleep(8 * time.Second)
			wantError(t, shop.startRestore(backups[0], "refused", fromBackup{}), "LimitExceeded", want)
			wantError(t, shop.startRecovery("refused", latestOf("orders")), "LimitExceeded", want)
		}
		eu.operate(processtest.Operator, "POST /accounts/shop/quotas?tables=3&bytes=1", 200, "")
		time.Sleep(8 * time.Second) // a drill uses no quota
		checkDrill(eu, callers[0])
		shop.deleteTable("orders")
		system := dynamodb.ListBackupsInput{BackupType: types.BackupTypeFilterSystem}
		eu.d.Await("the system backup", func() bool { return len(shop.list(system).BackupSummaries) == 1 })
		if name := *shop.list(system).BackupSummaries[0].BackupName; name != "orders$DeletedTableBackup" || len(eu.list(system).BackupSummaries) > 0 {
			t.Errorf("the system backup is called %s, or the management account lists it", name)
		}
		must.Get(shop.Client.DeleteBackup(t.Context(), &dynamodb.DeleteBackupInput{BackupArn: &backups[0]}))
	})
}

// checkOutOfReach names another account's table and backup in every way.
func checkOutOfReach(r region, c, owner processtest.Caller, backup string) {
	t, ctx := r.t, r.t.Context()
	t.Helper()
	guessed := strings.Replace(backup, owner.Account, c.Account, 1)
	qualified := strings.Replace(guessed, "table/", "table/"+owner.Account+":", 1)
	for text, want := range map[string]string{backup: "AccessDenied", guessed: "BackupNotFound", qualified: "Validation"} {
		wantError(t, errOf(r.Client.DescribeBackup(ctx, &dynamodb.DescribeBackupInput{BackupArn: &text})), want, "")
		wantError(t, errOf(r.Client.DeleteBackup(ctx, &dynamodb.DeleteBackupInput{BackupArn: &text})), want, "")
		wantError(t, r.startRestore(text, "stolen", fromBackup{}), want, "")
	}
	for text, want := range map[string]string{arn.Table("eu", owner.Account, "orders"): "AccessDenied", owner.Account + ":orders": "Validation"} {
		wantError(t, errOf(r.Client.CreateBackup(ctx, &dynamodb.CreateBackupInput{TableName: &text, BackupName: new("stolen")})), want, "")
		wantError(t, errOf(r.Client.ListBackups(ctx, &dynamodb.ListBackupsInput{TableName: &text})), want, "")
		wantError(t, errOf(r.setPITR(text, false, 0)), want, "")
		wantError(t, r.startRecovery("stolen", latestOf(text)), want, "")
		wantError(t, r.startRecovery("stolen", toPointInTime{SourceTableArn: &text, UseLatestRestorableTime: new(true)}), want, "")
		wantError(t, r.startRecovery(text, latestOf("orders")), "Validation", "")
	}
}

// checkDrill drills a member's table, which has one item.
func checkDrill(r region, member processtest.Caller) {
	step := func(c processtest.Caller, name restore.DrillStep) (status int, reply restore.DrillReply) {
		status, text := r.Send(c, "roundtable", fmt.Sprintf("POST %s/drills/%s:orders/abcdefgh/%s", r.OperationsURL, member.Account, name), http.Header{}, "{}")
		if json.Unmarshal([]byte(text), &reply) != nil && c == processtest.Operator {
			r.t.Fatalf("%s: %s", name, text)
		}
		return status, reply
	}
	if status, _ := step(member, restore.DrillBegin); status != http.StatusForbidden {
		r.t.Errorf("a member's drill got status %d", status)
	}
	for _, name := range []restore.DrillStep{restore.DrillBegin, restore.DrillRestore, restore.DrillCopy, restore.DrillEnd} {
		var reply restore.DrillReply
		r.d.Await(string(name), func() bool {
			_, reply = step(processtest.Operator, name)
			return reply.Done
		})
		if name == restore.DrillCopy {
			wantError(r.t, errOf(r.Client.Scan(r.t.Context(), &dynamodb.ScanInput{TableName: new(restore.DrillPrefix + "abcdefgh")})), "AccessDenied", "")
			wantError(r.t, errOf(r.Client.DescribeTable(r.t.Context(), &dynamodb.DescribeTableInput{TableName: new(restore.DrillPrefix + "abcdefgh")})), "AccessDenied", "")
			wantError(r.t, errOf(r.Client.DeleteTable(r.t.Context(), &dynamodb.DeleteTableInput{TableName: new(restore.DrillPrefix + "abcdefgh")})), "AccessDenied", "")
			if len(reply.Items) != 1 {
				r.t.Errorf("the drill's copy has %d items", len(reply.Items))
			}
		}
	}
}

func TestRegionRestoreKeepsAccountsApart(t *testing.T) {
	processtest.Run(t, processtest.Options{Durable: true, Configure: processtest.WithAccounts(t)}, func(t *testing.T, deployment *processtest.Deployment) {
		d, eu := &disaster{Deployment: deployment, t: t, Node: deployment.At("eu"), region: "eu"}, at(t, deployment, "eu")
		shop, bank := eu.CreateAccount("shop"), eu.CreateAccount("bank")
		if shop.Account > bank.Account { // the plan is in order of name
			shop, bank = bank, shop
		}
		for i, c := range []processtest.Caller{shop, bank, processtest.Operator} {
			eu.in(c).CreateTable("orders", func(in *dynamodb.CreateTableInput) {
				in.Tags, in.ResourcePolicy = []types.Tag{{Key: new("owner"), Value: &c.Account}}, deny("DeleteTable", arn.Table("eu", c.Account, "orders"))
			})
			eu.in(c).Put("orders", numbered(i, i+1)...)
		}
		eu.operate(processtest.Operator, "POST /backup-plans/daily?account=all&interval-seconds=86400&retention-seconds=86400&recovery-days=7", 200, `"tables":3`)
		time.Sleep(90 * time.Second)
		shopOrders := schema.QualifiedName(shop.Account, "orders")
		one := regionrestore.Request{Archive: eu.Record(shopOrders).PITR.ID, TargetTable: "earlier", SkipPolicies: true}
		d.lose("eu")

		if p := must.Get(d.service().Plan(t.Context(), regionrestore.Request{Tables: []string{shopOrders}})); !strings.Contains(fmt.Sprint(p.Warnings), "has account "+shop.Account) {
			t.Errorf("a restore without the account warns of %v", p.Warnings)
		}
		p := d.restore(regionrestore.Request{}, fmt.Sprintf("%s:RESTORED %s:orders:RESTORED orders:RESTORED", shopOrders, bank.Account))
		d.wantResources(p, "iam:RESTORED backup-plan:RESTORED")
		eu = at(t, deployment, "eu")
		d.Await("the accounts' keys", func() bool { status, _ := eu.Call(bank, "ListTables", "{}"); return status == 200 })
		for i, c := range []processtest.Caller{shop, bank, processtest.Operator} {
			r := eu.in(c)
			r.wantItems("orders", numbered(i, i+1))
			if table := r.Record("orders"); table.Tags["owner"] != c.Account || table.PITR == nil || table.PITR.Days != 7 {
				t.Errorf("%s has the tags %v and the PITR %v", table.Name, table.Tags, table.PITR)
			}
			wantError(t, errOf(r.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: new("orders")})), "AccessDenied", "explicit deny")
		}
		eu.operate(processtest.Operator, "GET /backup-plans", 200, `"name":"daily"`)

		d.restore(one, shop.Account+":earlier:RESTORED")
		eu.in(shop).wantItems("earlier", numbered(0, 1))
		one.TargetTable = bank.Account + ":stolen"
		d.restore(one, one.TargetTable+":FAILED")
	})
}
