package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage/item"
)

const (
	// The least time between two reads of a shard, except on AWS.
	busyPollInterval = 20 * time.Millisecond
	idlePollInterval = 100 * time.Millisecond
	// emptyPageSpan is how much of a shard's history an empty page is assumed to cover on AWS, which
	// also returns such pages in the middle of a shard. AWS documents no figure.
	emptyPageSpan = 5 * time.Second
	// stopGrace lets writes finish after an interrupt. An abandoned one could overtake those of the next run.
	stopGrace = 5 * time.Second
)

// errScanning means that a shard has records that must wait for the end of the scan.
var errScanning = errors.New("the scan has not finished")

// readShard applies a shard to its end. During the scan it reads only up to the first record, which keeps
// the iterator alive until a sequence number can replace it.
func (f *follower) readShard(ctx context.Context, id string, s *shardPosition) error {
	for {
		began := time.Now()
		records, ended, err := f.readPage(ctx, id, s)
		switch {
		case errors.Is(err, errScanning):
			select {
			case <-f.scanned:
			case <-ctx.Done():
			}
		case isException(err, expiredIterator):
			f.locked(func() { s.Iterator, s.Through = "", s.NextThrough })
		case errors.Is(err, errClosing): // the lag grows until it has ended
		case err != nil:
			return err
		case ended:
			return nil
		}
		interval := idlePollInterval
		if f.Source.isAWS() {
			interval = awsPollInterval
		} else if records > 0 {
			interval = busyPollInterval
		}
		if !loop.Sleep(ctx, interval-time.Since(began)) {
			return context.Cause(ctx)
		}
	}
}

// fetch returns the page at a shard's position.
func (f *follower) fetch(ctx context.Context, id string, s *shardPosition) (records []record, next string, err error) {
	switch next = s.Iterator; {
	case next != "":
	case s.Next != seek{}:
		next, err = f.Source.shardIterator(ctx, f.state.Stream.ARN, id, s.Next)
	default:
		f.locked(func() { s.Rewound = true })
		next, err = f.Source.rewind(ctx, f.state.Stream, id, s.First)
	}
	if err == nil {
		records, next, err = f.Source.getRecords(ctx, next)
	}
	if isException(err, trimmedData, notFound) {
		err = fmt.Errorf("%w: shard %s was trimmed past the copy's position: %w", errGap, id, err)
	}
	return records, next, err
}

// readPage applies one page, and then advances the position.
func (f *follower) readPage(ctx context.Context, id string, s *shardPosition) (count int, ended bool, _ error) {
	if err := f.pages.Acquire(ctx, 1); err != nil {
		return 0, false, err
	}
	defer f.pages.Release(1)
	sent := time.Now()
	records, next, err := f.fetch(ctx, id, s)
	if err == nil && len(records) > 0 {
		err = f.admit(s, records[0])
	}
	if err != nil {
		return 0, false, err
	}
	skipped, err := f.apply(ctx, records, s.Rewound)
	f.state.mu.Lock()
	defer f.state.mu.Unlock()
	if err == nil && len(skipped) > 0 {
		err = f.state.Skipped.add(skipped)
	}
	if err != nil {
		return 0, false, err // the page still counts as being applied, which rules out a cutover
	}
	switch {
	case len(records) > 0:
		f.appliedLocked(s, records, sent)
	case !s.closed.IsZero() || next == "": // its children may have changes of any age
	case f.Source.isAWS() && sent.Sub(s.Through) > emptyPageSpan:
		s.Through = s.Through.Add(emptyPageSpan)
	default:
		s.Through, s.drained = sent, sent
	}
	if s.Iterator = next; next == "" {
		s.State, s.Next, f.shards.ended[id] = shardEnded, seek{}, s
		s.noteClosed()
	}
	return len(records), next == "", nil
}

// admit counts a page as being applied, if it may be.
func (f *follower) admit(s *shardPosition, first record) error {
	f.state.mu.Lock()
	defer f.state.mu.Unlock()
	s.Next = seekAt(first.sequence)
	switch {
	case !f.state.Scanned:
		return errScanning
	case f.next != nil:
		return errCutOver
	}
	f.applying++
	return nil
}

func (f *follower) appliedLocked(s *shardPosition, records []record, sent time.Time) {
	last := records[len(records)-1]
	s.Next = seek{ShardIteratorType: types.ShardIteratorTypeAfterSequenceNumber, SequenceNumber: last.sequence}
	if s.Through = last.created.Add(-f.Source.clock.offset()); s.Through.After(sent) {
		s.Through = sent
	}
	s.NextThrough = s.Through
	if slices.ContainsFunc(records, func(r record) bool { return !r.byTTL }) {
		f.lastWrite = time.Now()
	}
	f.state.Changes += int64(len(records))
	f.applying--
}

// apply writes the last record of each key. The keys are then distinct, so batches and their retries
// can run in any order.
func (f *follower) apply(parent context.Context, records []record, rewound bool) (skipped []*rejection, _ error) {
	var latest []record
	seen, start := map[string]bool{}, f.state.Stream.Start
	for _, r := range slices.Backward(records) {
		if seen[string(r.key)] || rewound && r.created.Before(start.Add(-clockMargin)) {
			continue
		}
		if rewound && r.created.Before(start.Add(clockMargin)) {
			r.image, r.removed = nil, false // it may be older than the target's item
		}
		seen[string(r.key)], latest = true, append(latest, r)
	}
	ctx, cancel := context.WithCancel(context.WithValue(context.WithoutCancel(parent), admissionKey{}, parent))
	defer cancel()
	defer context.AfterFunc(parent, func() { loop.Sleep(ctx, stopGrace); cancel() })()
	var group errgroup.Group
	for batch := range slices.Chunk(latest, batchItems) {
		if err := f.writes.Acquire(parent, 1); err != nil {
			return nil, errors.Join(err, group.Wait())
		}
		group.Go(func() error {
			defer f.writes.Release(1)
			rejected, err := f.applyBatch(ctx, batch)
			if len(rejected) > 0 {
				f.locked(func() { skipped = append(skipped, rejected...) })
			}
			return err
		})
	}
	err := group.Wait()
	return skipped, err
}

// applyBatch writes the records' images. If one is missing or rejected, it writes the source's current
// items instead: a record cannot be corrected, but its item can.
func (f *follower) applyBatch(ctx context.Context, batch []record) ([]*rejection, error) {
	changes, keys, complete := make([]change, len(batch)), make([]item.Encoded, len(batch)), true
	for i, r := range batch {
		changes[i], keys[i], complete = r.change, r.key, complete && (r.removed || r.image != nil)
	}
	if complete {
		if err := f.Target.write(ctx, f.TargetTable, changes); err == nil {
			return nil, f.state.sample(f.Target, f.keys, keys, nil)
		} else if !isRejected(err) {
			return nil, err
		}
	}
	current, err := f.Source.getAll(ctx, f.Table, f.keys, keys)
	if err != nil {
		return nil, err
	}
	for i, key := range keys {
		changes[i].image = current[string(key)]
	}
	skipped, err := f.Target.writeAll(ctx, f.TargetTable, f.keys, changes, f.SkipRejected != "")
	if err != nil {
		return nil, err
	}
	return skipped, f.state.sample(f.Target, f.keys, keys, skipped)
}
