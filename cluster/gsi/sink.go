package gsi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// consumerKind is command.IndexConsumerPrefix without the slash.
const consumerKind = "index"

var errDeleted = errors.New("the partitioned index has been deleted")

// sink delivers the journal of one partition of a table to one index. It also backfills that
// partition's items, between batches, so that the two cannot race.
type sink struct {
	*Service
	// id is that of the hidden table.
	id         string
	definition *index.Definition
	source     *catalog.Partition
	// resume is where the last scan ended. The committed progress may have only a prefix of it.
	resume   []byte
	nextScan time.Time
	pass     background.Pass
}

// lookupConsumer finds the index of a consumer, which may be newer than this node's catalog.
func (s *Service) lookupConsumer(ctx context.Context, name string) (partitionedIndex, error) {
	id := strings.TrimPrefix(name, command.IndexConsumerPrefix)
	if x, ok := lookup(s.state(), id); ok {
		return x, nil
	}
	if err := s.node.Catalog().Refresh(ctx); err != nil {
		return partitionedIndex{}, err
	}
	x, ok := lookup(s.state(), id)
	if !ok {
		return x, errDeleted
	}
	return x, nil
}

func (s *Service) consumerWanted(ctx context.Context, src feed.Source) (bool, error) {
	_, err := s.lookupConsumer(ctx, src.Consumer)
	if errors.Is(err, errDeleted) {
		return false, nil
	}
	return true, err
}

func (s *Service) openSink(ctx context.Context, src feed.Source) (feed.Sink, error) {
	x, err := s.lookupConsumer(ctx, src.Consumer)
	if err != nil {
		return nil, err
	}
	if x.definition == nil {
		return nil, errDeleted
	}
	return &sink{Service: s, id: x.hidden.ID, definition: x.definition, source: src.Partition}, nil
}

// Prepare implements feed.Sink.
func (*sink) Prepare(context.Context) {}

// Deliver implements feed.Sink. After damage it keeps failing, so the cursor never passes it.
func (k *sink) Deliver(ctx context.Context, b *feed.Batch) ([]byte, error) {
	x, ok := lookup(k.state(), k.id)
	if !ok {
		return nil, errDeleted
	}
	var oldest time.Time
	if len(b.Records) > 0 {
		oldest = time.UnixMilli(b.Records[0].Millis)
		k.lags.record(k.id, k.source.Group, k.node.Now().Sub(oldest), true)
	}
	state, err := k.deliver(ctx, x, b)
	if d, ok := errors.AsType[damage](err); ok {
		return nil, errors.Join(err, k.discard(ctx, k.id, d))
	}
	if err == nil && !oldest.IsZero() {
		lag := max(k.node.Now().Sub(oldest), 0)
		k.lags.record(k.id, k.source.Group, lag, false)
		if x.Phase.ServesReads() {
			k.opts.Delivered(lag)
		}
	}
	return state, err
}

func (k *sink) deliver(ctx context.Context, x partitionedIndex, b *feed.Batch) ([]byte, error) {
	if b.Gap != nil {
		return nil, damage(fmt.Sprintf("changes of partition %v were dropped: %v", k.source.Group, b.Gap.Reason))
	}
	peer, ok := k.node.Host().Group(k.source.Group)
	if !ok {
		return nil, storage.Errorf(storage.Unavailable, "partition %v has left this node", k.source.Group)
	}
	done, err := decodeProgress(b.State, k.source.Group)
	if err != nil {
		return nil, err
	}
	changes, err := changesOf(k.definition, b.Records)
	if err != nil {
		return nil, err
	}
	head := peer.Machine().Journal()
	backfilling := !done.backfilled && !head.Retired() && x.Phase != catalog.IndexDeleting
	if backfilling {
		b.NextWithin = pollInterval/10 + rand.N(pollInterval)
	} else {
		b.CommitInterval = commitInterval
	}
	// Changes are delivered while the peer is not admitted. The node reports a mismatch as a finding.
	if backfilling && !time.Now().Before(k.nextScan) && k.node.AdmitBackfill(peer.Machine()) != nil {
		backfilling, k.nextScan = false, time.Now().Add(b.NextWithin)
	}
	if start := time.Now(); backfilling && !start.Before(k.nextScan) && k.scans.TryAcquire(1) {
		budget, step := k.node.BackgroundBudget(), machine.PageRequest{Limit: updateChanges, MaxBytes: updateBytes}
		charged, meta := step.Limit, peer.Machine().Meta()
		if items, size := k.pass.Earned(meta.Items, meta.Bytes); budget.Paced() {
			charged = background.SliceItems
			step.Limit, step.MaxBytes = min(charged+items, updateChanges), min(background.SliceBytes+size, updateBytes)
		}
		defer func() {
			k.scans.Release(1)
			took := time.Since(start) // it rests at least as long as it worked
			b.NextWithin = max(took, time.Millisecond, budget.Charge(background.Indexes, min(took, background.ItemsSlice(charged)), 0))
			k.nextScan = time.Now().Add(b.NextWithin)
		}()
		entries, at, err := k.scan(peer.Machine(), step, &done)
		if err != nil {
			return nil, err
		}
		changes, head = append(changes, entries...), at
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	k.selectAttributes(ctx, x, head)
	if b.Inherited || b.Final {
		if err := k.handOver(ctx, x.hidden, head, &done); err != nil {
			return nil, err
		}
	}
	if err := k.send(ctx, changes, head, &done); err != nil {
		return nil, err
	}
	k.resume = done.resume
	return done.encode(), nil
}

// scan returns the entries of the next items, and the journal as of which they were read. That may
// be ahead of the batch. The records in between are applied afterwards, and end in the same state.
func (k *sink) scan(source *machine.Partition, step machine.PageRequest, done *progress) (entries []command.IndexChange, at *journal.State, err error) {
	if len(done.resume) == maxResumeBytes && bytes.HasPrefix(k.resume, done.resume) {
		done.resume = k.resume
	}
	step.Lo, step.Limit = done.resume, cmp.Or(k.opts.Tuning.ScanItems, step.Limit)
	page, at, err := source.ScanAtJournal(step)
	if storage.KindOf(err) == storage.WrongPartition { // it has just split, and its children continue
		return nil, source.Journal(), nil
	}
	if err != nil {
		return nil, nil, err
	}
	for _, s := range page.Stored {
		entry, err := entryOf(k.definition, s.Key, s.Item)
		if err != nil {
			return nil, nil, err
		}
		if entry.Key != nil {
			entries = append(entries, entry)
		}
	}
	done.backfilled, done.resume = !page.More, nil
	if page.More {
		done.resume = append(slices.Clone(page.Last), 0)
	}
	return entries, at, nil
}
