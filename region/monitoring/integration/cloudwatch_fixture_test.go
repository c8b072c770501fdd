package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	sdk "github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"
	"github.com/aws/smithy-go"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/auth"
	"github.com/roundtabledb/roundtable/region/auth/audit"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/monitoring/cloudwatch"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// now is the time of the API under test. Signatures use the real time.
var now = time.Date(2026, 3, 20, 12, 0, 30, 0, time.UTC)

// ago returns the start of the minute that began n minutes before the current one.
func ago(n int) *time.Time {
	return new(now.Truncate(time.Minute).Add(-time.Duration(n) * time.Minute))
}

type sample struct {
	time  time.Time
	value float64
}

// fakeHistory computes points from samples.
type fakeHistory struct {
	history.Reader // for the methods that the API does not call
	mu             sync.Mutex
	series         []history.Series
	samples        map[string][]sample
	err            error
	// largestRead is the most periods that one call has asked for.
	largestRead int
}

func tableSeries(name, table string) history.Series {
	return history.Series{Namespace: history.DynamoDB, Name: name, Dimensions: []history.Dimension{{Name: history.TableName, Value: table}}}
}

func (h *fakeHistory) add(s history.Series, minutesAgo int, values ...float64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := fmt.Sprint(s)
	if h.samples[key] == nil {
		h.series = append(h.series, s)
	}
	for _, v := range values {
		h.samples[key] = append(h.samples[key], sample{*ago(minutesAgo), v})
	}
}

func (h *fakeHistory) fail(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.err = err
}

func (h *fakeHistory) List(_ context.Context, table string, since time.Time) ([]history.Series, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.series), func(s history.Series) bool {
		return table != "" && !slices.Contains(s.Dimensions, history.Dimension{Name: history.TableName, Value: table}) ||
			!slices.ContainsFunc(h.samples[fmt.Sprint(s)], func(x sample) bool { return !x.time.Before(since) })
	}), h.err
}

// sorted is an exact distribution.
type sorted []float64

func (s sorted) Percentile(p float64) float64 { return s[int(p/100*float64(len(s)-1))] }

func (h *fakeHistory) Query(_ context.Context, queries []history.Query) ([]history.Result, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	results, read := make([]history.Result, len(queries)), 0
	for i, q := range queries {
		if q.Start.Unix()%60 != 0 || q.Period <= 0 || q.Period%time.Minute != 0 || !q.Start.Before(q.End) {
			return nil, fmt.Errorf("invalid query %+v", q)
		}
		read += int(q.End.Sub(q.Start) / q.Period)
		periods := map[time.Time][]float64{}
		for _, s := range h.samples[fmt.Sprint(q.Series)] {
			if start := q.Start.Add(s.time.Sub(q.Start).Truncate(q.Period)); !s.time.Before(q.Start) && start.Before(q.End) {
				periods[start] = append(periods[start], s.value)
			}
		}
		metric, _ := history.Lookup(q.Series.Namespace, q.Series.Name)
		results[i].Unit = metric.Unit
		for start, values := range periods {
			slices.Sort(values)
			p := history.Point{Time: start, Count: float64(len(values)), Min: values[0], Max: values[len(values)-1]}
			for _, v := range values {
				p.Sum += v
			}
			if metric.Percentiles && q.Percentiles {
				p.Distribution = sorted(values)
			}
			results[i].Points = append(results[i].Points, p)
		}
		slices.SortFunc(results[i].Points, func(a, b history.Point) int { return a.Time.Compare(b.Time) })
	}
	h.largestRead = max(h.largestRead, read)
	return results, h.err
}

// policies has the statements of each user, whose name is also the ID of their key.
var policies = map[string]string{
	"admin":    `{"Effect": "Allow", "Action": "*", "Resource": "*"}`,
	"dynamodb": `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}`,
	"lister":   `{"Effect": "Allow", "Action": "cloudwatch:ListMetrics", "Resource": "*"}`,
	"getter":   `{"Effect": "Allow", "Action": "cloudwatch:GetMetric*", "Resource": "*"}`,
	"tables":   `{"Effect": "Allow", "Action": "*", "Resource": "arn:aws:dynamodb:*:*:table/*"}`,
	"denied":   `{"Effect": "Allow", "Action": "*", "Resource": "*"}, {"Effect": "Deny", "Action": "cloudwatch:*", "Resource": "*"}`,
}

// cloudWatchFixture is a server with the API on a fake history, with users and an audit log.
type cloudWatchFixture struct {
	*fakeHistory
	t            *testing.T
	url, logFile string
	http         *http.Client
	client       *sdk.Client
}

func newCloudWatchFixture(t *testing.T) *cloudWatchFixture {
	var users []string
	for name, statements := range policies {
		users = append(users, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`, name, statements))
	}
	file := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(file, []byte(`{"Users": {`+strings.Join(users, ",")+`}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	listener := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	f := &cloudWatchFixture{
		fakeHistory: &fakeHistory{samples: map[string][]sample{}}, t: t, url: "http://" + listener.Addr().String(),
		logFile: filepath.Join(t.TempDir(), "audit"), http: &http.Client{Transport: &http.Transport{}},
	}
	logger := slog.New(slog.DiscardHandler)
	verifier := must.Get(auth.New(auth.Options{File: file, Region: apitest.Region}))
	log := must.Get(audit.Open(f.logFile, logger))
	store := apitest.New(t)
	api := cloudwatch.New(cloudwatch.Options{History: f.fakeHistory, Region: apitest.Region, Now: func() time.Time { return now }})
	s := must.Get(processtest.PrepareServer(process.ServerOptions{
		Options: admin.Options{Region: apitest.Region, Tables: store, Audit: log, Logger: logger, Sessions: verifier},
		API:     listener, Store: store,
		Authenticate: verifier.Verify, Plausible: verifier.Plausible,
		Features: api.Operations(),
	}))
	s.Open()
	t.Cleanup(func() {
		f.http.CloseIdleConnections()
		if err := errors.Join(s.Close(context.Background()), log.Close()); err != nil {
			t.Error(err)
		}
	})
	f.client = f.clientAs("admin", "secret")
	return f
}

// clientAs returns a client of the Go SDK, which speaks CBOR.
func (f *cloudWatchFixture) clientAs(user, secret string) *sdk.Client {
	return sdk.New(sdk.Options{
		Region: apitest.Region, BaseEndpoint: &f.url, HTTPClient: f.http, Retryer: aws.NopRetryer{},
		Credentials: credentials.NewStaticCredentialsProvider(user, secret, ""),
	})
}

// callJSON calls an operation in JSON, and returns the status and the body.
func (f *cloudWatchFixture) callJSON(user, operation, body string) (int, string) {
	f.t.Helper()
	endpoint := dynamo.Endpoint{URL: f.url, Region: apitest.Region, Client: f.http, Credentials: aws.Credentials{AccessKeyID: user, SecretAccessKey: "secret"}}
	status, response, err := endpoint.Call(f.t.Context(), awsjson.CloudWatchPrefix+operation, body)
	if err != nil {
		f.t.Fatal(err)
	}
	return status, string(response)
}

func (f *cloudWatchFixture) events() (events []audit.Event) {
	for line := range strings.Lines(string(must.Get(os.ReadFile(f.logFile)))) {
		var e audit.Event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			f.t.Fatal(err)
		}
		events = append(events, e)
	}
	return events
}

func expectError(t *testing.T, err error, code, text string) {
	t.Helper()
	if x, ok := errors.AsType[smithy.APIError](err); !ok || x.ErrorCode() != code || !strings.Contains(x.ErrorMessage(), text) {
		t.Errorf("got %v, want %s with %q", err, code, text)
	}
}

func tableDimension(table string) []types.Dimension {
	return []types.Dimension{{Name: new(history.TableName), Value: &table}}
}

func metricQuery(id, name, table, stat string, period int32) types.MetricDataQuery {
	return types.MetricDataQuery{Id: &id, MetricStat: &types.MetricStat{
		Metric: &types.Metric{Namespace: new(history.DynamoDB), MetricName: &name, Dimensions: tableDimension(table)},
		Stat:   &stat, Period: &period,
	}}
}
