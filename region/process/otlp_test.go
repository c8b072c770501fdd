package process_test

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	collectmetrics "go.opentelemetry.io/proto/otlp/collector/metrics/v1"
	collecttraces "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// collector takes what is sent by OpenTelemetry's protocol.
type collector struct {
	mu      sync.Mutex
	changed chan struct{}
	spans   []span
	metrics map[string]bool // by resource and name: "shop a roundtable.requests"
}

// span is what a test wants to know of one.
type span struct {
	trace, id, parent string
	name, service     string
	node              string
}

// collect starts a collector and has all nodes that start afterwards send to it.
func collect(t *testing.T) *collector {
	t.Helper()
	c := &collector{changed: make(chan struct{}), metrics: map[string]bool{}}
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	for name, value := range map[string]string{
		"OTEL_EXPORTER_OTLP_ENDPOINT": server.URL, "OTEL_SERVICE_NAME": "shop",
		"OTEL_BSP_SCHEDULE_DELAY": "20", "OTEL_METRIC_EXPORT_INTERVAL": "200",
	} {
		t.Setenv(name, value)
	}
	return c
}

func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = c.take(r.URL.Path, body)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
}

func (c *collector) take(path string, body []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer func() {
		close(c.changed)
		c.changed = make(chan struct{})
	}()
	if path == "/v1/metrics" {
		var m collectmetrics.ExportMetricsServiceRequest
		if err := proto.Unmarshal(body, &m); err != nil {
			return err
		}
		for _, r := range m.ResourceMetrics {
			whose := map[string]string{}
			for _, a := range r.Resource.Attributes {
				whose[a.Key] = a.Value.GetStringValue()
			}
			for _, s := range r.ScopeMetrics {
				for _, m := range s.Metrics {
					c.metrics[whose["service.name"]+" "+whose["service.instance.id"]+" "+m.Name] = true
				}
			}
		}
		return nil
	}
	var m collecttraces.ExportTraceServiceRequest
	if err := proto.Unmarshal(body, &m); err != nil {
		return err
	}
	for _, r := range m.ResourceSpans {
		whose := map[string]string{}
		for _, a := range r.Resource.Attributes {
			whose[a.Key] = a.Value.GetStringValue()
		}
		for _, s := range r.ScopeSpans {
			for _, one := range s.Spans {
				c.spans = append(c.spans, span{
					trace: hex.EncodeToString(one.TraceId), id: hex.EncodeToString(one.SpanId), parent: hex.EncodeToString(one.ParentSpanId),
					name: one.Name, service: whose["service.name"], node: whose["service.instance.id"],
				})
			}
		}
	}
	return nil
}

// await waits until the collector has what a test looks for. ok may read it.
func (c *collector) await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for {
		c.mu.Lock()
		done, changed := ok(), c.changed
		c.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			c.mu.Lock()
			defer c.mu.Unlock()
			t.Fatalf("%s did not come; spans: %+v; metrics: %v", what, c.spans, c.metrics)
		}
	}
}

// path is the names of a span and of those that it is part of, the first one first.
// They are of one trace.
func (c *collector) path(s span) string {
	for _, p := range c.spans {
		if p.id == s.parent && p.trace == s.trace {
			return c.path(p) + " > " + s.node + " " + s.name
		}
	}
	return s.parent + " > " + s.node + " " + s.name
}

const (
	callersTrace = "0af7651916cd43dd8448eb211c80319c"
	callersSpan  = "b7ad6b7169203331"
)

// traced has a client say that its requests are part of a trace.
func traced(o *dynamodb.Options) {
	o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue("traceparent", "00-"+callersTrace+"-"+callersSpan+"-01"))
}

// TestExportsMeasurements: the environment has a node send its traces and metrics
// away, whichever form they come in.
func TestExportsMeasurements(t *testing.T) {
	c := collect(t)
	eu := start(t, "eu")[0]
	table(t, []*region{eu}, "orders")
	_, err := eu.client.PutItem(t.Context(), &dynamodb.PutItemInput{
		TableName: aws.String("orders"), Item: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: "a"}},
	}, traced)
	if err != nil {
		t.Fatal(err)
	}
	c.await(t, "the request", func() bool {
		for _, s := range c.spans {
			if s.trace == callersTrace && s.service == "shop" && c.path(s) == callersSpan+" > node-of-eu DynamoDB.PutItem" {
				return true
			}
		}
		return false
	})
	for _, name := range []string{"roundtable.requests", "roundtable.request.duration", "go_goroutines"} {
		c.await(t, name, func() bool { return c.metrics["shop node-of-eu "+name] })
	}
	if page := get(t, eu.url+"/metrics"); !strings.Contains(page, "\nroundtable_requests_total{") || !strings.Contains(page, "\ngo_goroutines ") {
		t.Error("Prometheus gets less than before")
	}
}

// threeNodes starts a region of three nodes, and returns it as each sees it.
func threeNodes(t *testing.T) []*region {
	t.Helper()
	d := processtest.New(t, processtest.Options{Names: map[string][]string{"eu": {"a", "b", "c"}}, Partitions: 1, Loopback: true, CheckClose: true})
	d.StartAll()
	return []*region{regionAt(d.At("a")), regionAt(d.At("b")), regionAt(d.At("c"))}
}

// TestTraceOverNodes: a request is one trace, whichever node of the region commits
// it or reads for it.
func TestTraceOverNodes(t *testing.T) {
	c := collect(t)
	nodes := threeNodes(t)
	createTable(t, nodes[0].client, "orders")
	key := map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: "a"}}
	for _, n := range nodes {
		n.until(t, "the table", func(s *catalog.State) bool {
			return s.Tables["orders"] != nil && s.Tables["orders"].Status == catalog.Active
		})
		if _, err := n.client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: aws.String("orders"), Item: key}, traced); err != nil {
			t.Fatal(err)
		}
	}
	// One node leads the partition. The others have to ask it.
	c.await(t, "the way of all three", func() bool {
		here, there := 0, 0
		for _, s := range c.spans {
			if s.trace != callersTrace || s.name != "commit" {
				continue
			}
			for _, door := range []string{"a", "b", "c"} {
				switch c.path(s) {
				case callersSpan + " > " + door + " DynamoDB.PutItem > " + s.node + " commit":
					here++
				case callersSpan + " > " + door + " DynamoDB.PutItem > " + door + " ask > " + s.node + " commit":
					there++
				}
			}
		}
		return here == 1 && there == 2
	})
}

// TestTraceOverRegions: the trace of a write ends where other regions have it. One that
// is exported before its request has ended may miss that, so there are a few.
func TestTraceOverRegions(t *testing.T) {
	c := collect(t)
	regions := start(t, "eu", "us")
	table(t, regions, "orders")
	for n := range 10 {
		_, err := regions[0].client.PutItem(t.Context(), &dynamodb.PutItemInput{
			TableName: aws.String("orders"), Item: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: fmt.Sprint(n)}},
		}, traced)
		if err != nil {
			t.Fatal(err)
		}
	}
	const eu, us = " > node-of-eu ", " > node-of-us "
	c.await(t, "the way to the other region", func() bool {
		for _, s := range c.spans {
			if s.trace == callersTrace && c.path(s) == callersSpan+eu+"DynamoDB.PutItem"+eu+"commit"+eu+"ship"+us+"merge" {
				return true
			}
		}
		return false
	})
}
