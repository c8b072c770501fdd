package migrate

import (
	"context"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// clockMargin is how far the clocks of one endpoint's servers may differ.
	clockMargin = time.Minute
	// shardRetention is how long a finished shard is remembered once it is no longer listed. If a stale
	// listing brought back a forgotten one, its records would be applied again.
	shardRetention = time.Hour
	// shardRequests is the least number of shards that are read at a time.
	shardRequests = 128
)

// position is how far a stream has been applied.
type position struct {
	ARN string `json:"arn"`
	// Start is when the copy began to follow, by the source's clock.
	Start  time.Time                 `json:"start"`
	Shards map[string]*shardPosition `json:"shards"`
	// Held keeps the lag growing while a listed shard cannot be read because its parent is unknown.
	Held time.Time `json:"held,omitzero"`
}

type shardState string

const (
	shardReading shardState = "reading"
	// shardEnded is applied to its end. It counts towards the lag until a child takes its place.
	shardEnded shardState = "ended"
	shardDone  shardState = "done"
)

type shardPosition struct {
	State  shardState `json:"state"`
	Parent string     `json:"parent,omitempty"`
	// First is the StartingSequenceNumber when the shard was first listed.
	First string `json:"first,omitempty"`
	// Iterator is the position until it expires, and Next afterwards. The API has no sequence number
	// for the end of an open shard, so Next is zero until a shard that was open at the start has a record.
	Iterator string `json:"iterator,omitempty"`
	Next     seek   `json:"next,omitzero"`
	// Rewound means that the position was found by time, and may precede the start.
	Rewound bool `json:"rewound,omitempty"`
	// Through is the local time before which the shard's changes are applied.
	Through time.Time `json:"through"`
	// NextThrough is Through as of Next, which empty pages do not advance.
	NextThrough time.Time `json:"nextThrough,omitzero"`
	Unlisted    time.Time `json:"unlisted,omitzero"`

	started bool
	// closed is when the shard was first known to be closed, and lookedUp when the last lookup of its children began.
	closed, lookedUp time.Time
	// drained is when the last request was sent that found the end of the open shard. Unlike Through,
	// it does not depend on the source's clock.
	drained time.Time
}

func (s *shardPosition) noteClosed() {
	if s.closed.IsZero() {
		s.closed = time.Now()
	}
}

// retire keeps only what the shard's relatives need, because most shards of a checkpoint are done.
func (s *shardPosition) retire() {
	s.State, s.First, s.Next, s.NextThrough, s.Through = shardDone, "", seek{}, time.Time{}, s.Through.Truncate(time.Millisecond)
}

// streamEnd returns the position after which every later write appears.
func (c *Client) streamEnd(ctx context.Context, arn string) (*position, error) {
	now := time.Now()
	p := &position{ARN: arn, Start: now.Add(c.clock.offset()), Shards: map[string]*shardPosition{}}
	listed, _, err := c.listShards(ctx, arn, "")
	if err != nil {
		return nil, err
	}
	parents, open := parentsOf(listed), 0
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(shardRequests)
	for _, l := range listed {
		s := &shardPosition{State: shardDone, Parent: l.ParentShardID, First: l.SequenceNumberRange.StartingSequenceNumber, Through: now, NextThrough: now.Add(-clockMargin)}
		switch p.Shards[l.ShardID] = s; {
		case parents[l.ShardID]:
			s.retire()
		case l.SequenceNumberRange.EndingSequenceNumber != "":
			if c.isAWS() { // it has just rolled over, and its children are not listed yet
				s.State = shardEnded
			}
		default:
			s.State, open = shardReading, open+1
			group.Go(func() (err error) {
				s.Iterator, err = c.shardIterator(ctx, arn, l.ShardID, seek{ShardIteratorType: types.ShardIteratorTypeLatest})
				return err
			})
		}
	}
	if err = group.Wait(); err == nil && open == 0 {
		err = fmt.Errorf("stream %s has no open shard yet: try again", arn)
	}
	return p, err
}

func parentsOf(listed []listedShard) map[string]bool {
	parents := map[string]bool{}
	for _, l := range listed {
		parents[l.ParentShardID] = true
	}
	return parents
}

// merge adds the new shards of a listing of all shards. It describes a hole in the lineage, if there is one:
// either the listing is inconsistent, which passes, or a shard was trimmed before it was ever seen.
func (p *position) merge(listed []listedShard, now time.Time) (hole string) {
	oldest, orphan := p.through(), p.add(listed)
	if p.Held = (time.Time{}); orphan != "" {
		p.Held, hole = oldest, fmt.Sprintf("the parent of shard %s is missing", orphan)
	}
	seen := make(map[string]bool, len(listed))
	for _, l := range listed {
		seen[l.ShardID] = true
	}
	for id, s := range p.Shards {
		switch {
		case seen[id]:
			s.Unlisted = time.Time{}
		case s.Unlisted.IsZero():
			s.Unlisted = now
		case s.State == shardDone && now.Sub(s.Unlisted) > shardRetention:
			delete(p.Shards, id)
		}
	}
	return hole
}

// add adds the new shards. It returns one that it had to leave out because its parent is unknown, if there is any.
func (p *position) add(listed []listedShard) (orphan string) {
	ancestors, oldest := map[string]bool{}, p.through()
	for _, s := range p.Shards {
		ancestors[s.Parent] = true
	}
	for added := true; added; { // a child may be listed before its parent
		added, orphan = false, ""
		for _, l := range listed {
			s, numbers := p.Shards[l.ShardID], l.SequenceNumberRange
			if s == nil {
				s = &shardPosition{State: shardReading, Parent: l.ParentShardID, First: numbers.StartingSequenceNumber, Next: seekAt(numbers.StartingSequenceNumber), Through: oldest}
				switch parent := p.Shards[s.Parent]; {
				case ancestors[l.ShardID]: // closed before the start
					s.State = shardDone
				case parent != nil:
					s.Through = parent.Through
				case s.Parent != "":
					orphan = l.ShardID
					continue
				}
				p.Shards[l.ShardID], s.NextThrough, added = s, s.Through, true
			}
			if numbers.EndingSequenceNumber != "" {
				s.noteClosed()
			}
		}
	}
	return orphan
}

// retireParents marks the ended shards that have a child as done.
func (p *position) retireParents() {
	for _, s := range p.Shards {
		if parent := p.Shards[s.Parent]; parent != nil && parent.State == shardEnded {
			parent.retire()
		}
	}
}

// childless returns the shards that have ended and wait for a child, for a copy that starts or resumes.
func (p *position) childless() map[string]*shardPosition {
	ended := map[string]*shardPosition{}
	for id, s := range p.Shards {
		if s.State == shardEnded {
			ended[id] = s
			s.noteClosed()
		}
	}
	return ended
}

// isCurrent reports whether a shard is the oldest unfinished one of its lineage.
func (p *position) isCurrent(s *shardPosition) bool {
	parent := p.Shards[s.Parent]
	return s.State != shardDone && (parent == nil || parent.State == shardDone)
}

// earliest returns the minimum of a time over the current shards.
func (p *position) earliest(of func(*shardPosition) time.Time) (least time.Time) {
	found := false
	for _, s := range p.Shards {
		if p.isCurrent(s) && (!found || of(s).Before(least)) {
			least, found = of(s), true
		}
	}
	return least
}

func (p *position) through() time.Time {
	through := p.earliest(func(s *shardPosition) time.Time { return s.Through })
	if !p.Held.IsZero() && p.Held.Before(through) {
		return p.Held
	}
	return through
}

// lag is rounded up, and grows whenever a shard is not being read.
func (p *position) lag() time.Duration {
	return max(0, time.Since(p.through())).Truncate(time.Second) + time.Second
}

// rewind returns an iterator at or before the start, for a shard without a saved sequence number.
// TRIM_HORIZON and AT_TIMESTAMP skip trimmed records silently, and retention proves nothing because
// a stream can be purged. So the shard must be whole, or still have a record from before the start.
func (c *Client) rewind(ctx context.Context, p *position, shard, first string) (string, error) {
	before, horizon := p.Start.Add(-clockMargin), seek{ShardIteratorType: types.ShardIteratorTypeTrimHorizon}
	iterator, err := c.shardIterator(ctx, p.ARN, shard, seek{ShardIteratorType: types.ShardIteratorTypeAtTimestamp, Timestamp: before.Unix()})
	if isException(err, "ValidationException") { // not every implementation has AT_TIMESTAMP
		iterator, err = c.shardIterator(ctx, p.ARN, shard, horizon)
	}
	if err != nil {
		return "", err
	}
	// Checked afterwards, because from here on the iterator itself reports a trim.
	probe, trimmed := c.shardIterator(ctx, p.ARN, shard, seekAt(first))
	if trimmed == nil {
		_, _, trimmed = c.getRecords(ctx, probe)
	}
	if !isException(trimmed, trimmedData) {
		return iterator, trimmed
	}
	const attempts = 20 // pages can be empty, and the horizon moves
	probe = ""
	for range attempts {
		if probe == "" {
			if probe, err = c.shardIterator(ctx, p.ARN, shard, horizon); err != nil {
				return "", err
			}
		}
		var oldest []record
		switch oldest, probe, err = c.getRecords(ctx, probe); {
		case err != nil && !isException(err, trimmedData):
			return "", err
		case len(oldest) == 0:
			loop.Sleep(ctx, awsPollInterval)
		case oldest[0].created.Before(before):
			return iterator, nil
		default:
			return "", trimmed
		}
	}
	return "", trimmed
}
