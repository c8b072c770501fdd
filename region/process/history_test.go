package process_test

import (
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/engine"
)

func withHistory(c *process.Config) { c.MetricHistory = true }

// awaitSum waits until a series of "orders" adds up to want. dimension is empty, or a name and a value.
func awaitSum(t *testing.T, d *processtest.Deployment, node string, want float64, name string, dimension ...string) {
	t.Helper()
	n := d.At(node)
	s := history.Series{Namespace: history.DynamoDB, Name: name, Dimensions: []history.Dimension{{Name: history.TableName, Value: "orders"}}}
	if len(dimension) > 0 {
		s.Dimensions = append(s.Dimensions, history.Dimension{Name: dimension[0], Value: dimension[1]})
	}
	start := time.Now().Truncate(time.Hour).Add(-time.Hour)
	d.Await("the sum of "+name+" at "+node, func() bool {
		results, err := n.History().Query(t.Context(), []history.Query{{Series: s, Start: start, End: start.Add(time.Minute), Period: 4 * time.Hour}})
		return err == nil && len(results[0].Points) == 1 && results[0].Points[0].Sum == want
	})
}

func scrapeOf(t *testing.T, d *processtest.Deployment, node string) string {
	t.Helper()
	response, err := d.HTTP.Get(d.At(node).OperationsURL + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestMetricHistoryMergesNodesAndStoresEachMinute(t *testing.T) {
	o := processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 1, Configure: withHistory}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu-1").CreateTable("orders")
		for _, name := range d.NodesOf("eu") {
			d.At(name).AwaitActive("orders")
			d.At(name).Put("orders", processtest.Item{"pk": processtest.S(name)})
		}
		written := time.Now().Truncate(time.Minute)
		awaitSum(t, d, "eu-1", 3, history.ConsumedWriteCapacityUnits)
		d.Await("a complete minute", func() bool {
			complete, err := d.At("eu-1").History().Complete(t.Context(), written, written.Add(time.Minute))
			return err == nil && complete[0]
		})
		d.Await("the rows of eu-3", func() bool {
			return strings.Contains(scrapeOf(t, d, "eu-3"), "roundtable_metric_history_pending_minutes 0\n")
		})
		d.Stop("eu-3")
		awaitSum(t, d, "eu-2", 3, history.ConsumedWriteCapacityUnits, history.Source, history.SourceCustomer)

		// Unlike a stopped process, a machine that is gone does not refuse connections.
		reader := d.At("eu-2")
		d.Net.Cut("eu-2", "eu-3")
		d.Await("eu-3 to count as unreachable", func() bool { return reader.Node().Transport().Away("eu-3") })
		for range 5 {
			time.Sleep(time.Second)
			began := time.Now() // virtual time
			if _, err := reader.History().Query(t.Context(), nil); err != nil || time.Since(began) > time.Second {
				t.Errorf("a query took %v, with error %v", time.Since(began), err)
			}
		}
	})
}

func TestMetricHistoryCountsReplicatedWrites(t *testing.T) {
	o := processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Partitions: 1, Configure: withHistory}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu-1")
		eu.CreateTable("orders")
		eu.AddReplicas("orders", "us")
		eu.Put("orders", processtest.Item{"pk": processtest.S("a")})
		awaitSum(t, d, "us-1", 1, history.ConsumedWriteCapacityUnits, history.Source, history.SourceGlobalTable)
	})
}

func TestMetricHistoryCountsExpiredItems(t *testing.T) {
	processtest.Run(t, processtest.Options{Configure: withHistory}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu-1")
		n.CreateTable("orders")
		expires := &types.AttributeValueMemberN{Value: strconv.FormatInt(time.Now().Unix(), 10)}
		n.Put("orders", processtest.Item{"pk": processtest.S("a"), "ttl": expires}, processtest.Item{"pk": processtest.S("b")})
		_, err := n.Client.UpdateTimeToLive(t.Context(), &dynamodb.UpdateTimeToLiveInput{
			TableName:               aws.String("orders"),
			TimeToLiveSpecification: &types.TimeToLiveSpecification{Enabled: aws.Bool(true), AttributeName: aws.String("ttl")},
		})
		if err != nil {
			t.Fatal(err)
		}
		awaitSum(t, d, "eu-1", 1, history.TimeToLiveDeletedItemCount)
	})
}

func TestTableMetricsNeedNoHistoryAndEndWithTheTable(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu-1")
		n.CreateTable("orders", func(in *dynamodb.CreateTableInput) {
			in.GlobalSecondaryIndexes = []types.GlobalSecondaryIndex{{
				IndexName: aws.String("copy"), KeySchema: in.KeySchema, Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
			}}
		})
		n.Put("orders", processtest.Item{"pk": processtest.S("private-key")})
		indexSize := regexp.MustCompile(`roundtable_table_index_size_bytes{index="copy",table="orders"} [1-9]`)
		d.Await("the index's size", func() bool { return indexSize.MatchString(scrapeOf(t, d, "eu-1")) })
		n.Scan("orders")
		page := scrapeOf(t, d, "eu-1")
		for _, line := range []string{
			`roundtable_table_consumed_units_total{index="",kind="write",table="orders"} 1`,
			`roundtable_table_consumed_units_total{index="copy",kind="write",table="orders"} 1`,
			`roundtable_table_scanned_items_total{index="",operation="Scan",table="orders"} 1`,
			`roundtable_table_request_duration_seconds_bucket{operation="Scan",table="orders",le="1.024"} 1`,
		} {
			if !strings.Contains(page, line+"\n") {
				t.Errorf("/metrics lacks %s", line)
			}
		}
		if strings.Contains(page, "private-key") {
			t.Error("/metrics shows a key")
		}
		if _, err := n.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String("orders")}); err != nil {
			t.Fatal(err)
		}
		d.Await("the table's series to disappear", func() bool { return !strings.Contains(scrapeOf(t, d, "eu-1"), `table="orders"`) })
	})
}

func TestMetricHistorySurvivesShutdownAndCompaction(t *testing.T) {
	processtest.Run(t, processtest.Options{Durable: true, Configure: withHistory}, func(t *testing.T, d *processtest.Deployment) {
		d.At("eu-1").CreateTable("orders")
		d.At("eu-1").Put("orders", processtest.Item{"pk": processtest.S("a")})
		if err := d.At("eu-1").Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		d.Stop("eu-1")
		// Compaction runs every five minutes. Virtual time is free while the node is down.
		time.Sleep(time.Until(time.Now().Truncate(time.Hour).Add(99*time.Minute + 30*time.Second)))
		d.Start("eu-1")
		awaitSum(t, d, "eu-1", 1, history.ConsumedWriteCapacityUnits)
		d.Await("the compaction", func() bool {
			_, err := d.At("eu-1").Env().System.Get(t.Context(), "metrics/watermark", "hour")
			return err == nil
		})
		d.At("eu-1").Put("orders", processtest.Item{"pk": processtest.S("b")})
		awaitSum(t, d, "eu-1", 2, history.ConsumedWriteCapacityUnits)
	})
}

func TestMetricHistoryDoesNotFillAnotherNodesDisk(t *testing.T) {
	var free atomic.Uint64
	free.Store(50 << 30)
	o := processtest.Options{Regions: map[string]int{"eu": 3}, Partitions: 1, Durable: true, Configure: func(c *process.Config) {
		withHistory(c)
		if c.Node.ID == "eu-3" {
			c.Node.FreeSpace = func(string) (engine.Space, error) { return engine.Space{Free: free.Load(), Total: 100 << 30}, nil }
		}
	}}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		n := d.At("eu-1")
		n.CreateTable("orders")
		if err := n.Env().System.Put(t.Context(), "test", systable.Record{Key: "k"}); err != nil {
			t.Fatal(err)
		}
		free.Store(8 << 20)
		d.Await("the notice of eu-3", func() bool { return n.Node().Host().TightNode("eu-3") })
		n.Put("orders", processtest.Item{"pk": processtest.S("a")})
		if err := n.History().(*history.Recorder).Flush(t.Context(), false); err == nil || !strings.Contains(err.Error(), "almost full") {
			t.Errorf("Flush: %v", err)
		}
		awaitSum(t, d, "eu-2", 1, history.ConsumedWriteCapacityUnits)
	})
}
