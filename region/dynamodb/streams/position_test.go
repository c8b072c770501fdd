package streams_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/region/auth/access"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams"
	"github.com/roundtabledb/roundtable/storage/command"
)

type describedShard struct {
	ShardId             string
	SequenceNumberRange struct{ StartingSequenceNumber, EndingSequenceNumber string }
}

func (w *world) shards(request string) []describedShard {
	w.Helper()
	var d struct {
		StreamDescription struct{ Shards []describedShard }
	}
	w.call("DescribeStream", request, &d)
	return d.StreamDescription.Shards
}

// onlyShard describes the shard of a stream.
func (w *world) onlyShard(stream int) describedShard {
	w.Helper()
	return w.shards(fmt.Sprintf(`{"StreamArn":%q}`, w.arn(stream)))[0]
}

func at(number string) string {
	return fmt.Sprintf(`"ShardIteratorType":"AT_SEQUENCE_NUMBER","SequenceNumber":%q`, number)
}

func after(number string) string {
	return fmt.Sprintf(`"ShardIteratorType":"AFTER_SEQUENCE_NUMBER","SequenceNumber":%q`, number)
}

func (w *world) expectRecords(want string, wantOpen bool, iterators ...string) {
	w.Helper()
	for i, it := range iterators {
		if ids, open := w.read(it); ids != want || open != wantOpen {
			w.Errorf("iterator %d reads %q, open %v; want %q, open %v", i, ids, open, want, wantOpen)
		}
	}
}

func (w *world) expectError(want, operation, body string) {
	w.Helper()
	if got := w.answer(operation, body, http.StatusBadRequest); !strings.Contains(got, want) {
		w.Errorf("%s %s: got %s, want %s", operation, body, got, want)
	}
}

func TestStartingSequenceNumberSkipsNothing(t *testing.T) {
	w := newWorld(t)
	// The second stream starts in the middle of the partition's events.
	for stream, id := range []string{"a", "b"} {
		start := w.onlyShard(stream).SequenceNumberRange.StartingSequenceNumber
		whileEmpty := []string{w.iterator(stream, at(start)), w.iterator(stream, after(start))}
		w.put(id)
		w.turn(false)
		w.expectRecords(id, false, append(whileEmpty, w.iterator(stream, at(start)), w.iterator(stream, after(start)))...)
		numbers := w.onlyShard(stream).SequenceNumberRange
		if numbers.StartingSequenceNumber != start {
			t.Errorf("the start has moved from %s to %s", start, numbers.StartingSequenceNumber)
		}
		w.expectRecords(id, false, w.iterator(stream, at(numbers.EndingSequenceNumber)))
		w.expectRecords("", false, w.iterator(stream, after(numbers.EndingSequenceNumber)))
		w.turn(true)
	}

	// A shard that was closed while empty does not show the next stream's records.
	w.turn(false)
	w.turn(true)
	w.put("c")
	empty := w.onlyShard(2).SequenceNumberRange
	for _, number := range []string{empty.StartingSequenceNumber, empty.EndingSequenceNumber} {
		w.expectRecords("", false, w.iterator(2, at(number)), w.iterator(2, after(number)))
	}

	last := w.onlyShard(3)
	start := last.SequenceNumberRange.StartingSequenceNumber
	request := func(position string) string {
		return fmt.Sprintf(`{"StreamArn":%q,"ShardId":%q,%s}`, w.arn(3), last.ShardId, position)
	}
	for _, position := range []string{"00000000000000000004", "00099999999999999999", "99999999999999999999"} {
		w.expectError("ValidationException", "GetShardIterator", request(after(start[:len(start)-20]+position)))
	}
	table, _ := w.store.Table("tab")
	purge := &command.Command{Kind: command.Trim, Trim: command.TrimRequest{Target: command.PurgeStream}}
	if res, err := w.store.Execute(t.Context(), table, purge); err != nil || res.Err != nil {
		t.Fatalf("purge: %+v, %v", res, err)
	}
	w.expectError("TrimmedDataAccessException", "GetShardIterator", request(at(start)))
	w.expectError("TrimmedDataAccessException", "GetShardIterator", request(after(start)))
}

func TestStartingSequenceNumberOfChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLineage(t)
		parent := l.start(2)
		l.split(2, 4)
		l.expectRecords("", false, parent)
		children := l.shards(l.request(0, l.childrenOf(2)))
		if len(children) != 2 {
			t.Fatalf("children: %v", children)
		}
		for i, child := range children {
			start := child.SequenceNumberRange.StartingSequenceNumber
			for _, position := range []string{at(start), after(start)} {
				var out struct{ ShardIterator string }
				l.call("GetShardIterator", l.request(0, fmt.Sprintf(`,"ShardId":%q,%s`, child.ShardId, position)), &out)
				// The clock stands still, so equal positions have equal iterators.
				if want := l.start(4 + i); out.ShardIterator != want {
					t.Errorf("%s: got %s, want TRIM_HORIZON's %s", position, out.ShardIterator, want)
				}
			}
		}
	})
}

func TestIteratorWithoutARNIsAccepted(t *testing.T) {
	w := newWorld(t)
	bare := strings.TrimPrefix(w.iterator(0, fromStart), w.arn(0)+"|")
	w.put("a")
	var p page
	w.call("GetRecords", fmt.Sprintf(`{"ShardIterator":%q}`, bare), &p)
	if strings.Contains(bare, "|") || len(p.Records) != 1 || !strings.HasPrefix(p.NextShardIterator, w.arn(0)+"|") {
		t.Errorf("%s returns %+v", bare, p)
	}
}

func TestIteratorPrefixMustNameItsStream(t *testing.T) {
	w := newWorld(t)
	w.turn(false)
	w.turn(true)
	_, payload, _ := strings.Cut(w.iterator(0, fromStart), "|")
	needs := streams.New(streams.Options{}).Operations().Needs()["DynamoDBStreams_20120810.GetRecords"]
	body := func(it string) string { return fmt.Sprintf(`{"ShardIterator":%q}`, it) }
	for _, it := range []string{payload, w.arn(0) + "|" + payload} {
		if got, err := needs([]byte(body(it))); err != nil || len(got) != 1 || got[0].Resource != access.Resource(w.arn(0)) {
			t.Errorf("%s needs %+v, %v", it, got, err)
		}
	}
	for _, it := range []string{
		w.arn(1) + "|" + payload, w.arn(1) + "|" + w.arn(0) + "|" + payload, "|" + payload, w.arn(0) + "|", w.arn(0),
		payload + strings.Repeat("\n", 2048), // base64 ignores line breaks
	} {
		if got, err := needs([]byte(body(it))); err == nil {
			t.Errorf("%s needs only %+v", it, got)
		}
		w.expectError("Invalid ShardIterator", "GetRecords", body(it))
	}
}
