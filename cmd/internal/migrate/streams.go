package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

const (
	streamsPrefix   = "DynamoDBStreams_20120810."
	trimmedData     = "TrimmedDataAccessException"
	expiredIterator = "ExpiredIteratorException"

	// describeInterval leaves half of AWS's 10 DescribeStream calls per second to other readers.
	describeInterval = 200 * time.Millisecond
	// awsPollInterval is the rate at which Lambda reads a shard.
	awsPollInterval = 250 * time.Millisecond
)

// errGap means that the copy can never be completed from its checkpoint.
var errGap = errors.New("changes may be lost")

// errClosing comes with an empty page of a Roundtable shard whose children are not listed yet.
var errClosing = errors.New("the shard is splitting")

func isStreamsOperation(name string) bool {
	return name == "DescribeStream" || name == "GetShardIterator" || name == "GetRecords"
}

// callJSON is call for plain structs and maps.
func (c *Client) callJSON(ctx context.Context, operation string, input, output any) error {
	body, err := json.Marshal(input)
	if err == nil {
		body, err = c.call(ctx, operation, body)
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, output); err != nil {
		return c.malformed(operation, err)
	}
	return nil
}

type listedShard struct {
	ShardID, ParentShardID string
	SequenceNumberRange    struct{ StartingSequenceNumber, EndingSequenceNumber string }
}

// listShards returns all shards of an enabled stream, or only the children of parent if that is set.
// Its pages are not one snapshot.
func (c *Client) listShards(ctx context.Context, arn, parent string) (shards []listedShard, pages int, _ error) {
	in := map[string]any{"StreamArn": arn}
	if parent != "" {
		in["ShardFilter"] = map[string]any{"Type": types.ShardFilterTypeChildShards, "ShardId": parent}
	}
	for pages = 1; ; pages++ {
		var out struct {
			StreamDescription struct {
				StreamStatus         types.StreamStatus
				Shards               []listedShard
				LastEvaluatedShardID string
			}
		}
		if !loop.Sleep(ctx, c.describeDelay()) {
			return nil, 0, context.Cause(ctx)
		}
		if err := c.callJSON(ctx, "DescribeStream", in, &out); err != nil {
			return nil, 0, err
		}
		d := out.StreamDescription
		if d.StreamStatus != types.StreamStatusEnabled {
			return nil, 0, fmt.Errorf("stream %s is %s, not ENABLED", arn, d.StreamStatus)
		}
		if parent != "" && slices.ContainsFunc(d.Shards, func(l listedShard) bool { return l.ParentShardID != parent }) {
			return nil, 0, errors.New("the source ignores ShardFilter")
		}
		if shards = append(shards, d.Shards...); d.LastEvaluatedShardID == "" {
			return shards, pages, nil
		}
		in["ExclusiveStartShardId"] = d.LastEvaluatedShardID
	}
}

// describeDelay reserves the next DescribeStream call, and returns the time until then.
func (c *Client) describeDelay() time.Duration {
	c.describing.Lock()
	defer c.describing.Unlock()
	at := later(time.Now(), c.nextDescribe)
	c.nextDescribe = at.Add(describeInterval)
	return time.Until(at)
}

// seek is a place in a shard, in the terms of GetShardIterator.
type seek struct {
	ShardIteratorType types.ShardIteratorType
	SequenceNumber    string `json:",omitempty"`
	Timestamp         int64  `json:",omitempty"`
}

func seekAt(sequence string) seek {
	return seek{ShardIteratorType: types.ShardIteratorTypeAtSequenceNumber, SequenceNumber: sequence}
}

func (c *Client) shardIterator(ctx context.Context, arn, shard string, to seek) (string, error) {
	in := struct {
		StreamArn string
		ShardID   string `json:"ShardId"`
		seek
	}{arn, shard, to}
	var out struct{ ShardIterator string }
	err := c.callJSON(ctx, "GetShardIterator", in, &out)
	if err == nil && out.ShardIterator == "" {
		err = c.malformed("GetShardIterator", errors.New("no ShardIterator"))
	}
	return out.ShardIterator, err
}

// record is a stream record. Its change has no image if the stream's view type has none.
type record struct {
	change
	sequence string
	// created is by the source's clock, rounded down to a second.
	created        time.Time
	removed, byTTL bool
}

// getRecords returns a page, and the next iterator unless the shard has ended.
func (c *Client) getRecords(ctx context.Context, iterator string) (records []record, next string, _ error) {
	body, err := c.call(ctx, "GetRecords", append(awsjson.AppendString([]byte(`{"Limit":1000,"ShardIterator":`), iterator), '}'))
	if err != nil {
		return nil, "", err
	}
	r := awsjson.NewReader(body)
	for r.Struct("GetRecordsOutput") {
		switch string(r.Name()) {
		case "NextShardIterator":
			next = r.Text().Value
		case "ShardClosing":
			r.Skip()
			err = errClosing
		case "Records":
			for r.List() {
				records = append(records, readRecord(r))
			}
		default:
			r.Skip()
		}
	}
	if err := r.End(); err != nil {
		return nil, "", c.malformed("GetRecords", err)
	}
	return records, next, err
}

func readRecord(r *awsjson.Reader) (rec record) {
	var invalid error
	for r.Struct("Record") {
		switch string(r.Name()) {
		case "eventName":
			rec.removed = r.Text().Value == string(types.OperationTypeRemove)
		case "userIdentity":
			rec.byTTL = len(r.TextMap()) > 0
		case "dynamodb":
			for r.Struct("StreamRecord") {
				invalid = cmp.Or(invalid, rec.readMember(r))
			}
		default:
			r.Skip()
		}
	}
	if invalid != nil || rec.key == nil || rec.sequence == "" || rec.created.IsZero() {
		r.Fail(cmp.Or(invalid, errors.New("a record lacks its keys, sequence number or time")))
	}
	if rec.removed {
		rec.image = nil
	}
	return rec
}

func (rec *record) readMember(r *awsjson.Reader) (err error) {
	switch string(r.Name()) {
	case "Keys":
		rec.key, err = r.Item()
	case "NewImage":
		rec.image, err = r.Item()
	case "SequenceNumber":
		rec.sequence = r.Text().Value
	case "ApproximateCreationDateTime":
		var seconds float64
		seconds, err = strconv.ParseFloat(string(r.Raw()), 64)
		rec.created = time.Unix(int64(seconds), 0)
	default:
		r.Skip()
	}
	return err
}
