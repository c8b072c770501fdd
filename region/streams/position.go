package streams

import (
	"context"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/dispatch"
	"github.com/roundtabledb/roundtable/region/awsjson"
	"github.com/roundtabledb/roundtable/region/constraint"
	"github.com/roundtabledb/roundtable/region/pipeline/shard"
	"github.com/roundtabledb/roundtable/storage/machine"
)

func (s *Streams) getShardIterator(ctx context.Context, in *dynamodbstreams.GetShardIteratorInput) (*dynamodbstreams.GetShardIteratorOutput, error) {
	if err := checkPosition(in); err != nil {
		return nil, err
	}
	x, err := s.find(in.StreamArn)
	if err != nil {
		return nil, err
	}
	x, p, err := s.findShard(ctx, x, x.hasID(*in.ShardId))
	if err != nil {
		return nil, err
	}
	span, events, err := s.span(ctx, x, p)
	if err != nil {
		return nil, err
	}
	first, end := max(span.First, events.First), events.Next
	if span.End != 0 {
		first, end = min(first, span.End), span.End // a purge may have gone on into a later stream
	}
	next := first
	switch in.ShardIteratorType {
	case types.ShardIteratorTypeLatest:
		next = end
	case types.ShardIteratorTypeAtSequenceNumber, types.ShardIteratorTypeAfterSequenceNumber:
		if next, err = seek(p, span, end, in); err == nil && next < first {
			err = trimmed()
		}
	case types.ShardIteratorTypeAtTimestamp:
		next, err = s.since(ctx, p, first, end, in.Timestamp.UnixMilli())
	}
	if err != nil {
		return nil, err
	}
	it := iterator{Stream: x.arn, Group: p.ShardNumber(), Next: next, legacy: s.mayHaveLegacyNodes()}
	return &dynamodbstreams.GetShardIteratorOutput{ShardIterator: s.issue(it)}, nil
}

// checkPosition checks that a request has the parameters that its iterator type needs.
func checkPosition(in *dynamodbstreams.GetShardIteratorInput) error {
	var c constraint.Set
	kind := in.ShardIteratorType
	c.Present(in.ShardId != nil, "shardId")
	c.Present(kind != "", "shardIteratorType")
	c.Enum(awsjson.Text{Set: kind != "", Value: string(kind)}, "shardIteratorType",
		[]string{"AFTER_SEQUENCE_NUMBER", "LATEST", "AT_SEQUENCE_NUMBER", "TRIM_HORIZON", "AT_TIMESTAMP"})
	if err := c.Err(); err != nil {
		return err
	}
	byNumber := kind == types.ShardIteratorTypeAtSequenceNumber || kind == types.ShardIteratorTypeAfterSequenceNumber
	switch {
	case byNumber && in.SequenceNumber == nil:
		return awsjson.Validationf("SequenceNumber must be specified for this ShardIteratorType")
	case !byNumber && in.SequenceNumber != nil:
		return awsjson.Validationf("SequenceNumber must not be specified for the ShardIteratorType %s", kind)
	case kind == types.ShardIteratorTypeAtTimestamp && in.Timestamp == nil:
		return awsjson.Validationf("Timestamp must be specified for the ShardIteratorType AT_TIMESTAMP")
	}
	return nil
}

// startOf returns the event number in a shard's StartingSequenceNumber. It precedes the first record,
// so that reading after it skips nothing, whenever that record arrives. Events are numbered from 1.
func startOf(span machine.Stream) uint64 { return max(span.First, 1) - 1 }

// seek returns the event to read first, at or after a request's sequence number. end is the number
// that follows the shard's newest event.
func seek(p *catalog.Partition, span machine.Stream, end uint64, in *dynamodbstreams.GetShardIteratorInput) (uint64, error) {
	event, err := eventOf(p, *in.SequenceNumber)
	after := in.ShardIteratorType == types.ShardIteratorTypeAfterSequenceNumber
	switch {
	case err != nil:
		return 0, err
	case event == startOf(span):
		return span.First, nil
	case event == span.First && event == end:
		// Earlier releases list this as the start of an empty shard, and as its end.
		return event, nil
	case event > end || after && event == end:
		return 0, awsjson.Validationf("Invalid SequenceNumber: it is beyond the latest record of the shard")
	case after:
		return event + 1, nil
	}
	return event, nil
}

// eventOf is the number of the event that has a sequence number.
func eventOf(p *catalog.Partition, number string) (uint64, error) {
	digits, ok := strings.CutPrefix(number, strings.TrimSuffix(shard.SequenceNumber(p, 0), "00000000000000000000"))
	event, err := strconv.ParseUint(digits, 10, 64)
	if !ok || err != nil || len(digits) != 20 {
		return 0, awsjson.Validationf("Invalid SequenceNumber: %s", number)
	}
	return event, nil
}

// since is the first event that did not happen before a time: their times never fall.
func (s *Streams) since(ctx context.Context, p *catalog.Partition, first, end uint64, millis int64) (uint64, error) {
	for first < end {
		middle := first + (end-first)/2
		found, err := s.events(ctx, p, dispatch.EventsRequest{From: middle, Limit: 1, MaxBytes: 1})
		if err != nil {
			return 0, err
		}
		if len(found.Events) == 0 || found.Events[0].Millis >= millis {
			end = middle
		} else {
			first = middle + 1
		}
	}
	return first, nil
}
