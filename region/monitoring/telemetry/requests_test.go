package telemetry

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
)

func TestRequests(t *testing.T) {
	telemetry, err := New(Options{Region: "eu-1", Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer telemetry.Close()
	r, err := NewRequests(telemetry.Meters(), slices.Values([]string{"PutItem", "GetItem"}))
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 25 {
				r.Observe(context.Background(), awsjson.Observation{Operation: "PutItem", Status: 200, Start: time.Now(), In: 10, Out: 2})
				r.Observe(context.Background(), awsjson.Observation{Operation: "PutItem", Status: 400, Exception: "X", Start: time.Now(), In: 10, Out: 1})
			}
		})
	}
	wg.Wait()
	r.Observe(context.Background(), awsjson.Observation{Status: 404, Start: time.Now()})

	answer := httptest.NewRecorder()
	telemetry.Handler().ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	text := answer.Body.String()
	for _, want := range []string{
		`roundtable_requests_total{exception="",operation="GetItem",status="200"} 0`,
		`roundtable_requests_total{exception="InternalServerError",operation="GetItem",status="500"} 0`,
		`roundtable_requests_total{exception="",operation="PutItem",status="200"} 100`,
		`roundtable_requests_total{exception="X",operation="PutItem",status="400"} 100`,
		`roundtable_requests_total{exception="",operation="none",status="404"} 1`,
		`roundtable_request_size_bytes_total{operation="PutItem"} 2000`,
		`roundtable_response_size_bytes_total{operation="PutItem"} 300`,
		`roundtable_request_duration_seconds_count{operation="PutItem"} 200`,
	} {
		if !strings.Contains(text, want+"\n") {
			t.Errorf("no line %s", want)
		}
	}
	if t.Failed() {
		t.Log(text)
	}
}

// TestEveryExceptionIsCountedFromZero: what the layers below may answer is known
// before it happens.
func TestEveryExceptionIsCountedFromZero(t *testing.T) {
	for kind := storage.Validation; kind <= storage.Internal; kind++ {
		x := awsjson.ExceptionOf(&storage.Error{Kind: kind})
		if !slices.Contains(exceptions[x.Status], x.Name) {
			t.Errorf("%s with status %d begins with its first occurrence", x.Name, x.Status)
		}
	}
}

// TestManyTables: the series of one table are not folded into those of others.
func TestManyTables(t *testing.T) {
	telemetry, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer telemetry.Close()
	const tables = 5000
	_, err = telemetry.Meters().Meter("test").Int64ObservableGauge("lag", metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
		for i := range tables {
			o.Observe(int64(i), metric.WithAttributes(attribute.Int("table", i)))
		}
		return nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	answer := httptest.NewRecorder()
	telemetry.Handler().ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if n := strings.Count(answer.Body.String(), "\nlag{table="); n != tables {
		t.Errorf("%d of %d tables have a series", n, tables)
	}
}

func BenchmarkObserve(b *testing.B) {
	telemetry, err := New(Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer telemetry.Close()
	r, err := NewRequests(telemetry.Meters(), slices.Values([]string{"PutItem", "GetItem"}))
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		r.Observe(context.Background(), awsjson.Observation{Operation: "PutItem", Status: 200, Start: time.Now(), In: 10, Out: 2})
	}
}
