package streams

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

func (s *Streams) getShardIterator(ctx context.Context, in *dynamodbstreams.GetShardIteratorInput) (*dynamodbstreams.GetShardIteratorOutput, error) {
	if err := checkPosition(in); err != nil {
		return nil, err
	}
	x, err := s.find(in.StreamArn)
	if err != nil {
		return nil, err
	}
	x, p, err := s.findShard(ctx, x, x.shardNumber(*in.ShardId))
	if err != nil {
		return nil, err
	}
	r, err := s.retained(ctx, x, p)
	if err != nil {
		return nil, err
	}
	it := iterator{Stream: x.arn, Group: p.ShardNumber(), Next: r.first}
	switch kind := in.ShardIteratorType; kind {
	case types.ShardIteratorTypeLatest:
		it.Next = r.end
	case types.ShardIteratorTypeAtSequenceNumber, types.ShardIteratorTypeAfterSequenceNumber:
		it.Next, err = r.seek(ctx, *in.SequenceNumber, kind == types.ShardIteratorTypeAfterSequenceNumber)
	case types.ShardIteratorTypeAtTimestamp:
		it.Next, err = r.since(ctx, in.Timestamp.UnixMilli())
	}
	if err != nil {
		return nil, err
	}
	if it.Through, err = r.readThrough(ctx, it.Next); err != nil {
		return nil, err
	}
	return &dynamodbstreams.GetShardIteratorOutput{ShardIterator: s.issue(it)}, nil
}

// checkPosition checks that a request has the parameters that its iterator type needs.
func checkPosition(in *dynamodbstreams.GetShardIteratorInput) error {
	var c validate.Set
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
