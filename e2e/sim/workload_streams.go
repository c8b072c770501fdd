package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const streamsAPI = "DynamoDBStreams_20120810."

// streamReader follows the first region's stream through the Streams API, parents before children. Each record
// must come once and continue from the item's previous one, and their replay must yield the table.
var streamReader = &workloadKind{
	name: "Streams API", percent: 30,
	build: func(s *simulation) workload {
		table := source{0, s.plan.sharedTable()}
		r := &shardReader{region: s.Regions[0], positions: map[string]string{}, finished: map[string]bool{}}
		return workload{
			define: func(ctx context.Context) error { return s.enableStream(ctx, table) },
			setUp: func(ctx context.Context) error {
				t, err := s.awaitActive(ctx, table)
				r.arn = t.LatestStreamArn
				return err
			},
			run: func(ctx context.Context) {
				for loop.Sleep(ctx, 2*s.plan.Pause) {
					_ = r.read(ctx) // faults cause errors
				}
			},
			check: func(ctx context.Context) error {
				return poll(ctx, patience, func() error {
					final, err := s.scan(ctx, table)
					return cmp.Or(err, r.read(ctx), checkStream(r.records, final))
				})
			},
			report: func() int { return len(r.records) },
		}
	},
}

// enableStream does nothing if the table has a stream.
func (w *World) enableStream(ctx context.Context, table source) error {
	if t, err := w.awaitActive(ctx, table); err != nil || t.LatestStreamArn != "" {
		return err
	}
	return w.alter(ctx, table, "UpdateTable", `"TableName": $TABLE, "StreamSpecification": {"StreamEnabled": true, "StreamViewType": "NEW_AND_OLD_IMAGES"}`)
}

// shardReader is a consumer that stores the last sequence number of each shard.
type shardReader struct {
	region    *Region
	arn       string
	positions map[string]string
	finished  map[string]bool
	records   []change
}

// read reads one page of each shard whose parent is finished.
func (r *shardReader) read(ctx context.Context) error {
	var out struct {
		StreamDescription struct {
			Shards []struct{ ShardID, ParentShardID string }
		}
	}
	if err := r.region.request(ctx, streamsAPI+"DescribeStream", fmt.Sprintf(`{"StreamArn": %q}`, r.arn), &out); err != nil {
		return err
	}
	var errs []error
	for _, shard := range out.StreamDescription.Shards {
		if !r.finished[shard.ShardID] && (shard.ParentShardID == "" || r.finished[shard.ParentShardID]) {
			errs = append(errs, r.readShard(ctx, shard.ShardID))
		}
	}
	return errors.Join(errs...)
}

func (r *shardReader) readShard(ctx context.Context, id string) error {
	from := `"TRIM_HORIZON"`
	if last := r.positions[id]; last != "" {
		from = fmt.Sprintf(`"AFTER_SEQUENCE_NUMBER", "SequenceNumber": %q`, last)
	}
	var out struct {
		ShardIterator, NextShardIterator string
		Records                          []streamRecord
	}
	if err := r.region.request(ctx, streamsAPI+"GetShardIterator", fmt.Sprintf(`{"StreamArn": %q, "ShardId": %q, "ShardIteratorType": %s}`, r.arn, id, from), &out); err != nil {
		return err
	}
	if err := r.region.request(ctx, streamsAPI+"GetRecords", fmt.Sprintf(`{"ShardIterator": %q}`, out.ShardIterator), &out); err != nil {
		return err
	}
	for _, record := range out.Records {
		r.records, r.positions[id] = append(r.records, record.DynamoDB.change(record.EventID)), record.DynamoDB.SequenceNumber
	}
	r.finished[id] = out.NextShardIterator == ""
	return nil
}

// checkStream checks all records since the table was empty.
func checkStream(records []change, final map[string]string) error {
	seen := map[string]bool{}
	for _, c := range records {
		if seen[c.id] {
			return fmt.Errorf("%w: %v", errTwice, c)
		}
		seen[c.id] = true
	}
	return cmp.Or(checkChain(nil, records), checkEqual(applied(nil, records), final))
}
