package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/backup/restore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/policy"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/seal"
)

const disasterUsers = `{"Users": {"admin": {"AccessKeys": [{"AccessKeyId": "key", "SecretAccessKey": "secret"}],
	"Policies": [{"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}}]}}}`

// disaster is a deployment of one encrypted node, whose region can be replaced.
type disaster struct {
	*processtest.Deployment
	t *testing.T
	*processtest.Node
	region string
	keys   []seal.Key

	acceptUnencrypted bool
}

func runDisaster(t *testing.T, test func(*testing.T, *disaster)) {
	d := &disaster{region: "eu", keys: []seal.Key{{1}}}
	credentials := filepath.Join(t.TempDir(), "credentials") // policies apply only to authenticated users
	must.Succeed(t, os.WriteFile(credentials, []byte(disasterUsers), 0o600))
	configure := func(c *process.Config) {
		c.Node.Region, c.Node.Keys, c.Credentials = d.region, d.keys, credentials
		c.ObjectStore.AcceptUnencrypted = d.acceptUnencrypted
	}
	processtest.Run(t, processtest.Options{Durable: true, Configure: configure}, func(t *testing.T, deployment *processtest.Deployment) {
		d.Deployment, d.t, d.Node = deployment, t, deployment.At("eu")
		test(t, d)
	})
}

// lose replaces the region with an empty one.
func (d *disaster) lose(newName string) {
	d.Wipe("eu")
	d.region, d.Region = newName, newName
	d.Client = d.ClientAs("key", "secret")
	d.Deployment.Start("eu-1")
}

func (d *disaster) service() *regionrestore.Service {
	return d.RegionRestore()
}

func (d *disaster) restore(r regionrestore.Request, want string) *regionrestore.Plan {
	d.t.Helper()
	p := must.Get(d.service().Plan(d.t.Context(), r))
	if err := regionrestore.Run(d.t.Context(), d.service(), p, func() {}); err != nil {
		d.t.Fatal(err)
	}
	var got []string
	for _, t := range p.Tables {
		got = append(got, t.Name+":"+string(t.State))
	}
	if strings.Join(got, " ") != want {
		d.t.Fatalf("got %+v, want %s", p.Tables, want)
	}
	return p
}

func (d *disaster) wantRefusal(parts ...string) {
	d.t.Helper()
	_, err := d.service().Plan(d.t.Context(), regionrestore.Request{})
	for _, part := range parts {
		if storage.KindOf(err) != storage.Validation || !strings.Contains(err.Error(), part) {
			d.t.Errorf("got %v, want a refusal with %q", err, part)
		}
	}
}

func (d *disaster) fill(table string, items int, changes ...func(*dynamodb.CreateTableInput)) {
	d.CreateTable(table, changes...)
	for i := range items {
		d.Put(table, processtest.Item{"pk": processtest.S(fmt.Sprint(i)), "g": processtest.S("x")})
	}
}

func (d *disaster) backUp(table string) {
	b := must.Get(d.Backups().Create(d.t.Context(), table, "nightly"))
	d.Await("the backup", func() bool {
		return must.Get(d.Backups().Describe(d.t.Context(), archiver.Ref{Region: d.region, Table: table, ID: b.ID})).Status == archiver.Available
	})
}

func (d *disaster) enablePITR(tables ...string) {
	for _, table := range tables {
		must.Get(d.Backups().EnablePITR(d.t.Context(), table, 7))
	}
	time.Sleep(25 * time.Second)
}

func (d *disaster) drop(table string) {
	must.Get(d.Client.DeleteTable(d.t.Context(), &dynamodb.DeleteTableInput{TableName: &table}))
	d.Await("the deletion", func() bool { return d.Record(table) == nil })
}

func (d *disaster) objects(part string) (keys []string) {
	for o, err := range objstore.All(d.t.Context(), d.Store, objstore.ArchivePrefix) {
		if key := must.Get(o, err).Key; strings.Contains(key, part) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (d *disaster) arn(rest string) *string {
	return aws.String("arn:aws:dynamodb:" + d.region + ":000000000000:table/" + rest)
}

func deny(action, resource string) *string {
	return aws.String(fmt.Sprintf(`{"Version":"2012-10-17","Statement":{"Effect":"Deny","Principal":"*","Action":"dynamodb:%s","Resource":%q}}`, action, resource))
}

func TestTransactionsStayWholeAndDeletedTablesStayDeleted(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		for _, table := range []string{"credits", "debits", "dropped", "static", "trashed"} {
			d.fill(table, 3)
		}
		d.backUp("static")
		d.backUp("trashed")
		d.Put("static", processtest.Item{"pk": processtest.S("second backup")})
		d.backUp("static")
		must.Get(d.Backups().EnablePITR(t.Context(), "credits", 7))
		time.Sleep(3500 * time.Millisecond) // the two archives then end at different times
		d.enablePITR("debits", "dropped")
		d.drop("dropped")
		d.drop("trashed")
		var committed []time.Time
		for i := range 150 {
			item := processtest.Item{"pk": processtest.S(fmt.Sprint("transfer-", i))}
			must.Get(d.Client.TransactWriteItems(t.Context(), &dynamodb.TransactWriteItemsInput{TransactItems: []types.TransactWriteItem{
				{Put: &types.Put{TableName: aws.String("credits"), Item: item}}, {Put: &types.Put{TableName: aws.String("debits"), Item: item}},
			}}))
			committed = append(committed, time.Now())
			time.Sleep(500 * time.Millisecond)
		}
		lostID := d.Env().RegionID()
		d.lose("eu")
		lost := d.objects(lostID)

		if p := must.Get(d.service().Plan(t.Context(), regionrestore.Request{Latest: true})); p.Tables[0].Time.Equal(p.Tables[1].Time) {
			t.Error("both archives end at the same time, so the test shows nothing")
		}
		const want = "credits:RESTORED debits:RESTORED dropped:SKIPPED static:RESTORED trashed:SKIPPED"
		p := d.restore(regionrestore.Request{}, want)
		transfers := slices.IndexFunc(committed, p.Time.Before)
		credits, debits := len(d.Scan("credits")), len(d.Scan("debits"))
		if credits != debits || credits < 3+transfers || credits > 4+transfers || transfers < 90 || p.Tables[0].Items != int64(credits) {
			t.Errorf("%d credits and %d debits after %d transfers", credits, debits, transfers)
		}
		if len(d.Scan("static")) != 4 || d.Record("static").PITR != nil || !slices.Equal(p.Outliers(), []string{"static"}) {
			t.Errorf("static is not its newest backup: %+v", p.Tables)
		}

		// A second run changes nothing, even with another time, and reports the times that were restored.
		d.Put("credits", processtest.Item{"pk": processtest.S("new")})
		if again := d.restore(regionrestore.Request{Time: committed[10]}, want); p.Tables[0].Earlier || !again.Tables[0].Earlier ||
			!again.Tables[0].Time.Equal(p.Time) || len(d.Scan("credits")) != credits+1 {
			t.Errorf("the second run reports %+v", again.Tables[0])
		}
		d.drop("debits")
		d.restore(regionrestore.Request{Time: committed[10].Add(100 * time.Millisecond), Tables: []string{"debits"}}, "debits:RESTORED")
		if got := len(d.Scan("debits")); got != 3+11 {
			t.Errorf("%d items at the earlier time", got)
		}

		time.Sleep(4 * time.Minute) // for the new region's cleanup
		if now := d.objects(lostID); !slices.Equal(now, lost) {
			t.Errorf("the lost region had %d objects, and now %d", len(lost), len(now))
		}
	})
}

func withEverything(in *dynamodb.CreateTableInput) {
	in.AttributeDefinitions = append(in.AttributeDefinitions, types.AttributeDefinition{AttributeName: aws.String("g"), AttributeType: "S"})
	in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
		IndexName: aws.String("byG"), Projection: &types.Projection{ProjectionType: "ALL"},
		KeySchema: []types.KeySchemaElement{{AttributeName: aws.String("g"), KeyType: "HASH"}},
	}}
	in.StreamSpecification = &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: "NEW_IMAGE"}
	in.DeletionProtectionEnabled, in.Tags = aws.Bool(true), []types.Tag{{Key: aws.String("team"), Value: aws.String("shop")}}
	in.Tags = append(in.Tags, types.Tag{Key: aws.String("roundtable:conflict-resolution"), Value: aws.String("attribute")})
}

func TestSettingsMoveToARegionOfAnotherName(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		ctx := t.Context()
		d.fill("orders", 5, withEverything)
		d.fill("wildcard", 1)
		ttl := &types.TimeToLiveSpecification{Enabled: aws.Bool(true), AttributeName: aws.String("ttl")}
		must.Get(d.Client.UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{TableName: aws.String("orders"), TimeToLiveSpecification: ttl}))
		expires := &types.AttributeValueMemberN{Value: fmt.Sprint(time.Now().Add(time.Hour).Unix())}
		d.Put("orders", processtest.Item{"pk": processtest.S("expiring"), "ttl": expires})
		stream := d.arn("orders/stream/" + d.Record("orders").OpenStream().Label())
		for arn, text := range map[*string]*string{
			d.arn("orders"): deny("DeleteItem", *d.arn("orders")), stream: deny("GetRecords", *stream),
			d.arn("wildcard"): deny("GetItem", "arn:aws:dynamodb:e*:*:table/wildcard"),
		} {
			must.Get(d.Client.PutResourcePolicy(ctx, &dynamodb.PutResourcePolicyInput{ResourceArn: arn, Policy: text}))
		}
		d.backUp("wildcard")
		d.enablePITR("orders")
		d.backUp("orders")
		d.Stop("eu")
		time.Sleep(2 * time.Hour)
		d.lose("us")

		d.wantRefusal("no backups of an earlier region named us", "--source-region eu --source-region-id ", "last archived 2000-")
		p := d.restore(regionrestore.Request{Region: "eu"}, "orders:RESTORED wildcard:FAILED")
		if !strings.Contains(p.Tables[1].Reason, "--skip-policies") || d.Record("wildcard") != nil {
			t.Errorf("a table whose Deny would no longer match: %+v", p.Tables[1])
		}
		d.restore(regionrestore.Request{Region: "eu", Tables: []string{"wildcard"}, SkipPolicies: true}, "wildcard:RESTORED")

		got := d.Record("orders")
		if got.Expires != "ttl" || !got.DeletionProtection || got.Tags["team"] != "shop" || !got.Merge.Enabled || got.PITR == nil || got.PITR.Days != 7 {
			t.Errorf("got %+v", got)
		}
		label := got.OpenStream().Label()
		moved := must.Get(policy.Normalize(*deny("GetRecords", *d.arn("orders/stream/" + label)), limits.MaxPolicySize))
		if strings.HasSuffix(*stream, label) || got.Policies[label].Text != moved {
			t.Errorf("stream %s has the policies %v", label, got.Policies)
		}
		_, err := d.Client.DeleteItem(ctx, &dynamodb.DeleteItemInput{TableName: aws.String("orders"), Key: processtest.Item{"pk": processtest.S("1")}})
		if err == nil || !strings.Contains(err.Error(), "AccessDenied") {
			t.Errorf("the resource policy does not apply: %v", err)
		}
		if out := must.Get(d.Client.Scan(ctx, &dynamodb.ScanInput{TableName: aws.String("orders"), IndexName: aws.String("byG")})); out.Count != 5 {
			t.Errorf("the index has %d items", out.Count)
		}
		d.Await("TTL", func() bool { return len(d.Scan("orders")) == 5 })
	})
}

func TestEncryptedRegionReportsUnencryptedBackups(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		keys := d.keys
		for _, lostKeys := range [][]seal.Key{keys, nil} {
			d.keys = lostKeys
			d.lose("eu")
			d.fill("orders", 1)
			d.backUp("orders")
			lostID := d.Env().RegionID()
			d.keys = keys
			d.lose("eu")
			if lostKeys == nil {
				p := d.restore(regionrestore.Request{RegionID: lostID}, ":FAILED")
				if !strings.Contains(p.Tables[0].Reason, "--accept-unencrypted-backups") || d.Record("orders") != nil {
					t.Errorf("got %+v", p.Tables)
				}
				d.acceptUnencrypted = true
				d.lose("eu")
			}
			p := d.restore(regionrestore.Request{RegionID: lostID}, "orders:RESTORED")
			if warned := strings.Contains(fmt.Sprint(p.Warnings), "orders is not encrypted"); warned != (lostKeys == nil) {
				t.Errorf("with %d keys: %q", len(lostKeys), p.Warnings)
			}
		}
	})
}

func TestInterruptedRestoreGetsItsPITR(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		d.fill("orders", 1)
		d.fill("plain", 1)
		d.backUp("plain")
		d.enablePITR("orders")
		lost := regionrestore.Request{RegionID: d.Env().RegionID()}
		d.lose("eu")
		d.Await("the cluster version", func() bool {
			return d.Env().Node().Catalog().State().Region.Level >= command.VersionReplicaProtection
		})
		for _, table := range must.Get(d.service().Plan(t.Context(), lost)).Tables {
			must.Get(d.service().Start(t.Context(), table.Source))
		}
		time.Sleep(time.Minute)
		if orders, plain := d.Record("orders").PITR, d.Record("plain").PITR; orders == nil || orders.Days != 7 || plain != nil {
			t.Fatalf("the tables have PITR %+v and %+v", orders, plain)
		}
		must.Succeed(t, d.Backups().DisablePITR(t.Context(), "orders"))
		d.restore(lost, "orders:RESTORED plain:RESTORED")
		if d.Record("orders").PITR != nil {
			t.Error("the second run has undone the operator's change")
		}
	})
}

func TestRestoreOfAPastStateLeavesTTLOff(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		d.CreateTable("orders")
		d.Put("orders", processtest.Item{"pk": processtest.S("old"), "created": &types.AttributeValueMemberN{Value: fmt.Sprint(time.Now().Unix() - 60)}})
		d.enablePITR("orders")
		before, name := time.Now(), d.Record("orders").PITR.ID
		time.Sleep(time.Second)
		must.Get(d.Client.UpdateTimeToLive(t.Context(), &dynamodb.UpdateTimeToLiveInput{
			TableName: new("orders"), TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: new("created"), Enabled: new(true)},
		}))
		d.Await("TTL", func() bool { return len(d.Scan("orders")) == 0 })
		time.Sleep(25 * time.Second)
		d.lose("eu")

		for i, r := range []regionrestore.Request{{Time: before}, {Time: before, Archive: name, TargetTable: "rescued"}} {
			table := []string{"orders", "rescued"}[i]
			note := d.restore(r, table+":RESTORED").Tables[0].Note
			if want := "--table-name " + table + ` --time-to-live-specification '{"Enabled":true,"AttributeName":"created"}'`; !strings.HasSuffix(note, want) {
				t.Errorf("the note is %q", note)
			}
			if got := d.Record(table).Expires; got != "" || len(d.Scan(table)) != 1 {
				t.Errorf("table %s has the TTL attribute %q, and the items %v", table, got, d.Scan(table))
			}
		}
	})
}

// A restore counts its items before it finishes, so TTL must wait for it.
func TestTTLWaitsForTheLoad(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		n, ctx := d.At("eu"), t.Context()
		n.CreateTable("source")
		definition, loader := n.Record("source").Table, restore.NewLoader(n.Node())
		definition.ID, definition.Name, definition.Expires = "", "copy", "ttl"
		table := must.Get(loader.Create(ctx, definition, catalog.Loading{Job: "none"}, 0))
		expired := item.NewItem(
			item.Attribute{Name: "pk", Value: item.String("a")},
			item.Attribute{Name: "ttl", Value: item.Num(must.Get(item.ParseNumber(fmt.Sprint(time.Now().Unix() - 60))))},
		)
		w := must.Get(loader.NewWriter(ctx, table.ID))
		defer w.Close()
		must.Get(0, errors.Join(w.Put(ctx, must.Get(table.EncodeKey(expired)), item.Encode(expired)), w.Flush(ctx)))
		time.Sleep(20 * time.Second)
		if err := errors.Join(loader.Verify(ctx, table.ID, 1), loader.Finish(ctx, table.ID)); err != nil {
			t.Fatal(err)
		}
		d.Await("TTL", func() bool { return len(n.Scan("copy")) == 0 })
	})
}

// flakyRegion loses the response of every other call.
type flakyRegion struct {
	regionrestore.Region
	calls int
}

func (f *flakyRegion) lose(s regionrestore.Status, err error) (regionrestore.Status, error) {
	if f.calls++; f.calls%2 == 1 {
		return regionrestore.Status{}, errors.New("connection reset")
	}
	return s, err
}

func (f *flakyRegion) Start(ctx context.Context, s regionrestore.Source) (regionrestore.Status, error) {
	return f.lose(f.Region.Start(ctx, s))
}

func (f *flakyRegion) Poll(ctx context.Context, table string) (regionrestore.Status, error) {
	return f.lose(f.Region.Poll(ctx, table))
}

func TestInterruptionDamageAndExistingTables(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		for _, table := range []string{"damaged", "intact", "taken"} {
			d.fill(table, 4)
		}
		d.backUp("damaged")
		d.backUp("taken")
		d.enablePITR("intact")
		chunks := slices.DeleteFunc(d.objects(d.Record("damaged").ID), func(key string) bool {
			return !strings.Contains(key, "/snapshots/") || strings.Contains(key, ".")
		})
		content := must.Get(objstore.GetBytes(t.Context(), d.Store, chunks[0], 1<<20))
		must.Get(0, d.Store.Delete(t.Context(), chunks[0]))

		d.keys = []seal.Key{{2}}
		d.lose("eu")
		if p := d.restore(regionrestore.Request{}, ":FAILED :FAILED :FAILED"); !strings.Contains(p.Tables[0].Reason, seal.Key{1}.ID()) {
			t.Errorf("with the wrong key: %+v", p.Tables[0])
		}
		d.keys = []seal.Key{{2}, {1}}
		d.lose("eu")
		d.fill("taken", 1)

		ctx, interrupt := context.WithCancel(t.Context())
		if err := regionrestore.Run(ctx, d.service(), must.Get(d.service().Plan(ctx, regionrestore.Request{})), interrupt); !errors.Is(err, context.Canceled) {
			t.Fatalf("Run = %v", err)
		}
		d.Stop("eu")
		d.Deployment.Start("eu")
		p := d.restore(regionrestore.Request{}, "damaged:FAILED intact:RESTORED taken:FAILED")
		if !strings.Contains(p.Tables[0].Reason, strings.TrimPrefix(chunks[0], objstore.ArchivePrefix)) || d.Record("damaged") != nil {
			t.Errorf("got %+v", p.Tables[0])
		}
		if len(d.Scan("taken")) != 1 || len(d.Scan("intact")) != 4 || d.Record("intact").PITR == nil {
			t.Errorf("got %+v", p.Tables)
		}

		must.Get(0, objstore.PutBytes(t.Context(), d.Store, chunks[0], content))
		p = must.Get(d.service().Plan(t.Context(), regionrestore.Request{Tables: []string{"damaged"}}))
		must.Get(0, regionrestore.Run(t.Context(), &flakyRegion{Region: d.service()}, p, func() {}))
		if p.Tables[0].State != regionrestore.Restored || len(d.Scan("damaged")) != 4 {
			t.Errorf("after the repair: %+v", p.Tables[0])
		}
	})
}

func TestGlobalTablesAreLeftToReplication(t *testing.T) {
	options := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Durable: true}
	processtest.Run(t, options, func(t *testing.T, deployment *processtest.Deployment) {
		d := &disaster{Deployment: deployment, t: t, Node: deployment.At("eu"), region: "eu"}
		d.fill("global", 2)
		d.AddReplicas("global", "us")
		d.fill("regional", 2)
		d.CreateTable("strong")
		d.MakeStrong("strong", "us", "ap")
		d.Put("strong", processtest.Item{"pk": processtest.S("a")})
		d.backUp("global")
		d.backUp("regional")
		d.enablePITR("strong")

		d.Stop("us", "ap")
		d.lose("eu")
		d.restore(regionrestore.Request{}, "global:FAILED regional:RESTORED strong:FAILED")
		d.Deployment.Start("us", "ap")
		d.AwaitActive("global")
		d.AwaitActive("strong")
		d.Await("the replica's PITR", func() bool { return d.Record("strong").PITR != nil })
		p := d.restore(regionrestore.Request{}, "global:SKIPPED regional:RESTORED strong:SKIPPED")
		if d.Record("strong").Strong == nil || strings.Contains(p.Tables[2].Reason, "enable PITR") {
			t.Errorf("got %+v", p.Tables[2])
		}
		must.Get(d.Client.UpdateContinuousBackups(t.Context(), &dynamodb.UpdateContinuousBackupsInput{
			TableName: new("strong"), PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: new(false)},
		}))
		if got := d.restore(regionrestore.Request{}, "global:SKIPPED regional:RESTORED strong:SKIPPED").Tables[2]; !strings.Contains(got.Reason, "enable PITR") {
			t.Errorf("without PITR: %+v", got)
		}

		d.Stop("us", "ap")
		d.lose("eu")
		d.restore(regionrestore.Request{RegionID: p.RegionID, ReplicasLost: true}, "global:RESTORED regional:RESTORED strong:RESTORED")
		if len(d.Scan("global")) != 2 || len(d.Scan("strong")) != 1 {
			t.Error("items are missing")
		}
	})
}

func TestArchivesOfRebuiltReplicasDoNotHoldUpARestore(t *testing.T) {
	options := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Durable: true}
	processtest.Run(t, options, func(t *testing.T, deployment *processtest.Deployment) {
		d := &disaster{Deployment: deployment, t: t, Node: deployment.At("eu"), region: "eu"}
		d.CreateTable("strong")
		d.MakeStrong("strong", "us", "ap")
		d.fill("global", 1)
		d.AddReplicas("global", "us")
		d.fill("regional", 1)
		d.enablePITR("global", "regional", "strong")

		d.lose("eu")
		d.Await("the replicas' archives", func() bool {
			dirs := must.Get(d.Backups().Archive().List(t.Context(), d.Backups().RegionDir()))
			return len(dirs) == 2
		})
		d.restore(regionrestore.Request{Region: "eu"}, "global:SKIPPED regional:RESTORED strong:SKIPPED")
	})
}

func TestDrillDoesNotReplaceARegionOfReplicas(t *testing.T) {
	configure := func(c *process.Config) {
		if delete(c.Remotes, "drill"); c.Node.Region == "drill" {
			c.Node.Region, c.Remotes = "eu", nil
		}
	}
	options := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "drill": 1}, Configure: configure}
	processtest.Run(t, options, func(t *testing.T, deployment *processtest.Deployment) {
		d := &disaster{Deployment: deployment, t: t, Node: deployment.At("eu"), region: "eu"}
		d.fill("global", 1)
		d.AddReplicas("global", "us")
		d.backUp("global")
		drill := &disaster{Deployment: deployment, t: t, Node: deployment.At("drill"), region: "eu"}
		drill.restore(regionrestore.Request{Region: "eu", ReplicasLost: true}, "global:RESTORED")
		drill.backUp("global")
		d.wantRefusal("may be a drill")
	})
}

func TestRunningRegionIsNotTheDefaultSource(t *testing.T) {
	// "staging" is a separate deployment with the name and the store of eu.
	configure := func(c *process.Config) {
		if c.Node.Region == "staging" {
			c.Node.Region = "eu"
		}
		c.Remotes = nil
	}
	options := processtest.Options{Regions: map[string]int{"eu": 1, "staging": 1}, Configure: configure}
	processtest.Run(t, options, func(t *testing.T, deployment *processtest.Deployment) {
		running := &disaster{Deployment: deployment, t: t, Node: deployment.At("eu"), region: "eu"}
		running.fill("orders", 1)
		running.enablePITR("orders")
		d := &disaster{Deployment: deployment, t: t, Node: deployment.At("staging"), region: "eu"}
		d.wantRefusal("still archiving", "--source-region-id "+running.Env().RegionID())
		d.restore(regionrestore.Request{Region: "eu"}, "orders:RESTORED")
	})
}

func TestLinkedRegionIsNotTheDefaultSource(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, deployment *processtest.Deployment) {
		linked := &disaster{Deployment: deployment, t: t, Node: deployment.At("us"), region: "us"}
		linked.fill("orders", 1)
		linked.backUp("orders")
		d := &disaster{Deployment: deployment, t: t, Node: deployment.At("eu"), region: "eu"}
		d.wantRefusal("--source-region us", "linked to this region")
	})
}
