package integration

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
	"github.com/roundtabledb/roundtable/region/dynamodb/autoscaling/store"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// functions counts invocations.
type functions struct{ atomic.Int64 }

func (f *functions) RoundTrip(*http.Request) (*http.Response, error) {
	f.Add(1)
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

func (d *disaster) wantResources(p *regionrestore.Plan, want string) {
	d.t.Helper()
	var got []string
	for _, r := range p.Resources {
		got = append(got, r.Kind+":"+string(r.State))
	}
	if strings.Join(got, " ") != want {
		d.t.Fatalf("got %+v, want %s", p.Resources, want)
	}
}

func (d *disaster) addTrigger(table string) {
	must.Get(d.Triggers().Create(d.t.Context(), trigger.CreateRequest{
		EventSourceARN: *d.arn(table + "/stream/" + d.Stored(table).OpenStream().Label()), StartingPosition: trigger.Latest,
		Change: trigger.Change{Function: new("ship"), BatchSize: new(7)},
	}))
}

func (d *disaster) triggers() []trigger.Mapping {
	all, _, err := d.Triggers().List(d.t.Context(), trigger.ListRequest{})
	return must.Get(all, err)
}

func TestResourcesReturnDisabled(t *testing.T) {
	const clicks = kinesistest.ARNPrefix + "clicks"
	d, invoked, streams := &disaster{region: "eu"}, new(functions), new(kinesistest.Service)
	configure := func(c *process.Config) {
		c.Node.Region, c.Destinations.Kinesis.Client = d.region, streams
		c.Destinations.Functions = trigger.Config{URLs: []string{"ship=http://127.0.0.1/secret"}, Transport: invoked}
	}
	processtest.Run(t, processtest.Options{Durable: true, Configure: configure}, func(t *testing.T, deployment *processtest.Deployment) {
		d.Deployment, d.t, d.Node = deployment, t, deployment.At("eu")
		ctx := t.Context()
		d.fill("orders", 1, withEverything)
		d.fill("unprotected", 1, withEverything)
		d.backUp("orders") // all resources are younger than the backup
		d.addTrigger("orders")
		d.addTrigger("unprotected")
		must.Get(0, d.Kinesis().Enable(ctx, "orders", clicks, "MICROSECOND"))
		must.Get(d.Client.UpdateContributorInsights(ctx, &dynamodb.UpdateContributorInsightsInput{TableName: new("orders"), IndexName: new("byG"), ContributorInsightsAction: "ENABLE"}))
		scaled := must.Get(d.Process.Node().UpdateTable(ctx, "orders", func(t *catalog.Table) error {
			t.Kafka = []catalog.KafkaDestination{{Name: "events", Cluster: "main", Topic: "orders", Delivery: catalog.Delivery{ID: "1", Status: catalog.KinesisEnabling, EnabledMillis: 1}}}
			t.Throttling = catalog.ThrottlingObserve
			t.SetScalingTarget(catalog.ScalingTarget{MinUnits: 1, MaxUnits: 9})
			return nil
		}))
		time.Sleep(time.Second)
		must.Get(0, store.New(d.Env().System).Update(ctx, store.TargetsOf(scaled)[0], func(r *store.Record) error {
			r.Actions = []store.Action{{Name: "night"}}
			return nil
		}))
		time.Sleep(11 * time.Second)
		if list := must.Get(json.Marshal(must.Get(d.Backups().Archive().ReadResources(ctx, d.Backups().RegionDir())))); bytes.Contains(list, []byte("secret")) {
			t.Errorf("the store has a function's URL: %s", list)
		}
		d.lose("us")

		const tables = "orders:RESTORED unprotected:SKIPPED"
		if d.restore(regionrestore.Request{Region: "eu", SkipResources: true}, tables); len(d.triggers()) > 0 {
			t.Error("a skipped trigger was restored")
		}
		d.wantResources(d.restore(regionrestore.Request{Region: "eu"}, tables),
			"trigger:DISABLED kinesis:DISABLED kafka:DISABLED auto-scaling:RESTORED insights:RESTORED throttling:SKIPPED trigger:SKIPPED")
		d.Put("orders", processtest.Item{"pk": processtest.S("while disabled")})
		time.Sleep(5 * time.Second)
		m, got := d.triggers()[0], d.Record("orders")
		actions := must.Get(store.New(d.Env().System).Get(ctx, store.TargetsOf(got)[0])).Actions
		if invoked.Load() > 0 || m.BatchSize != 7 || !strings.Contains(m.Function, ":us:") || got.Kinesis[0].Status != catalog.KinesisDisabled ||
			got.Kafka[0].Status != catalog.KinesisDisabled || got.Kafka[0].Topic != "orders" ||
			got.Scaling[0].MaxUnits != 9 || len(actions) != 1 || !got.Insights[0].Enabled || got.Insights[0].Index == 0 {
			t.Fatalf("%d invocations of %+v, table %+v", invoked.Load(), m, got)
		}

		must.Get(d.Triggers().Update(ctx, m.UUID, trigger.Change{Enabled: new(true)}))
		must.Get(d.Client.EnableKinesisStreamingDestination(ctx, &dynamodb.EnableKinesisStreamingDestinationInput{TableName: new("orders"), StreamArn: new(clicks)}))
		d.Await("both destinations", func() bool {
			return invoked.Load() > 0 && d.Record("orders").Kinesis[0].Status == catalog.KinesisActive
		})
		must.Get(d.Triggers().Delete(ctx, m.UUID))
		if d.restore(regionrestore.Request{Region: "eu"}, tables); len(d.triggers()) > 0 {
			t.Error("a second run brought back a deleted trigger")
		}

		list := d.objects("/resources/eu/")[0]
		must.Get(0, objstore.PutBytes(ctx, d.Store, list, []byte("damaged")))
		d.wantResources(d.restore(regionrestore.Request{Region: "eu"}, "orders:RESTORED"), "all:FAILED")
		must.Get(0, d.Store.Delete(ctx, list))
		if p := d.restore(regionrestore.Request{Region: "eu"}, "orders:RESTORED"); len(p.Warnings) != 1 {
			t.Errorf("without a list: %q", p.Warnings)
		}
	})
}

func TestRecreatedReplicasGetTheirTriggers(t *testing.T) {
	invoked := new(functions)
	options := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Durable: true, Configure: func(c *process.Config) {
		c.Destinations.Functions = trigger.Config{URLs: []string{"ship=http://127.0.0.1/"}, Transport: invoked}
	}}
	processtest.Run(t, options, func(t *testing.T, deployment *processtest.Deployment) {
		d := &disaster{Deployment: deployment, t: t, Node: deployment.At("eu"), region: "eu"}
		d.CreateTable("global")
		d.AddReplicas("global", "us")
		d.CreateTable("strong")
		d.MakeStrong("strong", "us", "ap")
		var streaming dynamodb.CreateTableInput
		withEverything(&streaming)
		must.Get(d.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{TableName: new("strong"), StreamSpecification: streaming.StreamSpecification}))
		d.AwaitActive("strong")
		d.Put("global", processtest.Item{"pk": processtest.S("old")})
		d.Put("strong", processtest.Item{"pk": processtest.S("old")})
		d.addTrigger("global")
		d.addTrigger("strong")
		d.backUp("global")
		time.Sleep(time.Second)
		d.lose("eu")
		d.AwaitActive("global")
		d.AwaitActive("strong")
		p := d.restore(regionrestore.Request{}, "global:SKIPPED strong:SKIPPED")
		d.wantResources(p, "trigger:DISABLED trigger:DISABLED")
		if !strings.Contains(p.Resources[0].Note, "as an INSERT") || !strings.Contains(p.Resources[1].Note, "before the loss") {
			t.Errorf("the notes do not warn of old records: %+v", p.Resources)
		}
		for _, m := range d.triggers() {
			before := invoked.Load()
			must.Get(d.Triggers().Update(t.Context(), m.UUID, trigger.Change{Enabled: new(true)}))
			d.Await("the old item of "+m.EventSourceARN, func() bool { return invoked.Load() > before })
		}
	})
}

func TestDeletedTableAndLostManifest(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		d.fill("dropped", 2)
		d.fill("vanished", 1)
		d.enablePITR("dropped", "vanished")
		before, name, vanished := time.Now(), d.Record("dropped").PITR.ID, d.Record("vanished").ID
		time.Sleep(time.Second)
		d.Put("dropped", processtest.Item{"pk": processtest.S("later")})
		d.drop("dropped")
		time.Sleep(5 * time.Second)
		d.lose("eu")
		for _, key := range d.objects(vanished) {
			must.Get(0, d.Store.Delete(t.Context(), key))
		}
		d.restore(regionrestore.Request{Time: before}, "dropped:RESTORED vanished:FAILED")
		d.restore(regionrestore.Request{Archive: name, TargetTable: "last"}, "last:RESTORED")
		d.restore(regionrestore.Request{Archive: name, TargetTable: "not valid"}, "not valid:FAILED")
		if len(d.Scan("dropped")) != 2 || len(d.Scan("last")) != 3 {
			t.Errorf("got %v and %v", d.Scan("dropped"), d.Scan("last"))
		}
	})
}

func TestDrillRegionDoesNotReplaceTheOriginal(t *testing.T) {
	configure := func(c *process.Config) { c.Node.Region, c.Remotes = "eu", nil }
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "drill": 1}, Configure: configure}, func(t *testing.T, deployment *processtest.Deployment) {
		d := &disaster{Deployment: deployment, t: t, Node: deployment.At("eu"), region: "eu"}
		d.fill("orders", 1)
		d.backUp("orders")
		d.Put("orders", processtest.Item{"pk": processtest.S("second backup")})
		d.backUp("orders")
		drill := &disaster{Deployment: deployment, t: t, Node: deployment.At("drill"), region: "eu"}
		drill.restore(regionrestore.Request{Region: "eu"}, "orders:RESTORED")
		drill.backUp("orders")
		d.Stop("drill")

		d.wantRefusal("may be a drill", "this region)")
		if _, err := d.service().Plan(t.Context(), regionrestore.Request{Region: "eu"}); err == nil {
			t.Error("the name alone selected the drill")
		}
		own := must.Get(d.Backups().Archive().List(t.Context(), d.Backups().RegionDir()))
		d.restore(regionrestore.Request{RegionID: own[0].RegionID}, "orders:FAILED")
		d.restore(regionrestore.Request{Archive: own[0].String(), TargetTable: "first"}, "first:RESTORED")
		d.restore(regionrestore.Request{Archive: own[1].Name, TargetTable: "first"}, "first:FAILED")
		if got := d.Scan("first"); len(got) != 1 {
			t.Errorf("got %v", got)
		}
	})
}
