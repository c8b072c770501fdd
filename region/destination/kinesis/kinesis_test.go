package kinesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	sdk "github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/objstore/objstoretest"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var orders = &schema.Table{Name: "orders", ID: "id", Partition: schema.KeyAttribute{Name: "pk", Kind: item.S}}

func insertion(seq int, text string) journal.Record {
	image := must.Get(awsjson.EncodeItem([]byte(text)))
	return journal.Record{Seq: uint64(seq), Key: must.Get(orders.EncodeKeyOf(image)), Millis: 1700000000123, New: image, HasOld: true}
}

func TestRecordFormat(t *testing.T) {
	// AQI= is the bytes 1 and 2, and QVFJPQ== is its base64. The other attributes only look binary.
	const image = `{"B":{"S":"{\"B\":\"AQI=\"}"},"BS":{"BOOL":true},"b":{"B":"%s"},"e":{"B":""},"m":{"M":{"B":{"L":[{"BS":["","%[1]s"]}]}}},"pk":{"S":"a"}}`
	inserted := insertion(1, fmt.Sprintf(image, "AQI="))
	inserted.Version.Time = hlc.FromMillis(inserted.Millis).Next()
	modified := insertion(2, `{"pk":{"S":"a"},"n":{"N":"1"}}`)
	modified.Old, modified.Existed = must.Get(awsjson.EncodeItem([]byte(`{"pk":{"S":"a"}}`))), true
	expired := modified
	expired.Seq, expired.New, expired.Expired = 3, nil, true

	const format = `{"awsRegion":"eu","eventID":"ID","eventName":"%s","userIdentity":%s,"recordFormat":"application/json","tableName":"orders",` +
		`"dynamodb":{"ApproximateCreationDateTime":%d,"Keys":{"pk":{"S":"a"}},%s},"eventSource":"aws:dynamodb"}`
	id := regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	ids, keys := map[string]bool{}, map[string]bool{}
	for _, c := range []struct {
		record          journal.Record
		precision, want string
	}{
		{inserted, Microsecond, fmt.Sprintf(format, "INSERT", "null", 1700000000123001, fmt.Sprintf(
			`"NewImage":%s,"SizeBytes":%d,"ApproximateCreationDateTimePrecision":"MICROSECOND"`, fmt.Sprintf(image, "QVFJPQ=="), 3+must.Get(inserted.New.Size())))},
		{modified, "", fmt.Sprintf(format, "MODIFY", "null", 1700000000123,
			`"NewImage":{"n":{"N":"1"},"pk":{"S":"a"}},"OldImage":{"pk":{"S":"a"}},"SizeBytes":12`)},
		{expired, Millisecond, fmt.Sprintf(format, "REMOVE", `{"principalId":"dynamodb.amazonaws.com","type":"Service"}`, 1700000000123,
			`"OldImage":{"pk":{"S":"a"}},"SizeBytes":6,"ApproximateCreationDateTimePrecision":"MILLISECOND"`)},
	} {
		e := encoder{Region: "eu", Table: orders, Group: 7, Precision: c.precision}
		for range 2 {
			entry := must.Get(e.entry(&c.record))
			if got := id.ReplaceAllString(string(entry.Data), "ID"); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
			ids[id.FindString(string(entry.Data))], keys[*entry.PartitionKey] = true, true
		}
	}
	if len(ids) != 3 || len(keys) != 1 {
		t.Errorf("three changes of one item, each sent twice, have the IDs %v and the partition keys %v", ids, keys)
	}
}

// countingClient counts the calls of PutRecords.
type countingClient struct {
	kinesistest.Service
	calls int
}

func (c *countingClient) PutRecords(ctx context.Context, in *sdk.PutRecordsInput, _ ...func(*sdk.Options)) (*sdk.PutRecordsOutput, error) {
	c.calls++
	return c.Service.PutRecords(ctx, in)
}

// produce sends records as a sink does, and returns the values of "n" by key, in the stream's order.
func produce(t *testing.T, client *countingClient, records []journal.Record) (got map[string][]int, skipped []uint64) {
	p := producer{
		client: client, stream: "s", encoder: encoder{Table: orders}, stats: &stats{}, done: map[uint64]bool{},
		skip: func(_ context.Context, r *journal.Record) error { skipped = append(skipped, r.Seq); return nil },
	}
	for attempt := 0; p.send(t.Context(), records) != nil; attempt++ {
		if attempt > len(records) {
			t.Fatal("the batch makes no progress")
		}
	}
	got = map[string][]int{}
	for _, entry := range client.Records("s") {
		var r struct {
			Dynamodb struct {
				NewImage struct {
					PK struct{ S string }
					N  struct {
						N int `json:",string"`
					}
				}
			}
		}
		if err := json.Unmarshal(entry.Data, &r); err != nil {
			t.Fatal(err)
		}
		image := r.Dynamodb.NewImage
		got[image.PK.S] = append(got[image.PK.S], image.N.N)
	}
	return got, skipped
}

func TestProducerKeepsOrderWithinTheLimits(t *testing.T) {
	for _, fault := range []kinesistest.Fault{kinesistest.Healthy, kinesistest.Throttling} {
		synctest.Test(t, func(t *testing.T) {
			var records []journal.Record
			want := map[string][]int{}
			add := func(key, text string) {
				n := len(records) + 1
				records = append(records, insertion(n, fmt.Sprintf(`{"pk":{"S":%q},"n":{"N":"%d"},"text":{"S":"%s"}}`, key, n, text)))
				want[key] = append(want[key], n)
			}
			for i := range 600 {
				add(fmt.Sprint("cold-", i), "")
				if i < maxRounds {
					add("warm", "")
				}
			}
			add("large", strings.Repeat(`\u0001`, 100_000))
			add("oversized", strings.Repeat(`\u0001`, 200_000))
			oversized := uint64(len(records))
			add("oversized", "")
			want["oversized"] = want["oversized"][1:]

			client := &countingClient{}
			client.SetFault(fault)
			got, skipped := produce(t, client, records)
			if !slices.Equal(skipped, []uint64{oversized}) {
				t.Errorf("skipped %v, want %d", skipped, oversized)
			}
			for key := range want {
				if !slices.Equal(got[key], want[key]) {
					t.Errorf("%s has the changes %v, want %v", key, got[key], want[key])
				}
			}
		})
	}
}

func TestHotItemSharesRequests(t *testing.T) {
	var records []journal.Record
	for n := range 10 * maxRounds {
		records = append(records, insertion(n+1, fmt.Sprintf(`{"pk":{"S":"hot"},"n":{"N":"%d"}}`, n)))
	}
	client := &countingClient{}
	if got, _ := produce(t, client, records); len(got["hot"]) != len(records) || client.calls != maxRounds {
		t.Errorf("%d of %d changes were sent in %d requests", len(got["hot"]), len(records), client.calls)
	}
}

func TestRecordThatNoStreamTakesIsNotSent(t *testing.T) {
	// Each number has 126 digits in JSON.
	record := insertion(1, `{"pk":{"S":"a"},"l":{"L":[`+strings.Repeat(`{"N":"1e125"},`, 80_000)+`{"N":"1"}]}}`)
	client := &countingClient{}
	if _, skipped := produce(t, client, []journal.Record{record}); len(skipped) != 1 || client.calls != 0 {
		t.Errorf("skipped %v after %d requests", skipped, client.calls)
	}
}

func TestConfig(t *testing.T) {
	const endpoint = "http://127.0.0.1:1"
	for _, c := range []Config{
		{Endpoint: "127.0.0.1:1"}, {Endpoint: "ftp://127.0.0.1"}, {Endpoint: "http://user:hunter2@127.0.0.1"}, {Endpoint: endpoint + "?key=hunter2"},
		{Streams: []string{"a"}}, {Endpoint: endpoint, Streams: []string{"[a"}}, {Endpoint: endpoint, Streams: []string{""}},
	} {
		if err := c.Check(); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: %v", c, err)
		}
	}
	c := Config{Endpoint: endpoint, Streams: []string{"audit", "orders-*"}}
	for name, want := range map[string]error{"audit": nil, "orders-eu": nil, "audits": ErrStreamNotAllowed, "audit/x": ErrStreamNotAllowed} {
		if err := errors.Join(c.Check(), c.permit(streamName(kinesistest.ARNPrefix+name))); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}

func TestClientFollowsNoRedirect(t *testing.T) {
	objstoretest.SetDummyCredentials(t.Setenv)
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1); !strings.Contains(r.Header.Get("Authorization"), "/other/kinesis/") {
			t.Errorf("signed as %s", r.Header.Get("Authorization"))
		}
		http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
	}))
	defer server.Close()
	lazy := &lazyClient{config: Config{Endpoint: server.URL, Region: "other"}, region: "eu"}
	defer lazy.close()
	name := "s"
	_, err := must.Get(lazy.get(t.Context())).PutRecords(t.Context(), &sdk.PutRecordsInput{
		StreamName: &name, Records: []types.PutRecordsRequestEntry{{Data: []byte("{}"), PartitionKey: &name}},
	})
	if httpStatus(err) != http.StatusTemporaryRedirect || requests.Load() != 1 {
		t.Errorf("%d requests, then %v", requests.Load(), err)
	}
}

func TestErrorsQuoteNoResponse(t *testing.T) {
	objstoretest.SetDummyCredentials(t.Setenv)
	for want, response := range map[string]string{
		"HTTP 400 ValidationException": "400 X\r\n\r\n" + `{"__type":"ValidationException","message":"secret"}`,
		"HTTP 400 Bad Request":         "400 secret\r\nX-Amzn-Requestid: secret\r\n\r\n" + `{"__type":"secret"}`,
		"an unreadable response":       "200 OK\r\n\r\n" + `{"Records":"secret"}`,
		"an unknown error code":        "200 OK\r\n\r\n" + `{"Records":[{"ErrorCode":"secret"}]}`,
		"connection failed":            "secret\r\n\r\n",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				fmt.Fprint(conn, "HTTP/1.1 ", response)
				conn.Close()
			}
		}))
		lazy := &lazyClient{config: Config{Endpoint: server.URL}, region: "eu"}
		p := producer{client: must.Get(lazy.get(t.Context())), stream: "s", encoder: encoder{Table: orders}, stats: &stats{}, done: map[uint64]bool{}}
		got := fmt.Sprint(p.send(t.Context(), []journal.Record{insertion(1, `{"pk":{"S":"secret"}}`)}))
		if !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("got %q, want %q", got, want)
		}
		lazy.close()
		server.Close()
	}
}
