package migrate

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
)

type object = map[string]any

// fakeAWS is one table, "t", with those of AWS's behaviours that local servers lack: empty pages within a
// shard, late records, rollovers, expiring iterators, throttling and unprocessed items.
type fakeAWS struct {
	t        *testing.T
	name     string
	mu       sync.Mutex
	items    map[int]string // the attribute "v" by the key "k"
	shards   []*fakeShard
	calls    map[string]int
	listings []time.Time
	random   *rand.Rand

	arn, replicaARN                     string
	view, stream, ttl                   string
	skew, scanTime                      time.Duration
	throttles, noAtTimestamp, splitting bool
	// rejects is a value that cannot be written. Requests for the operation stalls are throttled, and for denies refused.
	rejects, stalls, denies string
	written                 []string
	// described overrides members of the table's description.
	described object
	tags      []object
	policies  map[string]string // by ARN
	// policyError is the exception with which GetResourcePolicy fails.
	policyError string
	inherited   []string
	readOnly    bool
}

type fakeShard struct {
	parent, modulus, remainder, trimmed int
	records                             []fakeRecord
	closed, gone                        bool
}

// fakeRecord without a body is an empty page.
type fakeRecord struct {
	at   time.Time
	body object
}

type fakeItem struct {
	K struct {
		N int `json:",string"`
	} `json:"k"`
	V json.RawMessage `json:"v,omitempty"`
}

func itemOf(key int, value string) (it fakeItem) {
	it.K.N, it.V = key, []byte(value)
	return it
}

func number(n int) string { return fmt.Sprintf(`{"N":"%d"}`, n) }

func newFakeAWS(t *testing.T, name string) *fakeAWS {
	return &fakeAWS{
		t: t, name: name, view: "NEW_IMAGE", stream: "1", items: map[int]string{}, calls: map[string]int{},
		shards: []*fakeShard{{parent: -1, modulus: 1}}, random: rand.New(rand.NewPCG(1, 0)),
	}
}

func (a *fakeAWS) client() *Client {
	c := &Client{credentials: credentials.NewStaticCredentialsProvider("x", "x", ""), streamsURL: "http://127.0.0.1/streams", clock: serverClock{transport: a}}
	c.endpoint = dynamo.Endpoint{URL: "http://127.0.0.1/" + a.name, Client: &http.Client{Transport: &c.clock}}
	return c
}

func (a *fakeAWS) with(do func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	do()
}

// set deletes the item if value is empty.
func (a *fakeAWS) set(key int, value string) { a.with(func() { a.setLocked(key, value) }) }

func (a *fakeAWS) setLocked(key int, value string) object {
	s := a.shards[slices.IndexFunc(a.shards, func(s *fakeShard) bool { return !s.closed && key%s.modulus == s.remainder })]
	change := object{"Keys": itemOf(key, ""), "SequenceNumber": fmt.Sprint(len(s.records)), "ApproximateCreationDateTime": time.Now().Add(a.skew).Unix()}
	body := object{"eventName": "MODIFY", "dynamodb": change}
	if a.items[key] = value; value == "" {
		delete(a.items, key)
		body["eventName"] = "REMOVE"
	} else if strings.HasPrefix(a.view, "NEW") {
		change["NewImage"] = itemOf(key, value)
	}
	s.records = append(s.records, fakeRecord{time.Now(), body})
	return body
}

// roll gives every open shard that many children.
func (a *fakeAWS) roll(children int) {
	a.with(func() {
		for id, s := range a.shards {
			for i := 0; i < children && !s.closed; i++ {
				a.shards = append(a.shards, &fakeShard{parent: id, modulus: s.modulus * children, remainder: s.remainder + i*s.modulus})
			}
			s.closed = true
		}
	})
}

type fakeRequest struct {
	ShardID, SequenceNumber                                 int `json:",string"`
	ShardIterator, ShardIteratorType, ExclusiveStartShardID string
	Timestamp                                               int64
	ResourceArn                                             string
	Segment, TotalSegments                                  int
	RequestItems                                            struct{ T json.RawMessage }
}

func exception(name string) object { return object{"__type": name} }

func (a *fakeAWS) RoundTrip(r *http.Request) (*http.Response, error) {
	var in fakeRequest
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		a.t.Error(err)
	}
	api, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	if strings.Contains(api, "Streams") != (r.URL.Path == "/streams") {
		a.t.Errorf("%s.%s was sent to %s", api, operation, r.URL)
	}
	var out object
	var latency time.Duration
	a.with(func() {
		out, latency = a.answer(operation, in), time.Duration(a.random.Int64N(int64(10*time.Millisecond)))
	})
	if time.Sleep(latency); operation == "Scan" {
		time.Sleep(a.scanTime)
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	if w.Header().Set("Date", time.Now().Add(a.skew).UTC().Format(http.TimeFormat)); out["__type"] != nil {
		w.WriteHeader(http.StatusBadRequest)
	}
	err := json.NewEncoder(w).Encode(out)
	return w.Result(), err
}

func (a *fakeAWS) answer(operation string, in fakeRequest) object {
	if a.calls[operation]++; a.throttles && a.calls[operation]%7 == 0 || operation == a.stalls {
		if isStreamsOperation(operation) {
			return exception("LimitExceededException")
		}
		return exception("ThrottlingException")
	}
	switch operation {
	case a.denies:
		return exception("AccessDeniedException")
	case "DescribeTable":
		table := object{
			"TableName": "t", "TableId": a.name, "TableStatus": "ACTIVE", "LatestStreamArn": a.stream,
			"TableArn": a.arn, "Replicas": slices.DeleteFunc([]replica{{a.replicaARN}}, func(r replica) bool { return r.ReplicaArn == "" }),
			"KeySchema": []object{{"AttributeName": "k", "KeyType": "HASH"}}, "AttributeDefinitions": []object{{"AttributeName": "k", "AttributeType": "N"}},
			"StreamSpecification": object{"StreamEnabled": a.view != "", "StreamViewType": a.view},
		}
		maps.Copy(table, a.described)
		return object{"Table": table}
	case "DescribeTimeToLive":
		return object{"TimeToLiveDescription": object{"TimeToLiveStatus": "ENABLED", "AttributeName": a.ttl}}
	case "Scan":
		var items []fakeItem
		for key, value := range a.items {
			if key%in.TotalSegments == in.Segment {
				items = append(items, itemOf(key, value))
			}
		}
		return object{"Items": items}
	case "BatchGetItem":
		return a.batchGet(in)
	case "BatchWriteItem":
		return a.batchWrite(in)
	case "DescribeStream":
		return a.describeStream(in)
	case "GetShardIterator":
		return a.shardIterator(in)
	case "GetRecords":
		if a.splitting {
			return object{"NextShardIterator": in.ShardIterator, "ShardClosing": true}
		}
		return a.getRecords(in)
	case "ListTagsOfResource":
		if in.ResourceArn != a.arn {
			return object{}
		}
		return object{"Tags": a.tags, "InheritedTagKeys": a.inherited}
	case "GetResourcePolicy":
		if a.policyError != "" {
			return exception(a.policyError)
		} else if text := a.policies[in.ResourceArn]; text != "" {
			return object{"Policy": text}
		}
		return exception("PolicyNotFoundException")
	default:
		a.t.Errorf("unexpected %s", operation)
	}
	return object{}
}

func (a *fakeAWS) batchGet(in fakeRequest) object {
	var request struct {
		Keys           []fakeItem
		ConsistentRead bool
	}
	if json.Unmarshal(in.RequestItems.T, &request) != nil || len(request.Keys) > 100 || !request.ConsistentRead {
		a.t.Errorf("invalid BatchGetItem: %s", in.RequestItems.T)
	}
	var items, left []fakeItem
	for i, key := range request.Keys {
		if value := a.items[key.K.N]; a.throttles && i%5 == 1 {
			left = append(left, key)
		} else if value != "" {
			items = append(items, itemOf(key.K.N, value))
		}
	}
	return object{"Responses": object{"t": items}, "UnprocessedKeys": object{"t": object{"Keys": left, "ConsistentRead": true}}}
}

// absentKey matches the deletion of a key that is too large for a fakeItem.
var absentKey = regexp.MustCompile(`^\[\{"DeleteRequest":\{"Key":\{"k":\{"N":"\d{36}"\}\}\}\}\]$`)

func (a *fakeAWS) batchWrite(in fakeRequest) object {
	if a.readOnly {
		return exception("ReadOnlyRegionException")
	}
	if absentKey.Match(in.RequestItems.T) {
		return object{}
	}
	var requests, left []map[string]map[string]fakeItem
	if json.Unmarshal(in.RequestItems.T, &requests) != nil || len(requests) > 25 {
		a.t.Errorf("invalid BatchWriteItem: %s", in.RequestItems.T)
	}
	if a.rejects != "" && strings.Contains(string(in.RequestItems.T), a.rejects) {
		return exception("ValidationException")
	}
	seen := map[int]bool{}
	for i, r := range requests {
		it, put := r["PutRequest"]["Item"]
		if !put {
			it = r["DeleteRequest"]["Key"]
		}
		if seen[it.K.N] {
			a.t.Errorf("a batch repeats the key %d", it.K.N)
		}
		if seen[it.K.N] = true; a.throttles && i%5 == 1 {
			left = append(left, r)
		} else {
			a.setLocked(it.K.N, string(it.V))
			a.written = append(a.written, string(it.V))
		}
	}
	return object{"UnprocessedItems": object{"t": left}}
}

func (a *fakeAWS) describeStream(in fakeRequest) object {
	if a.listings = append(a.listings, time.Now()); len(a.listings) > 10 && time.Since(a.listings[len(a.listings)-11]) < time.Second {
		a.t.Error("more than 10 DescribeStream calls in a second")
	}
	d, id := object{"StreamStatus": "ENABLED"}, 0
	if after, err := strconv.Atoi(in.ExclusiveStartShardID); err == nil {
		id = after + 1
	}
	var shards []listedShard
	for ; id < len(a.shards) && len(shards) < 4; id++ {
		s, l := a.shards[id], listedShard{ShardID: fmt.Sprint(id)}
		if l.SequenceNumberRange.StartingSequenceNumber = "0"; s.closed {
			l.SequenceNumberRange.EndingSequenceNumber = fmt.Sprint(len(s.records))
		}
		if s.parent >= 0 {
			l.ParentShardID = fmt.Sprint(s.parent)
		}
		if !s.gone {
			shards = slices.Insert(shards, 0, l)
		}
	}
	if d["Shards"] = shards; id < len(a.shards) {
		d["LastEvaluatedShardId"] = fmt.Sprint(id - 1)
	}
	return object{"StreamDescription": d}
}

func (a *fakeAWS) shardIterator(in fakeRequest) object {
	s, at := a.shards[in.ShardID], in.SequenceNumber
	switch in.ShardIteratorType {
	case "LATEST":
		at = len(s.records)
	case "TRIM_HORIZON":
		at = s.trimmed
	case "AFTER_SEQUENCE_NUMBER":
		at++
	case "AT_TIMESTAMP":
		if a.noAtTimestamp {
			return exception("ValidationException")
		}
		for at = s.trimmed; at < len(s.records) && s.records[at].at.Add(a.skew).Unix() < in.Timestamp; {
			at++
		}
	}
	return object{"ShardIterator": fmt.Sprint(in.ShardID, at, time.Now().Unix())}
}

func (a *fakeAWS) getRecords(in fakeRequest) object {
	var id, at int
	var issued int64
	if _, err := fmt.Sscan(in.ShardIterator, &id, &at, &issued); err != nil {
		a.t.Error(err)
	}
	s := a.shards[id]
	switch {
	case time.Since(time.Unix(issued, 0)) > 15*time.Minute:
		return exception(expiredIterator)
	case s.gone:
		return exception(notFound)
	case at < s.trimmed:
		return exception(trimmedData)
	}
	var records []object
	for at < len(s.records) && len(records) < 60 && time.Since(s.records[at].at) > time.Second {
		if at++; s.records[at-1].body == nil {
			break
		}
		records = append(records, s.records[at-1].body)
	}
	if s.closed && at == len(s.records) {
		return object{"Records": records}
	}
	return object{"Records": records, "NextShardIterator": fmt.Sprint(id, at, time.Now().Unix())}
}

func (a *fakeAWS) snapshot() (items map[int]string) {
	a.with(func() { items = maps.Clone(a.items) })
	return items
}
