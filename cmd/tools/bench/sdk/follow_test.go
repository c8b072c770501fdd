package sdk

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
)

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
