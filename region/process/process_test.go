package process_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication/antientropy"
)

// region is a region of one node in memory.
type region struct {
	name   string
	node   *node.Node
	client *dynamodb.Client
	url    string

	process *process.Process
}

// onLoopback prepares regions of one node each, on real time.
func onLoopback(t *testing.T, configure func(*process.Config), regions ...string) *processtest.Deployment {
	return processtest.New(t, processtest.Options{Names: oneNodeEach(regions), Loopback: true, CheckClose: true, Configure: func(c *process.Config) {
		c.Node.MemoryBudget, c.Node.Group.HeartbeatTimeout, c.ObjectStore.Buckets = 32<<20, 250*time.Millisecond, nil
		configure(c)
	}})
}

func oneNodeEach(regions []string) map[string][]string {
	names := map[string][]string{}
	for _, name := range regions {
		names[name] = []string{"node-of-" + name}
	}
	return names
}

func startRegion(d *processtest.Deployment, name string) *region {
	d.Start(name)
	return regionAt(d.At(name))
}

func regionAt(n *processtest.Node) *region {
	return &region{name: n.Region, process: n.Process, node: n.Node(), url: n.URL, client: n.Client}
}

// start starts regions that know each other.
func start(t *testing.T, names ...string) []*region {
	t.Helper()
	dir := t.TempDir()
	d := onLoopback(t, func(c *process.Config) {
		c.Destinations, c.Node.Peers = downDestinations(), certified(t, dir, c.Node.Region)
	}, names...)
	var regions []*region
	for _, name := range names {
		regions = append(regions, startRegion(d, name))
	}
	for _, r := range regions {
		for _, other := range regions {
			if other != r {
				shows(t, r, `roundtable_replication_link_up{remote_region="`+other.name+`"} 1`)
			}
		}
	}
	return regions
}

// certified has nodes of a region known by a certificate.
func certified(t *testing.T, dir, region string) *certs.Peers {
	t.Helper()
	authority, err := certs.OpenCA(dir, "roundtable")
	if err != nil {
		t.Fatal(err)
	}
	certificate, key, err := authority.Issue(dir, region, "roundtable", nil, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	keeper, err := certs.Open(certs.Files{Certificate: certificate, Key: key, CA: filepath.Join(dir, "ca.pem")}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	p, err := certs.NewPeers(keeper, region, "roundtable", false)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func createTable(t *testing.T, client *dynamodb.Client, name string) {
	t.Helper()
	_, err := client.CreateTable(t.Context(), &dynamodb.CreateTableInput{
		TableName: &name, BillingMode: types.BillingModePayPerRequest,
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: "S"}},
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash}},
	})
	if err != nil {
		t.Fatal(err)
	}
}

// until waits until a region's catalog is in a state.
func (r *region) until(t *testing.T, what string, ok func(*catalog.State) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	if _, err := r.node.Catalog().Await(ctx, ok); err != nil {
		t.Fatalf("region %s waits for %s: %v", r.name, what, err)
	}
}

// table creates a table in the first region and spreads it over the others.
func table(t *testing.T, regions []*region, name string) {
	t.Helper()
	createTable(t, regions[0].client, name)
	active := func(s *catalog.State) bool { return s.Tables[name] != nil && s.Tables[name].Status == catalog.Active }
	regions[0].until(t, "the table", active)
	for _, r := range regions[1:] {
		_, err := regions[0].client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
			TableName:      &name,
			ReplicaUpdates: []types.ReplicationGroupUpdate{{Create: &types.CreateReplicationGroupMemberAction{RegionName: &r.name}}},
		})
		if err != nil {
			t.Fatal(err)
		}
		r.until(t, "its replica", active)
		regions[0].until(t, "the replica", active)
	}
}

// TestDeleteTableOfAReplica: the region that deletes its replica tells the
// others; they keep the table, without a dead member.
func TestDeleteTableOfAReplica(t *testing.T) {
	regions := start(t, "eu", "us")
	table(t, regions, "orders")
	eu, us := regions[0], regions[1]
	_, err := us.client.PutItem(t.Context(), &dynamodb.PutItemInput{
		TableName: aws.String("orders"), Item: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: "kept"}},
	})
	if err != nil {
		t.Fatal(err)
	}

	protect := func(on bool) {
		t.Helper()
		if _, err := eu.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{TableName: aws.String("orders"), DeletionProtectionEnabled: &on}); err != nil {
			t.Fatal(err)
		}
	}
	protect(true)
	if _, err := eu.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String("orders")}); err == nil || !strings.Contains(err.Error(), "it has deletion protection enabled") {
		t.Fatalf("deletion of a protected replica: %v", err)
	}
	protect(false)
	out, err := eu.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String("orders")})
	if err != nil {
		t.Fatal(err)
	}
	if status := out.TableDescription.TableStatus; status != types.TableStatusDeleting {
		t.Errorf("the replica is %s, want DELETING", status)
	}
	if d, err := eu.client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("orders")}); err == nil && d.Table.TableStatus != types.TableStatusDeleting {
		t.Errorf("described as %s, want DELETING or gone", d.Table.TableStatus)
	}
	eu.until(t, "the end of its replica", func(s *catalog.State) bool { return s.Tables["orders"] == nil })
	us.until(t, "the farewell", func(s *catalog.State) bool {
		m := s.Tables["orders"].Global.Members["eu"]
		return !m.Present && m.Status == "" && s.Tables["orders"].Status == catalog.Active
	})

	described, err := us.client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("orders")})
	if err != nil {
		t.Fatal(err)
	}
	if len(described.Table.Replicas) != 0 || described.Table.GlobalTableVersion != nil {
		t.Errorf("the other region still shows %v, version %v", described.Table.Replicas, described.Table.GlobalTableVersion)
	}
	got, err := us.client.GetItem(t.Context(), &dynamodb.GetItemInput{
		TableName: aws.String("orders"), ConsistentRead: aws.Bool(true), Key: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: "kept"}},
	})
	if err != nil || got.Item == nil {
		t.Errorf("the other region lost an item: %v, %v", got, err)
	}
	// The last replica goes like any other table.
	if _, err := us.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String("orders")}); err != nil {
		t.Fatal(err)
	}
	us.until(t, "the end of the table", func(s *catalog.State) bool { return s.Tables["orders"] == nil })
	_, err = us.client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("orders")})
	if _, gone := errors.AsType[*types.ResourceNotFoundException](err); !gone {
		t.Errorf("described after its deletion: %v", err)
	}
}

// TestReplicationMetrics: operators see what is shipped, to whom and how fast.
func TestReplicationMetrics(t *testing.T) {
	regions := start(t, "eu", "us")
	table(t, regions, "orders")
	eu, us := regions[0], regions[1]
	for i := range 3 {
		_, err := eu.client.PutItem(t.Context(), &dynamodb.PutItemInput{
			TableName: aws.String("orders"), Item: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: fmt.Sprint(i)}},
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	shows(t, eu,
		`roundtable_node_ready 1`,
		`roundtable_replication_link_up{remote_region="us"} 1`,
		`roundtable_replication_pending_changes{remote_region="us",table="orders"} 0`,
		`roundtable_replication_lag_seconds{remote_region="us",table="orders"} 0`,
		`roundtable_replication_shipped_total{remote_region="us",table="orders"} 3`,
		`roundtable_replication_latency_seconds_count{remote_region="us",table="orders"} 3`,
		`roundtable_replication_latency_seconds_bucket{remote_region="us",table="orders",le="+Inf"} 3`,
	)
	shows(t, us,
		`roundtable_replication_received_total{outcome="accepted",remote_region="eu",table="orders"} 3`,
		`roundtable_replication_received_total{outcome="failed",remote_region="eu",table="orders"} 0`,
		`roundtable_replication_repairs_total{remote_region="eu",table="orders"} 0`,
	)
	var verified antientropy.Verified
	for !verified.Done {
		r, err := http.Post(us.url+"/replication/orders/verify?run="+verified.Run, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		err = json.NewDecoder(r.Body).Decode(&verified)
		r.Body.Close()
		if err != nil || r.StatusCode != http.StatusOK {
			t.Fatalf("status %d: %v", r.StatusCode, err)
		}
	}
	if len(verified.Results) != 1 || verified.Results[0].Region != "eu" || verified.Results[0].Local+verified.Results[0].Remote > 0 || verified.Results[0].Failure != "" {
		t.Errorf("compared: %+v", verified.Results)
	}
	if page := get(t, us.url+"/metrics"); !strings.Contains(page, `roundtable_replication_compared_timestamp_seconds{remote_region="eu",table="orders"} `) {
		t.Error("there is no time of the last comparison")
	}
}

// TestMetricsEndWithTheirTables: where global tables were deleted there is still a
// page of metrics, and nothing on it is of them but their retained streams.
func TestMetricsEndWithTheirTables(t *testing.T) {
	regions := start(t, "eu", "us")
	names := []string{"orders", "parts", "kept"}
	for _, name := range names {
		table(t, regions, name)
		for _, r := range regions {
			_, err := r.client.PutItem(t.Context(), &dynamodb.PutItemInput{
				TableName: &name, Item: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: r.name}},
			})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, r := range regions {
		other := regions[1-i].name
		for _, name := range names {
			shows(t, r,
				`roundtable_replication_shipped_total{remote_region="`+other+`",table="`+name+`"} 1`,
				`roundtable_replication_received_total{outcome="accepted",remote_region="`+other+`",table="`+name+`"} 1`)
		}
	}
	for _, r := range regions {
		for _, name := range names[:2] {
			if _, err := r.client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: &name}); err != nil {
				t.Fatal(err)
			}
		}
		r.until(t, "the end of two tables", func(s *catalog.State) bool { return s.Tables["orders"] == nil && s.Tables["parts"] == nil })
	}
	for i, r := range regions {
		// A replica's stream outlives its table.
		shows(t, r, retainedRecords(2))
		page := regexp.MustCompile(`(?m)^roundtable_stream_retained_\w+\{table="(orders|parts)"\}.*$`).ReplaceAllString(get(t, r.url+"/metrics"), "")
		if !strings.Contains(page, `roundtable_replication_pending_changes{remote_region="`+regions[1-i].name+`",table="kept"}`) {
			t.Errorf("region %s shows nothing of the table that is left", r.name)
		}
		for _, gone := range []string{`table="orders"`, `table="parts"`, `table=""`} {
			if strings.Contains(page, gone) {
				t.Errorf("region %s still measures %s", r.name, gone)
			}
		}
		if !strings.Contains(page, `promhttp_metric_handler_errors_total{cause="gathering"} 0`) {
			t.Errorf("region %s has series that are wrong:\n%s", r.name, page)
		}
	}
}

// TestMetricsThatOperatorsUse: what the alerts and the dashboard ask for is there.
func TestMetricsThatOperatorsUse(t *testing.T) {
	regions := start(t, "eu", "us")
	table(t, regions, "orders")
	readStream(t, regions[0])
	enablePITR(t, regions[0].process, "orders")
	shows(t, regions[0], `roundtable_pitr_failing{table="orders"} 0`)
	useCapacity(t, regions[0])
	useDestinations(t, regions[0], "orders", "followed")
	useVectorIndex(t, regions[0])
	page := get(t, regions[0].url+"/metrics")
	for _, file := range []string{"prometheus/alerts.yaml", "grafana/roundtable.json"} {
		text, err := os.ReadFile("../../deploy/" + file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`\b(roundtable|process|go|promhttp)_[a-z_]+\b`).FindAllString(string(text), -1)
		if len(names) == 0 {
			t.Errorf("%s asks for nothing", file)
		}
		for _, name := range names {
			if !regexp.MustCompile(`(?m)^` + name + `[{ ]`).MatchString(page) {
				t.Errorf("%s asks for %s, which is not measured", file, name)
			}
		}
	}
}

// readStream makes a table with a stream, and reads from that.
func readStream(t *testing.T, r *region) {
	t.Helper()
	name := aws.String("followed")
	createTable(t, r.client, *name)
	r.until(t, "the table", func(s *catalog.State) bool { return s.Tables[*name] != nil && s.Tables[*name].Status == catalog.Active })
	out, err := r.client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName: name, StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeKeysOnly},
	})
	if err != nil {
		t.Fatal(err)
	}
	c := dynamodbstreams.New(dynamodbstreams.Options{
		Region: r.name, BaseEndpoint: &r.url, Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
	})
	arn := out.TableDescription.LatestStreamArn
	described, err := c.DescribeStream(t.Context(), &dynamodbstreams.DescribeStreamInput{StreamArn: arn})
	if err != nil {
		t.Fatal(err)
	}
	it, err := c.GetShardIterator(t.Context(), &dynamodbstreams.GetShardIteratorInput{
		StreamArn: arn, ShardId: described.StreamDescription.Shards[0].ShardId, ShardIteratorType: "TRIM_HORIZON",
	})
	if err == nil {
		_, err = c.GetRecords(t.Context(), &dynamodbstreams.GetRecordsInput{ShardIterator: it.ShardIterator})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// shows waits until a region's metrics have lines.
func shows(t *testing.T, r *region, lines ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	for {
		began := time.Now()
		metrics := get(t, r.url+"/metrics")
		missing := ""
		for _, line := range lines {
			if !strings.Contains(metrics, line+"\n") {
				missing = line
			}
		}
		if missing == "" {
			return
		}
		select {
		case <-ctx.Done():
			t.Fatalf("region %s does not show %s:\n%s", r.name, missing, metrics)
		// Under the race detector, continuous scrapes would starve the heartbeats of the nodes in this process.
		case <-time.After(max(20*time.Millisecond, 5*time.Since(began))):
		}
	}
}

func get(t *testing.T, url string) string {
	t.Helper()
	r, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v\n%s", url, r.Status, err, body)
	}
	return string(body)
}
