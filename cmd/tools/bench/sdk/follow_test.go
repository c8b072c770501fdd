package sdk

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/admin"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// TestFollow: a follower sees its own items in the stream, each once, until it is told to
// end; a table without a stream is an error.
func TestFollow(t *testing.T) {
	store := apitest.New(t)
	for _, table := range []schema.Table{
		{Name: "told", Streams: []schema.Stream{{ID: 1, View: "KEYS_ONLY", CreatedMillis: 1000}}}, {Name: "silent"},
	} {
		table.Partition = schema.KeyAttribute{Name: "pk", Kind: item.S}
		if _, err := store.CreateTable(t.Context(), table, nil); err != nil {
			t.Fatal(err)
		}
	}
	front, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, err := processtest.PrepareServer(process.ServerOptions{Options: admin.Options{Region: apitest.Region, Tables: store}, API: front, Store: store})
	if err != nil {
		t.Fatal(err)
	}
	s.Open()
	o := wire.Options{URL: &url.URL{Scheme: "http", Host: front.Addr().String()}, Region: apitest.Region, AccessKey: "K", SecretKey: "S", Table: "told"}
	ctx, enough := context.WithCancel(t.Context())
	defer enough()
	seen := 0
	err = Follow(ctx, o, func(lag time.Duration) {
		if lag < 0 {
			t.Errorf("seen %v before it was put", -lag)
		}
		if seen++; seen == 5 {
			enough()
		}
	})
	if err != nil || seen < 5 {
		t.Errorf("saw %d items, %v", seen, err)
	}
	o.Table = "silent"
	if err := Follow(t.Context(), o, func(time.Duration) {}); err == nil {
		t.Error("a stream that is not there was followed")
	}
	if err := s.Close(t.Context()); err != nil {
		t.Error(err)
	}
}

// splitStream is a stream whose shard splits at the first read. Every item is then in the child, which
// is on the second page of shards.
type splitStream struct {
	mu     sync.Mutex
	split  bool
	unread []string
}

func (s *splitStream) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in struct {
		ExclusiveStartShardID, ShardID, ShardIteratorType, ShardIterator string
		Item                                                             json.RawMessage
	}
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		return // the follower has ended
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch _, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), "."); {
	case operation == "DescribeTable":
		fmt.Fprint(w, `{"Table":{"LatestStreamArn":"arn"}}`)
	case operation == "DescribeStream" && !s.split:
		fmt.Fprint(w, `{"StreamDescription":{"Shards":[{"ShardId":"parent"}]}}`)
	case operation == "DescribeStream" && in.ExclusiveStartShardID == "":
		fmt.Fprint(w, `{"StreamDescription":{"Shards":[{"ShardId":"parent"}],"LastEvaluatedShardId":"parent"}}`)
	case operation == "DescribeStream":
		fmt.Fprint(w, `{"StreamDescription":{"Shards":[{"ShardId":"child"}]}}`)
	case operation == "GetShardIterator":
		fmt.Fprintf(w, `{"ShardIterator":"%s %s"}`, in.ShardID, in.ShardIteratorType)
	case operation == "PutItem":
		s.unread = append(s.unread, fmt.Sprintf(`{"dynamodb":{"Keys":%s}}`, in.Item))
		fmt.Fprint(w, `{}`)
	case in.ShardIterator == "child TRIM_HORIZON":
		fmt.Fprintf(w, `{"NextShardIterator":%q,"Records":[%s]}`, in.ShardIterator, strings.Join(s.unread, ","))
		s.unread = nil
	default:
		s.split = true
		fmt.Fprint(w, `{"Records":[]}`)
	}
}

func TestFollowAcrossASplit(t *testing.T) {
	port := httptest.NewServer(new(splitStream))
	defer port.Close()
	ctx, enough := context.WithTimeout(t.Context(), time.Minute)
	defer enough()
	o := wire.Options{URL: &url.URL{Scheme: "http", Host: port.Listener.Addr().String()}, Region: apitest.Region, AccessKey: "K", SecretKey: "S", Table: "told"}
	seen := false
	err := Follow(ctx, o, func(time.Duration) {
		seen = true
		enough()
	})
	if err != nil || !seen {
		t.Errorf("saw an item: %v, error: %v", seen, err)
	}
}
