package trigger

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"sort"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/region/destination"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams/shard"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// Lambda's reasons for discarding records.
const (
	retriesExhausted = "RetryAttemptsExhausted"
	ageExceeded      = "RecordAgeExceeded"
	sizeExceeded     = "MaximumPayloadSizeExceeded"
)

// The prefix leaves room for the rest of a key.
var bucketARN = regexp.MustCompile(`^arn:aws[a-z-]*:s3:::([^/]+)(?:/(.{0,200}))?$`)

// parseOnFailure returns the bucket of an on-failure destination, and the start of its keys.
func parseOnFailure(arn string) (bucket, prefix string, _ error) {
	parts := bucketARN.FindStringSubmatch(arn)
	if parts == nil {
		return "", "", errors.New("only an S3 bucket is supported, as arn:aws:s3:::bucket or arn:aws:s3:::bucket/prefix")
	}
	if prefix = "aws/lambda"; parts[2] != "" {
		prefix = strings.TrimSuffix(parts[2], "/") + "/" + prefix
	}
	return parts[1], prefix, nil
}

// failureStore opens the bucket that parseOnFailure returns.
func (s *Service) failureStore(arn string) (_ objstore.Store, prefix string, _ error) {
	bucket, prefix, err := parseOnFailure(arn)
	if err != nil {
		return nil, "", err
	}
	store, err := s.opts.Stores.Bucket(bucket, prefix, objstore.BucketOptions{})
	return store, prefix, err
}

// toDiscard returns how many records at the start of a batch must not be sent, and why.
func (l *lane) toDiscard(c *config, b *batch, a attempt) (count int, condition string) {
	switch {
	case c.exhausted(a):
		return len(b.records), retriesExhausted
	case b.oversized():
		return 1, sizeExceeded
	case c.MaximumRecordAgeInSeconds == Unlimited:
		return 0, ""
	}
	// Our own delays, such as a failover, must not cost a record its first attempt. Unless the function
	// has held it up, it is too old only if it already was when the mapping was created or resumed.
	asOf := c.started()
	if a.invocations > 0 || l.blocked >= c.maxAge() {
		asOf = l.service.now()
	}
	oldest := asOf.Add(-c.maxAge()).UnixMilli()
	return sort.Search(len(b.records), func(i int) bool { return b.records[i].millis >= oldest }), ageExceeded
}

func (c *config) maxAge() time.Duration {
	return time.Duration(c.MaximumRecordAgeInSeconds) * time.Second
}

// window returns the batching window. It leaves half of the maximum age for retries.
func (c *config) window() time.Duration {
	window := time.Duration(c.MaximumBatchingWindowInSeconds) * time.Second
	if c.MaximumRecordAgeInSeconds == Unlimited {
		return window
	}
	return min(window, c.maxAge()/2)
}

// discard skips the first count records of a batch, once the on-failure destination has them.
func (l *lane) discard(ctx context.Context, c *config, b *batch, count int, condition string, a attempt) error {
	if c.OnFailure != "" {
		if err := l.storeFailure(ctx, c, b, count, condition, a); err != nil {
			return fmt.Errorf("failed to write to the on-failure destination: %w", destination.RedactSDK(err))
		}
	}
	l.mapping.discarded.Add(uint64(count))
	l.setProblem(fmt.Errorf("records were discarded: %s", condition))
	l.retrying.Store(false)
	l.pause.Reset()
	if count < len(b.records) {
		l.advance(b.records[count].seq)
	} else {
		l.advance(b.end)
	}
	return nil
}

func (l *lane) storeFailure(ctx context.Context, c *config, b *batch, count int, condition string, a attempt) error {
	store, prefix, err := l.service.failureStore(c.OnFailure)
	if err != nil {
		return err
	}
	type object = map[string]any
	now, shardID := l.service.now().UTC(), shard.ID(&c.Stream, l.span.shard)
	first, last := b.records[0], b.records[count-1]
	failure := object{
		"version": "1.0", "timestamp": now.Format("2006-01-02T15:04:05.000Z"),
		"requestContext": object{
			"requestId": cmp.Or(a.last.RequestID, uuid.NewString()), "functionArn": c.Function,
			"condition": condition, "approximateInvokeCount": a.invocations,
		},
		"responseContext": nil,
		"DDBStreamBatchInfo": object{
			"shardId": shardID, "startSequenceNumber": first.sequenceNumber, "endSequenceNumber": last.sequenceNumber,
			"approximateArrivalOfFirstRecord": time.UnixMilli(first.millis).UTC().Format(time.RFC3339),
			"approximateArrivalOfLastRecord":  time.UnixMilli(last.millis).UTC().Format(time.RFC3339),
			"batchSize":                       count, "streamArn": c.EventSourceARN,
		},
		"payload": string(b.event(count)),
	}
	if a.invocations > 0 {
		response := object{"statusCode": a.last.StatusCode, "executedVersion": a.last.ExecutedVersion, "functionError": nil}
		if failure["responseContext"] = response; a.last.FunctionError != "" {
			response["functionError"] = a.last.FunctionError
		}
	}
	body, err := json.Marshal(failure)
	if err != nil {
		return err
	}
	key := fmt.Sprintf("%s/%s/%s/%s-%s", prefix, c.UUID, shardID, now.Format("2006/01/02/2006-01-02T15.04.05"), uuid.NewString())
	return objstore.PutBytes(ctx, store, key, body)
}
