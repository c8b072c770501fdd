package migrate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// streamLatency is the round trip to a rollingStream.
const streamLatency = 100 * time.Millisecond

// rollingStream is the Streams API of a table with many partitions, with the limits that AWS documents: 100 shards
// in a page, 10 DescribeStream calls in a second, iterators for 15 minutes and shards for 24 hours.
// Key k belongs to partition k modulo their number.
type rollingStream struct {
	table *fakeAWS
	// filter is "ignored" or "refused" for a server without ShardFilter.
	filter string

	mu        sync.Mutex
	shards    []*rollingShard
	open      [][]*rollingShard // by partition; two after a split
	sequence  int
	describes []time.Time
	streamCalls
}

type streamCalls struct{ pages, lookups, reads, expired, limited, inFlight, mostInFlight int }

type rollingShard struct {
	index, first    int
	id              string
	parent          *rollingShard
	children        []*rollingShard
	visible, closed time.Time
	records         []object
	// finished means that a reader has been told of the shard's end, or that the shard precedes the copy.
	finished bool
}

func newRollingStream(l *live, partitions int) *rollingStream {
	s := &rollingStream{table: l.from, open: make([][]*rollingShard, partitions)}
	for p := range s.open {
		s.open[p] = []*rollingShard{s.addShard(nil, 0)}
	}
	for range 6 {
		time.Sleep(4 * time.Hour)
		s.rollAll()
	}
	for _, shard := range s.shards {
		shard.finished = !shard.closed.IsZero()
	}
	l.job.Source.clock.transport = s
	return s
}

func (s *rollingStream) addShard(parent *rollingShard, delay time.Duration) *rollingShard {
	s.sequence++
	shard := &rollingShard{index: len(s.shards), first: s.sequence, parent: parent, visible: time.Now().Add(delay)}
	shard.id = fmt.Sprintf("shardId-%020d-0a1b2c3d", shard.index)
	if s.shards = append(s.shards, shard); parent != nil {
		parent.children, parent.closed = append(parent.children, shard), time.Now()
	}
	return shard
}

// roll gives each open shard of a partition one child for each delay, after which that child is listed.
func (s *rollingStream) roll(partition int, delays ...time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var children []*rollingShard
	for _, parent := range s.open[partition] {
		for _, delay := range delays {
			children = append(children, s.addShard(parent, delay))
		}
	}
	s.open[partition] = children
}

func (s *rollingStream) rollAll() {
	for p := range s.open {
		s.roll(p, 0)
	}
}

// write changes both items of a partition, which a split puts into different shards.
func (s *rollingStream) write(partition int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for half := range 2 {
		s.sequence++
		key, value, open := partition+half*len(s.open), number(s.sequence), s.open[partition]
		s.table.with(func() { s.table.items[key] = value })
		shard := open[half%len(open)]
		shard.records = append(shard.records, object{"eventName": "MODIFY", "dynamodb": object{
			"Keys": itemOf(key, ""), "NewImage": itemOf(key, value), "SequenceNumber": sequenceNumber(s.sequence), "ApproximateCreationDateTime": time.Now().Unix(),
		}})
	}
}

func (s *rollingStream) writeAll() {
	for p := range s.open {
		s.write(p)
	}
}

func sequenceNumber(n int) string { return fmt.Sprintf("%026d", n) }

// calls returns the counts since its last call.
func (s *rollingStream) calls() streamCalls {
	s.mu.Lock()
	defer s.mu.Unlock()
	calls := s.streamCalls
	s.streamCalls = streamCalls{inFlight: calls.inFlight}
	return calls
}

type streamRequest struct {
	ShardID, ShardIterator, ShardIteratorType, SequenceNumber, ExclusiveStartShardID string
	ShardFilter                                                                      *struct{ Type, ShardID string }
}

func (s *rollingStream) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/streams" {
		return s.table.RoundTrip(r)
	}
	var in streamRequest
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.inFlight++
	s.mostInFlight = max(s.mostInFlight, s.inFlight)
	var out object
	switch strings.TrimPrefix(r.Header.Get("X-Amz-Target"), streamsPrefix) {
	case "DescribeStream":
		out = s.describe(in)
	case "GetShardIterator":
		out = s.iterator(in)
	default:
		out = s.records(in)
	}
	s.mu.Unlock()
	time.Sleep(streamLatency)
	s.mu.Lock()
	s.inFlight--
	s.mu.Unlock()
	body, err := json.Marshal(out)
	response := &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(bytes.NewReader(body))}
	if out["__type"] != nil {
		response.StatusCode = http.StatusBadRequest
	}
	return response, err
}

func (s *rollingStream) shard(id string) *rollingShard {
	index, _ := strconv.Atoi(strings.Split(id, "-")[1])
	return s.shards[index]
}

func (s *rollingShard) isTrimmed() bool {
	return !s.closed.IsZero() && time.Since(s.closed) > streamRetention
}

func (s *rollingStream) describe(in streamRequest) object {
	if s.describes = append(s.describes, time.Now()); len(s.describes) > 10 && time.Since(s.describes[len(s.describes)-11]) < time.Second {
		s.limited++
		return exception("LimitExceededException")
	}
	candidates := s.shards
	switch {
	case in.ShardFilter == nil:
		s.pages++
	case s.filter == "refused" || in.ShardFilter.Type != "CHILD_SHARDS":
		s.lookups++
		return exception("ValidationException")
	case s.filter == "ignored":
		s.lookups++
	default:
		s.lookups++
		candidates = s.shard(in.ShardFilter.ShardID).children
	}
	d, page := object{"StreamStatus": "ENABLED"}, []listedShard{}
	for _, shard := range candidates {
		if shard.id <= in.ExclusiveStartShardID || shard.isTrimmed() || shard.visible.After(time.Now()) {
			continue
		}
		if len(page) == 100 {
			d["LastEvaluatedShardId"] = page[99].ShardID
			break
		}
		l := listedShard{ShardID: shard.id}
		if l.SequenceNumberRange.StartingSequenceNumber = sequenceNumber(shard.first); !shard.closed.IsZero() {
			l.SequenceNumberRange.EndingSequenceNumber = sequenceNumber(shard.children[0].first - 1)
		}
		if shard.parent != nil {
			l.ParentShardID = shard.parent.id
		}
		page = append(page, l)
	}
	d["Shards"] = page
	return object{"StreamDescription": d}
}

func (s *rollingShard) iteratorAt(at int) string {
	return s.id + " " + strconv.Itoa(at) + " " + strconv.FormatInt(time.Now().Unix(), 10)
}

func (s *rollingStream) iterator(in streamRequest) object {
	shard := s.shard(in.ShardID)
	at, found := slices.BinarySearchFunc(shard.records, in.SequenceNumber, func(r object, sequence string) int {
		return strings.Compare(r["dynamodb"].(object)["SequenceNumber"].(string), sequence)
	})
	switch {
	case shard.isTrimmed():
		return exception(notFound)
	case shard.parent != nil && !shard.parent.finished:
		s.table.t.Errorf("shard %s is read before its parent", shard.id)
	case in.ShardIteratorType == "AT_TIMESTAMP":
		return exception("ValidationException")
	case in.ShardIteratorType == "LATEST":
		at = len(shard.records)
	case in.ShardIteratorType == "AFTER_SEQUENCE_NUMBER" && found:
		at++
	}
	return object{"ShardIterator": shard.iteratorAt(at)}
}

func (s *rollingStream) records(in streamRequest) object {
	fields := strings.Fields(in.ShardIterator)
	shard := s.shard(fields[0])
	at, _ := strconv.Atoi(fields[1])
	if issued, _ := strconv.ParseInt(fields[2], 10, 64); time.Since(time.Unix(issued, 0)) > 15*time.Minute {
		s.expired++
		return exception(expiredIterator)
	}
	s.reads++
	out := object{"Records": shard.records[at:]}
	if shard.closed.IsZero() {
		out["NextShardIterator"] = shard.iteratorAt(len(shard.records))
	} else {
		shard.finished = true
	}
	return out
}

// awaitCopy waits until the target equals the source, and fails if that takes longer than limit.
func (l *live) awaitCopy(what string, limit time.Duration) {
	l.Helper()
	began := time.Now()
	for !maps.Equal(l.from.snapshot(), l.to.snapshot()) {
		if time.Sleep(500 * time.Millisecond); time.Since(began) > limit {
			l.Fatalf("%s: the target is still behind after %v", what, limit)
		}
	}
	l.Logf("%s: current after %v", what, time.Since(began))
}

func TestFollowThousandPartitions(t *testing.T) {
	runLive(t, "with 7,000 shards", func(l *live) {
		s := newRollingStream(l, 1000)
		s.writeAll()
		l.job.Parallel = 8
		l.start()
		time.Sleep(27*time.Second + siblingTimeout)
		s.writeAll()
		l.awaitCopy("the start", 10*time.Second)
		if calls := s.calls(); calls.pages != 3*70 || calls.limited > 0 {
			l.Errorf("the start: %+v", calls)
		}

		// One shard after another rolls over, or splits into children that are listed late.
		began := time.Now()
		for p, delays := range [][]time.Duration{{0}, {0}, {3 * time.Second}, {0, 0}, {0, 4 * time.Second}} {
			s.write(p)
			s.roll(p, delays...)
			s.write(p)
			l.awaitCopy(fmt.Sprint("children after ", delays), 3*time.Second+3*slices.Max(delays))
		}
		most := int(time.Since(began)/streamLatency+1) * shardRequests
		if calls := s.calls(); calls.pages > 0 || calls.lookups > 5*7 || calls.reads > most || calls.mostInFlight > shardRequests+1 {
			l.Errorf("single rollovers: %+v", calls)
		}

		s.writeAll()
		s.rollAll()
		s.writeAll()
		l.awaitCopy("all shards at once", 25*time.Second)
		if calls := s.calls(); calls.pages+calls.lookups > 130 || calls.limited > 0 || calls.mostInFlight > shardRequests+2 {
			l.Errorf("all shards at once: %+v", calls)
		}

		l.stop()
		for range 2 {
			time.Sleep(4 * time.Hour)
			s.writeAll()
			s.rollAll()
		}
		s.writeAll()
		l.start()
		l.awaitCopy("after eight hours", 30*time.Second)
		if calls := s.calls(); calls.expired < 1000 || calls.pages+calls.lookups > 160 || calls.limited > 0 {
			l.Errorf("after eight hours: %+v", calls)
		}
		info, err := os.Stat(l.job.Checkpoint)
		if l.expect(err, ""); info.Size() > 2<<20 {
			l.Errorf("the checkpoint has %d bytes", info.Size())
		}
		l.cutover.Verify = VerifySample
		l.finish() // which needs a lag of at most readyLag
	})
}

func TestFollowWithoutShardFilter(t *testing.T) {
	for _, filter := range []string{"ignored", "refused"} {
		runLive(t, filter, func(l *live) {
			s := newRollingStream(l, 20)
			s.filter = filter
			l.start()
			for p := range 3 {
				s.write(p)
				s.roll(p, 0, time.Second)
				s.write(p)
				l.awaitCopy("a split", 5*time.Second)
			}
			if l.finish(); s.calls().lookups != 1 {
				l.Error("the filter was not tried exactly once")
			}
		})
	}
}

func TestMissingChildEndsTheCopy(t *testing.T) {
	runLive(t, "but a late one does not", func(l *live) {
		s := newRollingStream(l, 2)
		l.start()
		s.roll(0, holeTimeout-10*time.Second)
		s.write(0)
		l.expect(l.cutover.Run(l.Context()), "list of shards is incomplete")
		l.awaitCopy("a late child", holeTimeout)
		s.roll(1, time.Hour)
		l.wait("has ended without a successor")
	})
}

func TestCutoverFindsALateSibling(t *testing.T) {
	// The second child is listed between two regular lookups: before the request, or within Settle of it. The
	// last one comes after the lookups have ended.
	for _, c := range []struct{ listed, requested time.Duration }{
		{7 * time.Second, 8 * time.Second}, {3 * time.Second, 1500 * time.Millisecond}, {46 * time.Second, 46500 * time.Millisecond},
	} {
		runLive(t, fmt.Sprint("after ", c.listed), func(l *live) {
			s := newRollingStream(l, 100)
			l.start()
			time.Sleep(5 * time.Second)
			s.roll(0, 0, c.listed)
			s.write(0)
			time.Sleep(c.requested)
			l.cutover.Verify = VerifySample
			l.expect(l.cutover.Run(l.Context()), "")
			if l.wait(""); !maps.Equal(l.from.snapshot(), l.to.snapshot()) {
				l.Error("the cutover has lost the write to the second child")
			}
		})
	}
}
