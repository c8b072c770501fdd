package replication

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	// A query waits barrierWait for new barriers, so that a partition without a quorum does not delay
	// the other tables. A barrier that completes within barrierTimeout serves the next query.
	barrierWait    = 300 * time.Millisecond
	barrierTimeout = 10 * time.Second
	// barrierReuse lets the periodic queries of many nodes share their barriers.
	barrierReuse = 300 * time.Millisecond
	// maxReasons bounds the texts in one reply.
	maxReasons = 64
)

// PartitionWatermark is the watermark of one partition of the table with a WatermarkKey.
type PartitionWatermark struct {
	Group cluster.GroupID `json:"group"`
	Key   uint64          `json:"key"`
	link.Watermark
}

// WatermarkKey identifies a table with its replica set. A watermark holds for one set only: a region
// may have rejoined without its items, or left others to pass its writes on.
func WatermarkKey(g *catalog.Global) uint64 { return xxhash.Sum64String(g.ID + " " + g.ReplicaSetID()) }

// Watermarks queries a region, which may be this one. The result is by WatermarkKey.
func (r *Replicator) Watermarks(ctx context.Context, source string, q link.WatermarkQuery) (map[uint64]link.Watermark, error) {
	// This region may have been restored, so a check of its earlier processes does not count.
	if q.Target == r.config.Self.Region {
		uptime := max(time.Since(r.started), time.Microsecond)
		q.AliveWithin = min(cmp.Or(q.AliveWithin, uptime), uptime)
	}
	if source == r.config.Self.Region {
		return r.tableWatermarks(ctx, q)
	}
	l := r.Link(source)
	if l == nil {
		return nil, errUnknownRegion(source)
	}
	processes := processesOf(r.config.Cluster.State())
	tables, err := l.Watermarks(ctx, q)
	if err == nil && q.Target == r.config.Self.Region {
		r.passedChecks.update(source, tables, q.Table == "", processes)
	}
	return tables, err
}

// tableWatermarks returns the oldest watermark of each table's partitions in this region.
func (r *Replicator) tableWatermarks(ctx context.Context, q link.WatermarkQuery) (map[uint64]link.Watermark, error) {
	state := r.config.Cluster.State()
	if state.Revision == 0 {
		return nil, storage.Errorf(storage.Unavailable, "the node is starting")
	}
	tables, missing := map[uint64]link.Watermark{}, map[cluster.GroupID]uint64{}
	for _, t := range state.Tables {
		if t.Global == nil || !t.Global.Members[q.Target].Present || q.Table != "" && q.Table != t.Global.ID {
			continue
		}
		key := WatermarkKey(t.Global)
		if t.Global.Members[q.Target].Status == catalog.ReplicaCreating || len(t.Partitions) == 0 {
			tables[key] = link.Watermark{Reason: "the replica is being backfilled", Check: link.CheckResending}
			continue
		}
		tables[key] = link.Watermark{Known: true, Check: link.CheckPassed, CheckAge: math.MaxInt64}
		for _, p := range t.Partitions {
			missing[p.Group] = key
		}
	}
	if len(missing) > 0 {
		for p := range r.config.Cluster.AskWatermarks(ctx, q) {
			if key, ok := missing[p.Group]; !ok || key != p.Key {
				continue
			}
			tables[p.Key] = older(tables[p.Key], p.Watermark)
			if delete(missing, p.Group); len(missing) == 0 {
				break // without waiting for a node that is down
			}
		}
	}
	for _, key := range missing {
		tables[key] = older(link.Watermark{Reason: "a partition in " + r.config.Self.Region + " has no leader, or is splitting"}, tables[key])
	}
	r.passedChecks.markIntact(q.Target, tables, processesOf(state))
	markEvacuated(tables, state, r.config.Self.Region)
	limitReasons(tables)
	return tables, nil
}

func markEvacuated(tables map[uint64]link.Watermark, state *catalog.State, region string) {
	for _, t := range state.Tables {
		if t.Global == nil || state.Evacuation(region, t.ID) == nil {
			continue
		}
		key := WatermarkKey(t.Global)
		if w, ok := tables[key]; ok {
			w.SourceEvacuated = true
			tables[key] = w
		}
	}
}

func older(a, b link.Watermark) link.Watermark {
	if a.Known && (!b.Known || b.Age > a.Age) {
		a, b = b, a
	}
	a.Reason = cmp.Or(a.Reason, b.Reason)
	a.Check, a.CheckAge = a.Check.And(b.Check), min(a.CheckAge, b.CheckAge)
	return a
}

func limitReasons(tables map[uint64]link.Watermark) {
	count := 0
	for key, w := range tables {
		if w.Reason == "" {
			continue
		}
		if count++; count > maxReasons {
			w.Reason = ""
			tables[key] = w
		}
	}
}

// ServeWatermarks passes the watermarks of the partitions that this node leads to reply. It does not block.
func (r *Replicator) ServeWatermarks(q link.WatermarkQuery, reply func([]PartitionWatermark)) {
	requestedAt := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		reply(nil)
		return
	}
	r.tasks.Go(func() { reply(r.partitionWatermarks(q, requestedAt)) })
}

func (r *Replicator) partitionWatermarks(q link.WatermarkQuery, requestedAt time.Time) (all []PartitionWatermark) {
	reuse := requestedAt
	if q.Table == "" {
		reuse = requestedAt.Add(-barrierReuse)
	}
	senders, barriers := r.senders(), map[route]*barrier{}
	for at, s := range senders {
		if at.remote == q.Target && (q.Table == "" || q.Table == s.table.Global.ID) {
			barriers[at] = r.startBarrier(at.group, s, reuse)
		}
	}
	ctx, cancel := context.WithTimeout(r.ctx, barrierWait)
	defer cancel()
	// This precedes the senders' reports, because a probe may succeed on a connection that is yet to be checked.
	l := r.Link(q.Target)
	alive := q.AliveWithin <= 0 || len(barriers) == 0 || l != nil && l.AliveSince(ctx, requestedAt.Add(-q.AliveWithin))
	for at, b := range barriers {
		select {
		case <-b.done:
		case <-ctx.Done():
		}
		w := senders[at].Watermark(requestedAt)
		if !alive {
			w = unconfirmed(w, q.Target)
		}
		if !b.finished() || b.err != nil {
			w.Reason = "a partition in " + r.config.Self.Region + " is waiting for its quorum or for a transaction"
		}
		all = append(all, PartitionWatermark{at.group, senders[at].watermarkKey, w})
	}
	return all
}

// unconfirmed removes from a watermark what does not hold if the target has been restored.
func unconfirmed(w link.Watermark, target string) link.Watermark {
	if w.Check == link.CheckPassed {
		w.Check = link.CheckRunning
	}
	return link.Watermark{Check: w.Check, Reason: cmp.Or(w.Reason, "region "+target+" has not responded yet")}
}

// barrier is a call of Cluster.Barrier. err is set once done is closed.
type barrier struct {
	began time.Time
	done  chan struct{}
	err   error
}

func (b *barrier) finished() bool {
	select {
	case <-b.done:
		return true
	default:
		return false
	}
}

// startBarrier returns a sender's last barrier if that is in progress or began after a time, or else a new one.
func (r *Replicator) startBarrier(group cluster.GroupID, s *running, reuse time.Time) *barrier {
	r.mu.Lock()
	defer r.mu.Unlock()
	if b := s.barrier; b != nil && (!b.finished() || b.began.After(reuse)) {
		return b
	}
	b := &barrier{began: time.Now(), done: make(chan struct{})}
	s.barrier = b
	r.tasks.Go(func() {
		defer close(b.done)
		ctx, cancel := context.WithTimeout(r.ctx, barrierTimeout)
		defer cancel()
		var seq uint64
		if seq, b.err = r.config.Cluster.Barrier(ctx, group); b.err == nil {
			s.AddBarrier(b.began, seq)
		}
	})
	return b
}
