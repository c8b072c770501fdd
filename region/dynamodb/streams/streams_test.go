package streams_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/dynamodb/items/apitest"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// world is a table with a stream, and a client whose clock can be moved.
type world struct {
	*testing.T
	store   *apitest.Store
	handler http.Handler
	ahead   time.Duration
	// behind is how far the reader was behind at each read.
	behind []time.Duration
	// past is the table once it was deleted.
	past map[string]*catalog.Table
	// client is the value of awsjson.ClientHeader.
	client string
}

func newWorld(t *testing.T) *world {
	w := &world{T: t, store: apitest.New(t)}
	w.handler = awsjson.NewHandler(awsjson.Options{Region: apitest.Region, Targets: streams.New(streams.Options{
		Region: apitest.Region, Store: w.store, TableNames: w.store.TableNames,
		Now:  func() time.Time { return time.Now().Add(w.ahead) },
		Past: func() map[string]*catalog.Table { return w.past },
		Observe: func(table string, behind time.Duration) {
			if table != "tab" {
				t.Errorf("a reader of %q", table)
			}
			w.behind = append(w.behind, behind)
		},
	}).Operations().Targets()})
	_, err := w.store.CreateTable(t.Context(), schema.Table{
		Name:      "tab",
		Partition: schema.KeyAttribute{Name: "pk", Kind: item.S},
		Streams:   []schema.Stream{{ID: 1, View: "NEW_IMAGE", CreatedMillis: 1000}},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// turn enables a new stream on the table, or disables the current one.
func (w *world) turn(on bool) {
	w.Helper()
	_, err := w.store.UpdateTable(w.Context(), "tab", func(t *catalog.Table) error {
		t.Epoch++
		t.Streams = slices.Clone(t.Streams)
		if last := t.LatestStream(); on {
			t.Streams = append(t.Streams, schema.Stream{ID: last.ID + 1, View: "KEYS_ONLY", CreatedMillis: last.CreatedMillis + 1})
		} else {
			last.ClosedMillis = time.Now().UnixMilli()
		}
		return nil
	})
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) put(ids ...string) {
	w.Helper()
	table, _ := w.store.Table("tab")
	for _, id := range ids {
		it := item.NewItem(item.Attribute{Name: "pk", Value: item.String(id)})
		key, err := table.EncodeKey(it)
		if err != nil {
			w.Fatal(err)
		}
		if res, err := w.store.Execute(w.Context(), table, &command.Command{Kind: command.Put, Key: key, Item: item.Encode(it)}); err != nil || res.Err != nil {
			w.Fatal(err, res.Err)
		}
	}
}

// call calls an operation that succeeds, and reads the response into out.
func (w *world) call(operation, body string, out any) {
	w.Helper()
	if text := w.answer(operation, body, http.StatusOK); json.Unmarshal([]byte(text), out) != nil {
		w.Fatalf("%s is answered %s", operation, text)
	}
}

func (w *world) answer(operation, body string, status int) string {
	w.Helper()
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.Header.Set("X-Amz-Target", "DynamoDBStreams_20120810."+operation)
	r.Header.Set("Content-Type", "application/x-amz-json-1.0")
	r.Header.Set(awsjson.ClientHeader, w.client)
	recorder := httptest.NewRecorder()
	w.handler.ServeHTTP(recorder, r)
	if recorder.Code != status {
		w.Fatalf("%s %s is answered %d %s", operation, body, recorder.Code, recorder.Body)
	}
	return recorder.Body.String()
}

func (w *world) arn(stream int) string {
	table, _ := w.store.Table("tab")
	return streams.ARN(apitest.Region, "000000000000", "tab", &table.Streams[stream])
}

// iterator is an iterator of the only shard of a stream. rest is what the request says
// besides.
func (w *world) iterator(stream int, rest string) string {
	w.Helper()
	var d struct {
		StreamDescription struct{ Shards []struct{ ShardId string } }
	}
	w.call("DescribeStream", fmt.Sprintf(`{"StreamArn":%q}`, w.arn(stream)), &d)
	var out struct{ ShardIterator string }
	w.call("GetShardIterator", fmt.Sprintf(`{"StreamArn":%q,"ShardId":%q,%s}`, w.arn(stream), d.StreamDescription.Shards[0].ShardId, rest), &out)
	return out.ShardIterator
}

type page struct {
	NextShardIterator string
	Records           []struct {
		Dynamodb struct {
			Keys           map[string]struct{ S string }
			SequenceNumber string
		} `json:"dynamodb"`
	}
}

// read reads from an iterator to the end of what there is, two records at a time. open
// says that the shard goes on.
func (w *world) read(iterator string) (ids string, open bool) {
	w.Helper()
	for iterator != "" {
		var p page
		w.call("GetRecords", fmt.Sprintf(`{"ShardIterator":%q,"Limit":2}`, iterator), &p)
		for _, r := range p.Records {
			ids += r.Dynamodb.Keys["pk"].S
		}
		if iterator = p.NextShardIterator; len(p.Records) == 0 && iterator != "" {
			return ids, true
		}
	}
	return ids, false
}

const fromStart = `"ShardIteratorType":"TRIM_HORIZON"`

func TestStreamsFollowEachOther(t *testing.T) {
	w := newWorld(t)
	w.put("a", "b", "c")
	late := w.iterator(0, `"ShardIteratorType":"LATEST"`)
	w.put("d", "e")
	if ids, open := w.read(w.iterator(0, fromStart)); ids != "abcde" || !open {
		t.Errorf("the stream has %s, open %v", ids, open)
	}
	w.turn(false)
	w.put("f")
	w.turn(true)
	w.put("g")
	if ids, open := w.read(late); ids != "de" || open {
		t.Errorf("after it was closed the stream has %s, open %v", ids, open)
	}
	if ids, open := w.read(w.iterator(1, fromStart)); ids != "g" || !open {
		t.Errorf("the next stream has %s, open %v", ids, open)
	}
	var list struct {
		Streams                []struct{ StreamArn string }
		LastEvaluatedStreamArn string
	}
	w.call("ListStreams", `{"Limit":1}`, &list)
	if len(list.Streams) != 1 || list.Streams[0].StreamArn != w.arn(0) || list.LastEvaluatedStreamArn != w.arn(0) {
		t.Errorf("the first of two streams is %+v", list)
	}
	w.ahead = 25 * time.Hour
	w.answer("DescribeStream", fmt.Sprintf(`{"StreamArn":%q}`, w.arn(0)), http.StatusBadRequest)
}

// TestLongRetention: a table's tag keeps its streams for longer than a day.
func TestLongRetention(t *testing.T) {
	w := newWorld(t)
	w.put("a")
	w.turn(false)
	_, err := w.store.UpdateTable(t.Context(), "tab", func(t *catalog.Table) error {
		t.Tags = map[string]string{schema.StreamRetentionTag: "2d"}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	arn := fmt.Sprintf(`{"StreamArn":%q}`, w.arn(0))
	w.ahead = 47 * time.Hour
	w.answer("DescribeStream", arn, http.StatusOK)
	w.ahead = 49 * time.Hour
	w.answer("DescribeStream", arn, http.StatusBadRequest)
}

// TestReplicasHaveAStream: one that an earlier release has left idle keeps its ARN when a node starts it,
// and holds the writes from then on, before any read.
func TestReplicasHaveAStream(t *testing.T) {
	w := newWorld(t)
	w.turn(false)
	_, err := w.store.UpdateTable(t.Context(), "tab", func(t *catalog.Table) error {
		t.Global = &catalog.Global{ID: "g", Members: map[string]catalog.Member{apitest.Region: {Present: true}, "other": {Present: true}}}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	var list struct{ Streams []struct{ StreamArn string } }
	w.call("ListStreams", `{"TableName":"tab"}`, &list)
	if table, _ := w.store.Table("tab"); len(list.Streams) != 2 || len(table.Streams) != 1 {
		t.Fatalf("streams are shown as %v, and there are %v", list.Streams, table.Streams)
	}
	arn := list.Streams[slices.IndexFunc(list.Streams, func(s struct{ StreamArn string }) bool { return s.StreamArn != w.arn(0) })].StreamArn
	if _, err := w.store.UpdateTable(t.Context(), "tab", func(t *catalog.Table) error { t.StartVisibleStream(); return nil }); err != nil {
		t.Fatal(err)
	}
	w.put("a")
	var described struct {
		StreamDescription struct {
			StreamViewType string
			Shards         []struct{ ShardId string }
		}
	}
	w.call("DescribeStream", fmt.Sprintf(`{"StreamArn":%q}`, arn), &described)
	if d := described.StreamDescription; d.StreamViewType != "NEW_AND_OLD_IMAGES" || len(d.Shards) != 1 {
		t.Errorf("it is described as %+v", d)
	}
	if w.arn(1) != arn {
		t.Errorf("it was %s, and is %s", arn, w.arn(1))
	}
	w.put("b")
	if ids, open := w.read(w.iterator(1, fromStart)); ids != "ab" || !open {
		t.Errorf("it has %s, open %v", ids, open)
	}
}

// TestDeletedTable: the stream of a deleted table is there beside that of another one which
// has its name.
func TestDeletedTable(t *testing.T) {
	w := newWorld(t)
	w.put("a", "b")
	old, reader := w.arn(0), w.iterator(0, fromStart)
	w.turn(false)
	table, _ := w.store.Table("tab")
	w.past = map[string]*catalog.Table{table.ID: table}
	_, err := w.store.UpdateTable(t.Context(), "tab", func(t *catalog.Table) error { t.Status = catalog.Deleting; return nil })
	if err != nil {
		t.Fatal(err)
	}
	list := func() (arns []string) {
		var list struct{ Streams []struct{ StreamArn string } }
		w.call("ListStreams", `{"TableName":"tab"}`, &list)
		for _, s := range list.Streams {
			arns = append(arns, s.StreamArn)
		}
		return arns
	}
	if got := list(); !slices.Equal(got, []string{old}) {
		t.Errorf("the deleted table has the streams %v", got)
	}
	_, err = w.store.CreateTable(t.Context(), schema.Table{
		Name: "tab", Partition: schema.KeyAttribute{Name: "other", Kind: item.S}, Streams: []schema.Stream{{ID: 1, View: "KEYS_ONLY", CreatedMillis: 2000}},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := list(); !slices.Equal(got, []string{old, w.arn(0)}) {
		t.Errorf("both tables have the streams %v", got)
	}
	if ids, open := w.read(reader); ids != "ab" || open {
		t.Errorf("the deleted table's stream has %s, open %v", ids, open)
	}
	w.ahead = 25 * time.Hour
	if got := list(); !slices.Equal(got, []string{w.arn(0)}) {
		t.Errorf("a day later there are %v", got)
	}
}

func TestWhereAReaderBegins(t *testing.T) {
	w := newWorld(t)
	w.put("a", "b")
	w.put("c", "d")
	var p page
	w.call("GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, w.iterator(0, fromStart)), &p)
	second := p.Records[1].Dynamodb.SequenceNumber
	for rest, want := range map[string]string{
		fmt.Sprintf(`"ShardIteratorType":"AT_SEQUENCE_NUMBER","SequenceNumber":%q`, second):    "bcd",
		fmt.Sprintf(`"ShardIteratorType":"AFTER_SEQUENCE_NUMBER","SequenceNumber":%q`, second): "cd",
		`"ShardIteratorType":"AT_TIMESTAMP","Timestamp":1`:                                     "abcd",
		`"ShardIteratorType":"AT_TIMESTAMP","Timestamp":99999999999`:                           "",
	} {
		if ids, _ := w.read(w.iterator(0, rest)); ids != want {
			t.Errorf("%s gives %s, want %s", rest, ids, want)
		}
	}
	old := w.iterator(0, fromStart)
	w.ahead = 16 * time.Minute
	if text := w.answer("GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, old), http.StatusBadRequest); !strings.Contains(text, "ExpiredIteratorException") {
		t.Errorf("an old iterator is answered %s", text)
	}
}

// A reader's lag is observable before its records expire.
func TestHowFarAReaderIsBehind(t *testing.T) {
	w := newWorld(t)
	w.put("a")
	iterator := w.iterator(0, fromStart)
	w.ahead = 10 * time.Minute
	w.read(iterator)
	if len(w.behind) != 2 || w.behind[0] < w.ahead || w.behind[0] > w.ahead+time.Minute || w.behind[1] != 0 {
		t.Errorf("a reader that comes after ten minutes and reads to the end was behind by %v", w.behind)
	}
}

// TestShardFilter: shards of one partition have no children, and a filter that means
// nothing is refused.
func TestShardFilter(t *testing.T) {
	w := newWorld(t)
	ask := func(filter string) string { return fmt.Sprintf(`{"StreamArn":%q,"ShardFilter":%s}`, w.arn(0), filter) }
	var d struct {
		StreamDescription struct{ Shards []struct{ ShardId string } }
	}
	w.call("DescribeStream", ask(`{"Type":"CHILD_SHARDS","ShardId":"shardId-00000000000000001000-00000002"}`), &d)
	if len(d.StreamDescription.Shards) != 0 {
		t.Errorf("children %v", d.StreamDescription.Shards)
	}
	for _, filter := range []string{`{"Type":"PARENTS","ShardId":"shardId-0"}`, `{"Type":"CHILD_SHARDS"}`, `{"ShardId":"shardId-0"}`} {
		if text := w.answer("DescribeStream", ask(filter), http.StatusBadRequest); !strings.Contains(text, "ValidationException") {
			t.Errorf("%s: %s", filter, text)
		}
	}
}

func TestPurgeSparesReadersAtTheEndOfAClosedStream(t *testing.T) {
	w := newWorld(t)
	w.put("a")
	behind := fmt.Sprintf(`{"ShardIterator":%q}`, w.iterator(0, fromStart))
	var read page
	w.call("GetRecords", behind, &read)
	w.turn(false)
	w.turn(true)
	w.put("b")
	table, _ := w.store.Table("tab")
	purge := &command.Command{Kind: command.Trim, Trim: command.TrimRequest{Target: command.PurgeStream}}
	if res, err := w.store.Execute(t.Context(), table, purge); err != nil || res.Seq != 2 {
		t.Fatalf("purge: %+v, %v", res, err)
	}
	checkpoint := fmt.Sprintf(`"ShardIteratorType":"AFTER_SEQUENCE_NUMBER","SequenceNumber":%q`, read.Records[0].Dynamodb.SequenceNumber)
	for _, it := range []string{read.NextShardIterator, w.iterator(0, checkpoint), w.iterator(0, `"ShardIteratorType":"LATEST"`), w.iterator(0, fromStart)} {
		if ids, open := w.read(it); ids != "" || open {
			t.Errorf("read %q, open %v; want the end of the shard", ids, open)
		}
	}
	if got := w.answer("GetRecords", behind, http.StatusBadRequest); !strings.Contains(got, "TrimmedDataAccessException") {
		t.Errorf("a reader that missed a record got %s", got)
	}
}

func TestConsoleIsNoReader(t *testing.T) {
	w := newWorld(t)
	w.put("a")
	for client, want := range map[string]int{"console": 0, "": 1, "other": 1} {
		w.client, w.behind = client, nil
		var read page
		w.call("GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, w.iterator(0, fromStart)), &read)
		if len(read.Records) != 1 || len(w.behind) != want {
			t.Errorf("client %q read %d records in %d measured reads; want 1 in %d", client, len(read.Records), len(w.behind), want)
		}
	}
}
