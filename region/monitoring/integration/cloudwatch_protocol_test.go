package integration

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	sdk "github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/monitoring/history"
)

func TestCloudWatchJSON(t *testing.T) {
	f := newCloudWatchFixture(t)
	f.add(tableSeries(reads, "orders"), 1, 2.5)
	const metric = `"Namespace":"AWS/DynamoDB"`
	const series = metric + `,"MetricName":"ConsumedReadCapacityUnits","Dimensions":[{"Name":"TableName","Value":"orders"}]`
	query := `"MetricDataQueries":[{"Id":"a","MetricStat":{"Metric":{` + series + `},"Period":%d,"Stat":"Sum"}}]`
	for _, c := range []struct {
		operation, request string
		status             int
		want               string
	}{
		{"ListMetrics", `{}`, 200, `{"Metrics":[{"Dimensions":[{"Name":"TableName","Value":"orders"}],"MetricName":"ConsumedReadCapacityUnits",` + metric + `}]}`},
		{
			"GetMetricStatistics", `{` + series + `,"StartTime":1774007000.5,"EndTime":1774008000,"Period":60,"Statistics":["Sum"]}`, 200,
			`{"Datapoints":[{"Sum":2.5,"Timestamp":1774007940.000,"Unit":"Count"}],"Label":"ConsumedReadCapacityUnits"}`,
		},
		{"GetMetricData", `{"StartTime":-1e300,"EndTime":1e300,` + fmt.Sprintf(query, 60) + `}`, 200, `"Timestamps":[1774007940.000],"Values":[2.5]`},
		{"GetMetricData", `{"StartTime":0,"EndTime":1e300,` + fmt.Sprintf(query, 2147483640) + `}`, 200, `"Timestamps":[0.000],"Values":[2.5]`},
		{"GetMetricStatistics", `{}`, 400, `{"__type":"com.amazonaws.cloudwatch#MissingRequiredParameterException","message":"The parameter Namespace is required."}`},
		{"GetMetricData", `{"StartTime":1,"EndTime":2,"MetricDataQueries":[{"Id":"a","MetricStat":{}}]}`, 400, "MetricDataQueries.member.1.MetricStat.Metric is required"},
		{"GetMetricData", `{"StartTime":1,"EndTime":2,"MetricDataQueries":[null]}`, 400, "MetricDataQueries.member.1.Id is required"},
		{"GetMetricData", `{"StartTime":"today"}`, 400, "SerializationException"},
	} {
		if status, got := f.callJSON("admin", c.operation, c.request); status != c.status || !strings.Contains(got, c.want) {
			t.Errorf("%s %s: got %d %s, want %d %s", c.operation, c.request, status, got, c.status, c.want)
		}
	}
}

// post sends a request, signed for a service unless that is empty.
func (f *cloudWatchFixture) post(path string, header http.Header, body []byte, service string) (*http.Response, string) {
	r := must.Get(http.NewRequestWithContext(f.t.Context(), http.MethodPost, f.url+path, bytes.NewReader(body)))
	r.Header = header
	if service != "" {
		sum, key := sha256.Sum256(body), aws.Credentials{AccessKeyID: "admin", SecretAccessKey: "secret"}
		if err := v4.NewSigner().SignHTTP(f.t.Context(), key, r, hex.EncodeToString(sum[:]), service, apitest.Region, time.Now()); err != nil {
			f.t.Fatal(err)
		}
	}
	response := must.Get(f.http.Do(r))
	defer response.Body.Close()
	return response, string(must.Get(io.ReadAll(response.Body)))
}

func TestCloudWatchCBOR(t *testing.T) {
	f := newCloudWatchFixture(t)
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	must.Get(w.Write([]byte{0xa0}))
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	const path, empty = "/service/GraniteServiceVersion20100801/operation/ListMetrics", "\xa1\x67Metrics\x80"
	for name, c := range map[string]struct {
		path, encoding, service string
		body                    []byte
		queryError, want        string
	}{
		"gzip":            {path, "gzip", "monitoring", compressed.Bytes(), "", empty},
		"no body":         {path, "", "monitoring", nil, "", empty},
		"a longer path":   {"/v1/service/com.amazonaws.cloudwatch.GraniteServiceVersion20100801/operation/ListMetrics", "", "monitoring", nil, "", empty},
		"JSON":            {path, "", "monitoring", []byte("{}"), "SerializationException;Sender", "not valid CBOR"},
		"another service": {path, "", "dynamodb", []byte{0xa0}, "SignatureDoesNotMatch;Sender", "correct service: 'monitoring'"},
		"unsigned":        {path, "", "", []byte{0xff}, "MissingAuthenticationToken;Sender", "Authentication Token"},
		"too large":       {path, "", "monitoring", make([]byte, 600<<10), "ValidationError;Sender", "exceeds the limit"},
	} {
		header := http.Header{"Smithy-Protocol": {"rpc-v2-cbor"}, "Content-Type": {"application/cbor"}}
		if c.encoding != "" {
			header.Set("Content-Encoding", c.encoding)
		}
		response, body := f.post(c.path, header, c.body, c.service)
		if h := response.Header; h.Get("Smithy-Protocol") != "rpc-v2-cbor" || h.Get("Content-Type") != "application/cbor" ||
			h.Get("X-Amzn-Query-Error") != c.queryError || !strings.Contains(body, c.want) {
			t.Errorf("%s: got %v %q", name, h, body)
		}
	}
}

func TestQueryProtocolIsRefused(t *testing.T) {
	f := newCloudWatchFixture(t)
	for _, c := range []struct{ service, form, want string }{
		{"monitoring", "Action=ListMetrics&Version=2010-08-01", "Query (XML) protocol"},
		{"", "Action=ListMetrics&Version=2010-08-01", "Query (XML) protocol"},
		{"sts", "Action=GetCallerIdentity&Version=2011-06-15", "user/admin"},
	} {
		_, body := f.post("/", http.Header{"Content-Type": {"application/x-www-form-urlencoded; charset=utf-8"}}, []byte(c.form), c.service)
		if !strings.Contains(body, c.want) {
			t.Errorf("%+v: got %s", c, body)
		}
	}
}

func TestCloudWatchOtherOperations(t *testing.T) {
	f := newCloudWatchFixture(t)
	_, err := f.client.DescribeAlarms(t.Context(), &sdk.DescribeAlarmsInput{})
	expectError(t, err, "UnknownOperationException", `does not support the CloudWatch operation "DescribeAlarms"`)
	// The SDK compresses this one.
	data := slices.Repeat([]types.MetricDatum{{MetricName: new("a"), Value: new(1.0)}}, 1000)
	_, err = f.client.PutMetricData(t.Context(), &sdk.PutMetricDataInput{Namespace: new("app"), MetricData: data})
	expectError(t, err, "UnknownOperationException", "PutMetricData")
}

// callAll calls each operation, and returns the errors by name.
func callAll(t *testing.T, c *sdk.Client) map[string]error {
	errs := map[string]error{}
	_, errs["ListMetrics"] = c.ListMetrics(t.Context(), &sdk.ListMetricsInput{})
	_, errs["GetMetricData"] = c.GetMetricData(t.Context(), lastMinutes(5, expression("e", "TIME_SERIES(1)")))
	_, errs["GetMetricStatistics"] = c.GetMetricStatistics(t.Context(), &statisticsInput{
		Namespace: new("a"), MetricName: new("b"), StartTime: ago(5), EndTime: &now, Period: new(int32(60)), ExtendedStatistics: []string{"p1"},
	})
	return errs
}

func TestCloudWatchHistoryErrors(t *testing.T) {
	f := newCloudWatchFixture(t)
	for cause, want := range map[error][2]string{
		history.ErrDisabled:  {"ValidationError", "--metric-history"},
		history.ErrTooLarge:  {"InvalidParameterCombination", "shorter time range"},
		errors.New("secret"): {"InternalServiceError", "internal error"},
	} {
		f.fail(cause)
		for _, err := range callAll(t, f.client) {
			expectError(t, err, want[0], want[1])
		}
	}
}

func TestCloudWatchAuthorizationAndAudit(t *testing.T) {
	f := newCloudWatchFixture(t)
	allowed := map[string]string{"admin": "ListMetrics GetMetricData GetMetricStatistics", "lister": "ListMetrics", "getter": "GetMetricData GetMetricStatistics"}
	denials := 0
	for user := range policies {
		for operation, err := range callAll(t, f.clientAs(user, "secret")) {
			if !strings.Contains(allowed[user], operation) {
				expectError(t, err, "AccessDenied", "user/"+user+" is not authorized to perform: cloudwatch:"+operation+" on resource: *")
				denials++
			} else if err != nil {
				t.Errorf("%s by %s: %v", operation, user, err)
			}
		}
	}
	if status, body := f.callJSON("dynamodb", "ListMetrics", "{}"); status != http.StatusForbidden {
		t.Errorf("got %d %s", status, body)
	}
	// Reading metrics is a data event, so only refusals are logged.
	events := f.events()
	for _, e := range events {
		if e.Outcome != "AccessDeniedException" || e.EventSource != "monitoring.amazonaws.com" || e.Resource != "*" {
			t.Errorf("audited %+v", e)
		}
	}
	if len(events) != denials+1 {
		t.Errorf("%d events for %d denials", len(events), denials+1)
	}
	expectError(t, callAll(t, f.clientAs("admin", "wrong"))["ListMetrics"], "SignatureDoesNotMatch", "does not match")
	expectError(t, callAll(t, f.clientAs("stranger", "secret"))["ListMetrics"], "InvalidClientTokenId", "invalid")
}
