package migrate

import (
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

// script answers requests in order. An empty response, or none, is a network error.
type script struct{ responses, requests []string }

func (s *script) RoundTrip(r *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(r.Body)
	n, status := len(s.requests), http.StatusOK
	if s.requests = append(s.requests, string(body)); n >= len(s.responses) || s.responses[n] == "" {
		return nil, io.ErrUnexpectedEOF
	}
	if strings.Contains(s.responses[n], "__type") {
		status = http.StatusBadRequest
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(s.responses[n]))}, nil
}

func TestRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &script{responses: []string{"", `{"__type":"x#ThrottlingException"}`, "", `{"UnprocessedItems":{"t":[2]}}`, `{}`}}
		c := &Client{credentials: credentials.NewStaticCredentialsProvider("x", "x", ""), endpoint: dynamo.Endpoint{URL: "http://127.0.0.1", Client: &http.Client{Transport: s}}}
		write := func() error { return c.writeBatch(t.Context(), "t", []byte(`{"RequestItems":{"t":[1,2]}}`), 2, 1) }
		if write() == nil {
			t.Fatal("an endpoint that never answered was retried")
		}
		if err := write(); err != nil || s.requests[4] != `{"RequestItems":{"t":[2]},"ReturnConsumedCapacity":"INDEXES"}` {
			t.Fatal(err, s.requests)
		}
		if began := time.Now(); write() == nil || time.Since(began) < outageTimeout || len(s.requests) > 50 {
			t.Fatalf("outage: %d requests in %v", len(s.requests), time.Since(began))
		}
	})
}

func TestDefinitionOfDescription(t *testing.T) {
	for description, want := range map[string]string{
		`{"CreationDateTime":1.7E9,"ProvisionedThroughput":{"LastIncreaseDateTime":0.000,"ReadCapacityUnits":5},"LocalSecondaryIndexes":[],"StreamSpecification":{"StreamEnabled":false}}`: `{"ProvisionedThroughput":{"ReadCapacityUnits":5}}`,
		// A vector index keeps its definition, without its status.
		`{"KeySchema":[{"AttributeName":"k"}],"AttributeDefinitions":[{"AttributeName":"k"},{"AttributeName":"v"}],"VectorIndexes":[{"IndexName":"x","IndexStatus":"ACTIVE","SearchSchema":[{"AttributeName":"v"}]}]}`: `{"AttributeDefinitions":[{"AttributeName":"k"},{"AttributeName":"v"}],"BillingMode":"PAY_PER_REQUEST","KeySchema":[{"AttributeName":"k"}],"VectorIndexes":[{"IndexName":"x","SearchSchema":[{"AttributeName":"v"}]}]}`,
		// The AWS CLI prints times as text.
		`{"CreationDateTime":"2024-01-01T10:00:00+01:00","GlobalSecondaryIndexes":[{"IndexName":"x","ProvisionedThroughput":{"ReadCapacityUnits":0},"WarmThroughput":{"Status":"ACTIVE"}}]}`: `{"BillingMode":"PAY_PER_REQUEST","GlobalSecondaryIndexes":[{"IndexName":"x"}]}`,
	} {
		table, err := parseDescription([]byte(`{"Table":` + description + `}`))
		if err != nil {
			t.Fatal(err)
		}
		if got := string(awsjson.AppendShape(nil, table.definition)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestFileCreatedMeanwhileIsKept(t *testing.T) {
	path := filepath.Join(t.TempDir(), "out")
	err := WriteAtomically(path, false, func(*os.File) error { return os.WriteFile(path, []byte("theirs"), 0o600) })
	if text, _ := os.ReadFile(path); !errors.Is(err, fs.ErrExist) || string(text) != "theirs" {
		t.Errorf("%q, %v", text, err)
	}
}

func TestProgress(t *testing.T) {
	for terminal, want := range map[bool]string{false: "copying 50% 50 items, 10/s\n", true: "copying [========        ] 50% 50 items, 10/s" + wrap + "\r\x1b[K"} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			var done atomic.Int64
			stop := Console{out: &out, terminal: terminal}.track("copying", &done, 100, nil)
			done.Store(50)
			time.Sleep(5100 * time.Millisecond)
			if stop(); !strings.HasSuffix(out.String(), want) {
				t.Errorf("got %q, want %q", &out, want)
			}
		})
	}
}

func TestRepeatedPageIsListedOnce(t *testing.T) {
	path, page := filepath.Join(t.TempDir(), "skipped"), []*rejection{{Key: []byte("{}"), Reason: "r"}}
	list := skipList{Path: path}
	err := list.add(page)
	resumed := list
	err = errors.Join(err, list.add(page), list.add(page), resumed.choose(path), resumed.add(page))
	if text, _ := os.ReadFile(path); err != nil || resumed.Items != 2 || string(text) != strings.Repeat(`{"Key":{},"Reason":"r"}`+"\n", 2) {
		t.Errorf("%+v: %q, %v", resumed, text, err)
	}
	if list.add(nil) == nil || resumed.choose(path+"2") == nil || new(skipList).choose(path) == nil {
		t.Error("a shortened list, a second list or another copy's list was accepted")
	}
}
