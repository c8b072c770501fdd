// Package collector tests the export of traces against a real OpenTelemetry Collector. Building one takes minutes, so
// the test runs only if OTELCOL names the program, as "make collector-test" does.
package collector

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	collect "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// config makes the Collector accept both protocols of OTLP, and pass the spans on to the test.
const config = `
receivers:
  otlp:
    protocols:
      grpc: {endpoint: %q}
      http: {endpoint: %q}
exporters:
  otlp_http: {endpoint: %q, compression: none}
service:
  telemetry:
    metrics: {level: none}
  pipelines:
    traces: {receivers: [otlp], exporters: [otlp_http]}
`

const secret = "s3cr3t"

// backend stores what the Collector exports.
type backend struct {
	t     *testing.T
	mu    sync.Mutex
	spans map[string]*otlp.Span // by ID
}

func (b *backend) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var request collect.ExportTraceServiceRequest
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the Collector is being stopped
	}
	if err := proto.Unmarshal(body, &request); err != nil || strings.Contains(string(body), secret) {
		b.t.Errorf("the export is malformed or reveals data: %v: %v", err, &request)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, resource := range request.ResourceSpans {
		for _, scope := range resource.ScopeSpans {
			for _, s := range scope.Spans {
				b.spans[string(s.SpanId)] = s
			}
		}
	}
}

// paths returns the paths from the root, such as "DynamoDB.PutItem/commit", of the spans that name a table.
func (b *backend) paths(table string) (all []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range b.spans {
		path := s.Name
		for p := b.spans[string(s.ParentSpanId)]; p != nil; p = b.spans[string(p.ParentSpanId)] {
			path = p.Name + "/" + path
		}
		for _, a := range s.Attributes {
			if a.Key == "db.collection.name" && a.Value.GetStringValue() == table {
				all = append(all, path)
			}
		}
	}
	return all
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := local.Until(ctx, what, func(context.Context) (bool, error) { return ok(), nil }); err != nil {
		t.Fatal(err)
	}
}

// startCollector returns the Collector's endpoint for each protocol.
func startCollector(t *testing.T, program string, b *backend) map[string]string {
	server := httptest.NewServer(b)
	t.Cleanup(server.Close)
	ports := harness.ClaimPorts(t)
	addresses := map[string]string{"grpc": ports.Address(t), "http/protobuf": ports.Address(t)}
	file := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, config, addresses["grpc"], addresses["http/protobuf"], server.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	collector, err := local.Start("otelcol", "", program, "--config", file)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := collector.Kill(); err != nil || t.Failed() {
			t.Errorf("the Collector: %v\n%s", err, collector.Output())
		}
	})
	for _, address := range addresses {
		await(t, "the Collector", func() bool {
			if err := collector.Failure(); err != nil {
				t.Fatal(err)
			}
			conn, err := net.Dial("tcp", address)
			return err == nil && conn.Close() == nil
		})
	}
	return addresses
}

func TestExport(t *testing.T) {
	program := os.Getenv("OTELCOL")
	if program == "" {
		t.Skip("run make collector-test")
	}
	b := &backend{t: t, spans: map[string]*otlp.Span{}}
	for protocol, address := range startCollector(t, program, b) {
		table := "orders-" + protocol[:4]
		t.Run(table, func(t *testing.T) {
			for name, value := range map[string]string{
				"OTEL_EXPORTER_OTLP_ENDPOINT": "http://" + address, "OTEL_EXPORTER_OTLP_PROTOCOL": protocol,
				"OTEL_METRICS_EXPORTER": "none", "OTEL_BSP_SCHEDULE_DELAY": "100", "AWS_EC2_METADATA_DISABLED": "true",
			} {
				t.Setenv(name, value)
			}
			sendRequests(t, harness.Start(t, local.Options{Args: []string{"--partitions=1", "--memory-mb=256"}}), table)
			for _, path := range []string{
				"DynamoDB.PutItem", "DynamoDB.PutItem/commit/wal_sync", "DynamoDB.PutItem/ask/commit/queue", "DynamoDB.PutItem/ask/commit/wal_sync",
				"DynamoDB.PutItem/ask/commit/quorum", "DynamoDB.PutItem/ask/commit/apply", "DynamoDB.GetItem/read_index", "DynamoDB.GetItem/store_read",
			} {
				await(t, "the span "+path, func() bool { return slices.Contains(b.paths(table), path) })
			}
		})
	}
}

// sendRequests creates a table, and writes and reads an item at each node.
func sendRequests(t *testing.T, d *local.Deployment, table string) {
	key := map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: secret}}
	for i, n := range d.Nodes() {
		client := dynamodb.New(dynamodb.Options{
			Region: n.Region, BaseEndpoint: aws.String(n.Endpoint()), Credentials: credentials.NewStaticCredentialsProvider("dummy", "dummy", ""),
		})
		if i == 0 {
			if _, err := client.CreateTable(t.Context(), &dynamodb.CreateTableInput{
				TableName: &table, BillingMode: types.BillingModePayPerRequest,
				AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("pk"), AttributeType: types.ScalarAttributeTypeS}},
				KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("pk"), KeyType: types.KeyTypeHash}},
			}); err != nil {
				t.Fatal(err)
			}
		}
		await(t, "a put", func() bool {
			_, err := client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: &table, Item: key})
			return err == nil
		})
		if _, err := client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: &table, Key: key, ConsistentRead: aws.Bool(true)}); err != nil {
			t.Fatal(err)
		}
	}
}
