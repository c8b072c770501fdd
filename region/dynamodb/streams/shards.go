package streams

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/region/dynamodb/streams/shard"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A split closes the parent's shard, and each child starts a shard that names it. Readers such as the
// Kinesis Client Library depend on two rules, whichever nodes they ask:
//
//   - A shard does not appear closed before its children can be listed.
//   - A shard that exists, or that a disk rollback has undone, is never reported as not found, which they
//     take for its end.
//
// A node therefore refreshes its catalog before it reports either against its cached one.

// refreshTimeout bounds the wait for the newest catalog.
const refreshTimeout = 2 * time.Second

var errNoShard = storage.Errorf(storage.ResourceNotFound, "Requested resource not found: Shard does not exist")

// refresh finds a stream again in the newest catalog of the cluster that stores it.
func (s *Streams) refresh(ctx context.Context, x named) (named, error) {
	if s.Refresh != nil && len(x.table.Partitions) > 0 {
		ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
		defer cancel()
		if err := s.Refresh(ctx, x.table.Partitions[0].TableID); err != nil {
			return x, storage.Errorf(storage.Unavailable, "cannot determine the shards of the stream: %w", err)
		}
	}
	return s.find(&x.arn)
}

// partition returns the current or retired partition that matches, or nil.
func (x named) partition(match func(*catalog.Partition) bool) *catalog.Partition {
	for _, list := range [...][]*catalog.Partition{x.table.Partitions, x.table.Retired} {
		if i := slices.IndexFunc(list, match); i >= 0 {
			return list[i]
		}
	}
	return nil
}

// findShard returns the partition with a shard number. It refreshes the catalog if it knows of none.
func (s *Streams) findShard(ctx context.Context, x named, number cluster.GroupID) (named, *catalog.Partition, error) {
	match := func(p *catalog.Partition) bool { return p.ShardNumber() == number }
	if p := x.partition(match); p != nil {
		return x, p, nil
	}
	x, err := s.refresh(ctx, x)
	if err != nil {
		return x, nil, err
	}
	if p := x.partition(match); p != nil {
		return x, p, nil
	}
	if x.hasLost(number) {
		return x, nil, awsjson.Validationf("Invalid ShardId: the stream has lost this shard, as happens when a region is restored from older disks. " +
			"A shard that had ended may be open again. Discard the saved positions of this stream, and read it from TRIM_HORIZON")
	}
	return x, nil, errNoShard
}

// minShardNumber is the lowest number that a split gives to a shard. See catalog.Txn.NewGroup.
const minShardNumber = 1 << 48

// hasLost reports whether an unknown shard cannot have expired. An expired shard is an ancestor of one
// whose parent is unknown, and so has a lower number than that.
func (x named) hasLost(number cluster.GroupID) bool {
	all, known := x.table.AllPartitions(), map[cluster.GroupID]bool{}
	for _, p := range all {
		known[p.Group], known[p.ShardNumber()] = true, true
	}
	return number >= minShardNumber && len(all) > 0 && !slices.ContainsFunc(all, func(p *catalog.Partition) bool {
		return p.ShardNumber() > number && !known[cmp.Or(p.ParentShard, p.Parent)]
	})
}

// shardNumber returns the number in the ID of one of the stream's shards, or else 0.
func (x named) shardNumber(id string) cluster.GroupID {
	number, _ := strconv.ParseUint(id[strings.LastIndexByte(id, '-')+1:], 16, 64)
	if !x.hasID(id)(&catalog.Partition{Group: cluster.GroupID(number)}) {
		return 0
	}
	return cluster.GroupID(number)
}

// hasID matches the partition with a shard ID.
func (x named) hasID(id string) func(*catalog.Partition) bool {
	return func(p *catalog.Partition) bool { return shard.ID(x.stream, p) == id }
}

// explainsEnd reports whether the catalog says why a partition has closed its shard: the split is
// published, or the stream is disabled.
func (x named) explainsEnd(p *catalog.Partition) bool {
	return p.Retired() || x.stream.ClosedMillis != 0 && !p.Splitting()
}

// confirmEnd reports whether readers may be told that a shard, which its partition has closed, has
// ended. That is not so until a split is published, for which it waits a moment.
func (s *Streams) confirmEnd(ctx context.Context, x named, p *catalog.Partition) bool {
	if x.explainsEnd(p) {
		return true
	}
	deadline := time.Now().Add(pollTimeout)
	for x, err := s.refresh(ctx, x); err == nil; x, err = s.find(&x.arn) {
		newest := x.partition(x.hasID(shard.ID(x.stream, p)))
		if newest == nil || !newest.Splitting() {
			return true
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			break
		}
		time.Sleep(lookEvery)
	}
	return false
}

// shardLister builds one page of DescribeStream.
type shardLister struct {
	streams *Streams
	named
	// spans caches the span of each partition that was asked. It is nil if the stream has no shard there.
	spans map[*catalog.Partition]*layout.Stream
}

// listShards returns a page of shards in order of ID, so parents come before their children. last is
// set if there are more.
func (s *Streams) listShards(ctx context.Context, x named, in *dynamodbstreams.DescribeStreamInput, limit int) (shards []types.Shard, last *string, err error) {
	if in.ShardFilter != nil {
		// The reader may have learned of the parent's end from a node with a newer catalog.
		if p := x.partition(x.hasID(*in.ShardFilter.ShardId)); p == nil || !p.Retired() {
			if x, err = s.refresh(ctx, x); err != nil {
				return nil, nil, err
			}
		}
	}
	l := shardLister{streams: s, named: x, spans: map[*catalog.Partition]*layout.Stream{}}
	shards, last, unexplained, err := l.page(ctx, in, limit)
	if err != nil || unexplained == nil || !s.confirmEnd(ctx, x, unexplained) {
		return shards, last, err
	}
	if l.named, err = s.find(&x.arn); err != nil {
		return nil, nil, err
	}
	shards, last, _, err = l.page(ctx, in, limit)
	return shards, last, err
}

// page lists shards by the lister's catalog. A shard whose end that catalog does not explain is listed
// as open, and one such partition is returned.
func (l *shardLister) page(ctx context.Context, in *dynamodbstreams.DescribeStreamInput, limit int) (shards []types.Shard, last *string, unexplained *catalog.Partition, _ error) {
	shards = []types.Shard{}
	for _, p := range l.candidates(in) {
		span, err := l.span(ctx, p)
		if err != nil {
			return nil, nil, nil, err
		}
		if span == nil {
			continue
		}
		if len(shards) == limit {
			return shards, shards[limit-1].ShardId, unexplained, nil
		}
		start := startOf(*span)
		numbers := &types.SequenceNumberRange{StartingSequenceNumber: aws.String(shard.SequenceNumber(p, start))}
		switch {
		case span.End == 0:
		case l.explainsEnd(p):
			ending, err := l.streams.endingNumber(ctx, p, *span, start)
			if err != nil {
				return nil, nil, nil, err
			}
			numbers.EndingSequenceNumber = &ending
		default:
			unexplained = p
		}
		parent, err := l.parentID(ctx, p)
		if err != nil {
			return nil, nil, nil, err
		}
		shards = append(shards, types.Shard{ShardId: aws.String(shard.ID(l.stream, p)), ParentShardId: parent, SequenceNumberRange: numbers})
	}
	return shards, nil, unexplained, nil
}

// candidates returns the partitions that a request selects, in order of shard ID.
func (l *shardLister) candidates(in *dynamodbstreams.DescribeStreamInput) []*catalog.Partition {
	var parent *catalog.Partition
	if in.ShardFilter != nil {
		if parent = l.partition(l.hasID(*in.ShardFilter.ShardId)); parent == nil {
			return nil
		}
	}
	var selected []*catalog.Partition
	for _, p := range l.table.AllPartitions() {
		if shard.ID(l.stream, p) > aws.ToString(in.ExclusiveStartShardId) && (parent == nil || shard.IsChild(p, parent)) {
			selected = append(selected, p)
		}
	}
	slices.SortFunc(selected, func(a, b *catalog.Partition) int { return cmp.Compare(a.ShardNumber(), b.ShardNumber()) })
	return selected
}

func (l *shardLister) span(ctx context.Context, p *catalog.Partition) (*layout.Stream, error) {
	if span, ok := l.spans[p]; ok {
		return span, nil
	}
	span, _, err := l.streams.span(ctx, l.named, p)
	switch {
	case errors.Is(err, errNoShard):
		l.spans[p] = nil
	case err != nil:
		return nil, err
	default:
		l.spans[p] = &span
	}
	return l.spans[p], nil
}

// parentID returns the ID of a shard's parent. It is nil if the parent was trimmed, or had split before
// the stream was enabled.
func (l *shardLister) parentID(ctx context.Context, p *catalog.Partition) (*string, error) {
	parent := l.partition(func(q *catalog.Partition) bool { return shard.IsChild(p, q) })
	if parent == nil {
		return nil, nil
	}
	if span, err := l.span(ctx, parent); span == nil {
		return nil, err
	}
	return aws.String(shard.ID(l.stream, parent)), nil
}

// events reads a partition's events. A retired partition may be deleted at any moment.
func (s *Streams) events(ctx context.Context, p *catalog.Partition, req dispatch.EventsRequest) (journal.Events, error) {
	events, err := s.Store.Events(ctx, p, req)
	if p.Retired() && storage.KindOf(err) == storage.WrongPartition {
		return events, errNoShard
	}
	events.First = max(events.First, events.Horizon) // triggers hold older records for themselves
	if spans := shard.ClosedSpans(p); spans != nil {
		events.Streams = spans
	}
	return events, err
}
