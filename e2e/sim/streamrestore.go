package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// StreamRestore is a story in which a region is restored from disk snapshots while a stream has readers. Each
// must get all records that are written afterwards, with rising sequence numbers, or else an error.
type StreamRestore struct {
	// Kept, Lost and New are the numbers of writes before the snapshot, until the restore, and after it.
	Kept, Lost, New int
	// Age is that of the snapshot. Split splits the table after it.
	Age   time.Duration
	Split bool

	world  *World
	region *Region
	arn    string
}

// DrawStreamRestore returns the story of a seed. Odd seeds split the table.
func DrawStreamRestore(seed uint64) *StreamRestore {
	random := randomFor(seed, "stream restore")
	count := func(r *rand.Rand) int { return 1 + r.IntN(20) }
	return &StreamRestore{Kept: count(random) - 1, Lost: count(random), New: count(random), Age: upTo(random, 30*time.Second), Split: seed&1 != 0}
}

// savedPosition is where a reader has stopped in a shard.
type savedPosition struct{ shard, number, iterator string }

// Run is the Twist.Story, for a plan with one region, one partition and no clients.
func (s *StreamRestore) Run(ctx context.Context, w *World) error {
	s.world, s.region = w, w.Regions[0]
	if err := w.enableStream(ctx, source{0, Orders}); err != nil {
		return err
	}
	err := poll(ctx, patience, func() error {
		t, err := w.awaitActive(ctx, source{0, Orders})
		s.arn = t.LatestStreamArn
		return err
	})
	if err := errors.Join(err, s.write(ctx, "kept", s.Kept), w.pause(ctx, time.Second), s.region.Copy(), s.write(ctx, "lost", s.Lost), s.split(ctx)); err != nil {
		return err
	}
	saved, err := s.readAll(ctx)
	if err := errors.Join(err, w.pause(ctx, s.Age), s.region.RollBack(ctx), s.write(ctx, "new", s.New)); err != nil {
		return err
	}
	return s.check(ctx, saved)
}

// write is repeatable, because a write that changes nothing has no record.
func (s *StreamRestore) write(ctx context.Context, kind string, count int) error {
	for i := range count {
		body := fmt.Sprintf(`{"TableName": %q, "Item": {"id": {"S": "%s %d"}, "line": {"N": "1"}}}`, Orders, kind, i)
		if err := poll(ctx, patience, func() error { return s.region.request(ctx, dynamoDB+"PutItem", body, nil) }); err != nil {
			return err
		}
	}
	return nil
}

func (s *StreamRestore) split(ctx context.Context) error {
	if !s.Split {
		return nil
	}
	p, t := s.region.catalogLeader()
	if t == nil {
		return errors.New("no catalog leader knows the orders")
	}
	_, err := p.Node.Splitter.Split(ctx, t.Partitions[0].Group, nil, catalog.SplitManual)
	return errors.Join(err, s.world.pause(ctx, 3*time.Second))
}

// readAll reads all shards, of which the first is the parent of any others.
func (s *StreamRestore) readAll(ctx context.Context) (saved []savedPosition, _ error) {
	var out struct {
		StreamDescription struct{ Shards []struct{ ShardID string } }
	}
	if err := s.region.request(ctx, streamsAPI+"DescribeStream", fmt.Sprintf(`{"StreamArn": %q}`, s.arn), &out); err != nil {
		return nil, err
	}
	for _, shard := range out.StreamDescription.Shards {
		at := savedPosition{shard: shard.ShardID}
		if err := s.seek(ctx, &at); err != nil {
			return nil, err
		}
		if _, err := s.read(ctx, &at); err != nil {
			return nil, err
		}
		saved = append(saved, at)
	}
	if len(saved) == 0 || s.Split != (len(saved) == 3) {
		return nil, fmt.Errorf("the stream has %d shards", len(saved))
	}
	return saved, nil
}

// seek replaces the iterator of a position with one from its sequence number.
func (s *StreamRestore) seek(ctx context.Context, at *savedPosition) error {
	from := `"TRIM_HORIZON"`
	if at.number != "" {
		from = fmt.Sprintf(`"AFTER_SEQUENCE_NUMBER", "SequenceNumber": %q`, at.number)
	}
	var out struct{ ShardIterator string }
	err := s.region.request(ctx, streamsAPI+"GetShardIterator", fmt.Sprintf(`{"StreamArn": %q, "ShardId": %q, "ShardIteratorType": %s}`, s.arn, at.shard, from), &out)
	at.iterator = out.ShardIterator
	return err
}

// read returns the keys in one page, and advances the position.
func (s *StreamRestore) read(ctx context.Context, at *savedPosition) (keys []string, _ error) {
	var out struct {
		NextShardIterator string
		Records           []struct {
			DynamoDB struct {
				SequenceNumber string
				Keys           map[string]struct{ S string }
			}
		}
	}
	if err := s.region.request(ctx, streamsAPI+"GetRecords", fmt.Sprintf(`{"ShardIterator": %q}`, at.iterator), &out); err != nil {
		return nil, err
	}
	for _, r := range out.Records {
		if r.DynamoDB.SequenceNumber <= at.number { // they have the same length
			return nil, fmt.Errorf("sequence number %s follows %s", r.DynamoDB.SequenceNumber, at.number)
		}
		keys, at.number = append(keys, r.DynamoDB.Keys["id"].S), r.DynamoDB.SequenceNumber
	}
	at.iterator = out.NextShardIterator
	return keys, nil
}

func (s *StreamRestore) check(ctx context.Context, saved []savedPosition) error {
	var want []string
	for i := range s.New {
		want = append(want, fmt.Sprint("new ", i))
	}
	byNumber := saved[0]
	if err := s.seek(ctx, &byNumber); err != nil {
		return err
	}
	readers := []savedPosition{byNumber}
	if !s.Split { // or the shard had ended, without an iterator
		readers = append(readers, saved[0])
	}
	for i, at := range readers {
		if got, err := s.read(ctx, &at); err != nil || !slices.Equal(got, want) {
			return errors.Join(err, fmt.Errorf("reader %d gets %q, want %q", i, got, want))
		}
	}
	for _, child := range saved[1:] {
		_, byIterator := s.read(ctx, &child)
		for _, err := range []error{byIterator, s.seek(ctx, &child)} {
			if !strings.Contains(fmt.Sprint(err), "has lost this shard") {
				return errors.Join(err, fmt.Errorf("the reader of %s is not told that the shard is lost", child.shard))
			}
		}
	}
	return nil
}
