package trigger

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// Status asks all shards for the progress of a mapping. It goes by the checkpoints, so a mapping that
// keeps up can appear to be up to checkpointInterval behind.
func (s *Service) Status(ctx context.Context, uuid string) (Status, error) {
	r, err := s.get(ctx, uuid)
	if err != nil {
		return Status{}, err
	}
	p := s.problemOf(r)
	status := Status{LostRecords: r.Lost, DiscardedRecords: r.Discarded, LastError: p.Text, LastErrorTime: p.Since}
	at, err := s.locate(r)
	if errors.Is(err, errStreamGone) {
		return status, nil
	}
	if err != nil {
		return status, err
	}
	var mu sync.Mutex
	err = eachPartition(ctx, at.Table.AllPartitions(), func(ctx context.Context, p *catalog.Partition) error {
		read := func(from uint64, limit int) (journal.Events, error) {
			return readEvents(ctx, at.Node, p, dispatch.EventsRequest{From: from, Limit: limit, MaxBytes: 1})
		}
		b, err := s.backlogOf(r, p, 0, read)
		mu.Lock()
		defer mu.Unlock()
		status.Shards += b.shards
		status.BacklogRecords += b.records
		status.BacklogBytes += b.bytes
		status.Lag = max(status.Lag, b.lag)
		return err
	})
	return status, err
}

// backlog is what a mapping has yet to handle in one partition.
type backlog struct {
	shards  int
	records uint64
	bytes   int64
	lag     time.Duration
	// expired says that some of the records are past the stream's retention.
	expired bool
}

// backlogOf measures from the cursor, or from position if that is ahead.
func (s *Service) backlogOf(r *record, p *catalog.Partition, position uint64, read func(from uint64, limit int) (journal.Events, error)) (b backlog, _ error) {
	log, err := read(0, 0)
	c, spans := log.Cursors.Find(s.opts.Region, r.UUID), spansOf(p, log.Streams, r.Stream.ID)
	if err != nil || c == nil || len(spans) == 0 {
		return b, err
	}
	from, end := max(position, c.Next, log.First, spans[0].first), log.Next
	if last := spans[len(spans)-1]; last.end != 0 {
		end = min(end, last.end)
	}
	if b.shards = 1; from >= end {
		return b, nil
	}
	b.records, b.expired = end-from, from < log.Horizon
	b.bytes = int64(float64(log.Bytes) * float64(b.records) / float64(log.Next-log.First))
	oldest, err := read(from, 1)
	if len(oldest.Events) > 0 {
		b.lag = max(0, s.now().Sub(time.UnixMilli(oldest.Events[0].Millis)))
	}
	return b, err
}

// Stats describes this node's share of one mapping. The counters start when the node learns of it.
type Stats struct {
	UUID, Table string
	Enabled     bool
	// Lag is the age of the oldest record that has not been handled, and Backlog their number.
	Lag     time.Duration
	Backlog uint64
	// HeldBytes is the size of the expired records in the partition that holds most for the mapping.
	HeldBytes int64
	// FailingShards is the number of shards that are retrying a batch.
	FailingShards int
	// Failing says that a shard's last batch has failed or was discarded, that delivery is interrupted,
	// or that the stream has ended.
	Failing bool
	// Invocations includes the Failures.
	Invocations, Failures uint64
	// These count records.
	Delivered, Discarded, Lost uint64
}

// Stats reads only this node's memory and disk.
func (s *Service) Stats() (all []Stats) {
	for d, workers := range s.workersByMapping() {
		c := d.config.Load()
		stats := Stats{
			UUID: c.UUID, Table: c.Table, Enabled: c.Enabled, Invocations: d.invocations.Load(), Failures: d.failures.Load(),
			Delivered: d.delivered.Load(), Discarded: d.discarded.Load(), Lost: d.lost.Load(),
			Failing: d.problem(workers) != "" || s.streamProblem(c.record) != nil,
		}
		for _, w := range workers {
			m := w.peer.Machine()
			// A peer that fails to read is about to be closed.
			b, _ := s.backlogOf(c.record, w.partition, w.position(), func(from uint64, limit int) (journal.Events, error) { return m.Events(from, limit, 1) })
			stats.Lag, stats.Backlog = max(stats.Lag, b.lag), stats.Backlog+b.records
			if b.expired {
				stats.HeldBytes = max(stats.HeldBytes, m.Meta().HeldBytes)
			}
			if _, retrying := w.health(); retrying {
				stats.FailingShards++
			}
		}
		all = append(all, stats)
	}
	return all
}
