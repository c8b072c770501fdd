package streams

import (
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams/shard"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/limits"
)

const (
	// maxRecords and maxBytes bound a response.
	maxRecords = 1000
	maxBytes   = limits.MaxPageSize
	// recordOverhead is about the size of a record without its key and images.
	recordOverhead = 300
	// pollTimeout is how long GetRecords waits for a new record at the end of a shard. The partition responds as soon
	// as there is one. If it responds early without one, GetRecords polls again after lookEvery.
	pollTimeout = 200 * time.Millisecond
	lookEvery   = 5 * time.Millisecond
)

func trimmed() error {
	return awsjson.NewException("TrimmedDataAccessException", "The requested records are past the stream's retention period and have been trimmed")
}

// The response types of GetRecords mirror the SDK's, except that items keep their stored encoding.
type (
	recordsOutput struct {
		NextShardIterator *string
		Records           []record
		// ShardClosing, which DynamoDB lacks, marks an empty page of a shard whose children take writes
		// but are not listed yet. A live copy must not take it for the end of the stream.
		ShardClosing *bool
	}
	record struct {
		AwsRegion    string              `json:"awsRegion"`
		Dynamodb     streamRecord        `json:"dynamodb"`
		EventID      string              `json:"eventID"`
		EventName    types.OperationType `json:"eventName"`
		EventSource  string              `json:"eventSource"`
		EventVersion string              `json:"eventVersion"`
		UserIdentity *identity           `json:"userIdentity"`
	}
	streamRecord struct {
		ApproximateCreationDateTime time.Time
		Keys, NewImage, OldImage    item.Encoded
		SequenceNumber              string
		SizeBytes                   int64
		StreamViewType              types.StreamViewType
	}
	identity struct{ PrincipalId, Type string }
)

// serveRecords passes the request's memory account to getRecords in its context.
func (s *Streams) serveRecords(ctx context.Context, r *awsjson.Request, dst []byte) ([]byte, error) {
	return awsjson.Shaped(func(ctx context.Context, in *dynamodbstreams.GetRecordsInput) (*recordsOutput, error) {
		return s.getRecords(ctx, in, !awsjson.FromConsole(r.HTTP))
	})(budget.WithAccount(ctx, r.Use.Account()), r, dst)
}

func (s *Streams) getRecords(ctx context.Context, in *dynamodbstreams.GetRecordsInput, measured bool) (*recordsOutput, error) {
	start := time.Now()
	limit, err := limitOf(in.Limit, maxRecords)
	if err != nil {
		return nil, err
	}
	it, err := s.redeem(in.ShardIterator)
	if err != nil {
		return nil, err
	}
	x, err := s.find(&it.Stream)
	if err != nil {
		return nil, err
	}
	x, p, err := s.findShard(ctx, x, it.Group)
	if err != nil {
		return nil, err
	}
	if it.Next, err = s.resume(ctx, x, p, it); err != nil {
		return nil, err
	}
	found, end, err := s.read(ctx, x, p, it.Next, limit)
	if err != nil {
		return nil, err
	}
	out := &recordsOutput{Records: []record{}}
	for i := range found {
		r, err := s.record(x, p, &found[i])
		if err != nil {
			return nil, err
		}
		out.Records = append(out.Records, r)
		it.Next, it.Through = found[i].Seq+1, found[i].Millis
	}
	if end == 0 || it.Next < end || !s.confirmEnd(ctx, x, p) {
		out.NextShardIterator = s.issue(it)
		if end != 0 && len(found) == 0 {
			out.ShardClosing = new(true)
		}
	}
	if measured {
		s.report(x, out.Records, found, start)
	}
	return out, nil
}

func (s *Streams) report(x named, records []record, events []journal.Event, start time.Time) {
	behind := time.Duration(0)
	if len(events) > 0 {
		behind = max(0, s.Now().Sub(time.UnixMilli(events[len(events)-1].Millis)))
	}
	s.Observe(x.table.Name, behind)
	if s.Report == nil {
		return
	}
	read := usage.StreamRead{Table: x.table.Name, Label: x.stream.Label(), Records: len(records), Latency: time.Since(start)}
	for i := range records {
		read.Bytes += records[i].Dynamodb.SizeBytes
	}
	if len(events) > 0 {
		read.Age = max(0, s.Now().Sub(time.UnixMilli(events[0].Millis)))
	}
	s.Report(read)
}

// read reads a shard's records, starting at from. At the end of an open shard it waits briefly. end is the position
// at which the shard ends, or 0 while it is open.
func (s *Streams) read(ctx context.Context, x named, p *catalog.Partition, from uint64, limit int) (_ []journal.Event, end uint64, _ error) {
	trace.ExpectWait(ctx, pollTimeout)
	for until := time.Now().Add(pollTimeout); ; {
		events, err := budget.Read(ctx, budget.AccountOf(ctx), func() (journal.Events, int, error) {
			events, err := s.events(ctx, p, dispatch.EventsRequest{
				From: from, Limit: limit, MaxBytes: maxBytes, Wait: time.Until(until), Tail: x.stream.ID,
			})
			return events, dispatch.EventBytes(events) + len(events.Events)*recordOverhead, err
		})
		if err != nil {
			return nil, 0, err
		}
		finished := func(s layout.Stream) bool { return s.ID == x.stream.ID && s.End != 0 && from >= s.End }
		if from < events.First && !slices.ContainsFunc(events.Streams, finished) {
			return nil, 0, trimmed()
		}
		end = endOf(events.Streams, x.stream.ID)
		found := events.Events
		for end != 0 && len(found) > 0 && found[len(found)-1].Seq >= end {
			found = found[:len(found)-1]
		}
		if len(found) > 0 || end != 0 {
			return found, end, nil
		}
		if time.Until(until) <= lookEvery {
			return nil, 0, nil
		}
		if !loop.Sleep(ctx, lookEvery) {
			return nil, 0, context.Cause(ctx)
		}
	}
}

// endOf returns the end position of a stream that has had records, or 0 while it is open. A stream that the
// partition no longer lists ended before all remaining records.
func endOf(streams []layout.Stream, id uint64) uint64 {
	for _, s := range streams {
		if s.ID == id {
			return s.End
		}
	}
	return 1
}

// record converts an event to the API's stream record.
func (s *Streams) record(x named, p *catalog.Partition, e *journal.Event) (record, error) {
	from, err := shard.NewRecord(x.table, p, e)
	r := record{
		AwsRegion: s.Region, EventID: from.EventID, EventName: types.OperationType(from.EventName),
		EventSource: shard.EventSource, EventVersion: shard.EventVersion,
		Dynamodb: streamRecord{
			ApproximateCreationDateTime: time.UnixMilli(e.Millis).Truncate(time.Second),
			Keys:                        from.Keys, NewImage: e.New, OldImage: e.Old,
			SequenceNumber: from.SequenceNumber, SizeBytes: from.SizeBytes,
			StreamViewType: types.StreamViewType(x.stream.View),
		},
	}
	if e.Expired {
		r.UserIdentity = &identity{PrincipalId: shard.TTLPrincipal, Type: shard.TTLType}
	}
	return r, err
}
