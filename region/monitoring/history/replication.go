package history

import (
	"math"

	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/replication/receiver"
	"github.com/roundtabledb/roundtable/replication/sender"
)

// replicationSampler turns the growth of the replicator's counters into samples.
type replicationSampler struct {
	sent     map[receiver.Source]sender.Latency
	received map[receiver.Source]receiver.Counters
}

func (s *replicationSampler) sample(c *Collector, now replication.Metrics) {
	before := *s
	s.sent, s.received = map[receiver.Source]sender.Latency{}, map[receiver.Source]receiver.Counters{}
	for _, out := range now.Outgoing {
		source := receiver.Source{Region: out.Region, TableID: out.GlobalID}
		s.sent[source] = out.Latency
		latency := latencySince(before.sent[source], out.Latency)
		c.merge(seriesKey{out.Table, idOf(ReplicationLatency), qualifier{}.with(regionDimension, out.Region)}, latency)
	}
	for _, in := range now.Incoming {
		source := receiver.Source{Region: in.Region, TableID: in.GlobalID}
		s.received[source] = in.Counters
		old := before.received[source]
		if in.Accepted < old.Accepted || in.WriteUnits < old.WriteUnits || in.Conflicts < old.Conflicts {
			old = receiver.Counters{} // the replica was deleted and added again
		}
		units := evenly(in.Accepted-old.Accepted, in.WriteUnits-old.WriteUnits)
		c.merge(seriesKey{table: in.Table, metric: writes.consumed}, units)
		c.merge(seriesKey{in.Table, writes.consumed, qualifier{}.with(sourceDimension, SourceGlobalTable)}, units)
		conflicts := in.Conflicts - old.Conflicts
		c.merge(seriesKey{table: in.Table, metric: idOf(ReplicationConflicts)}, evenly(conflicts, conflicts))
	}
}

// evenly summarizes samples of which only the number and the sum are known.
func evenly(count, sum uint64) summary {
	if sum == 0 {
		return summary{}
	}
	count = max(count, 1)
	mean := float64(sum) / float64(count)
	return summary{count: count, sum: float64(sum), min: math.Floor(mean), max: math.Ceil(mean)}
}

// latencySince takes the extremes from the bounds of the buckets that have grown.
func latencySince(old, now sender.Latency) summary {
	if now.Count < old.Count {
		old = sender.Latency{}
	}
	s := summary{count: now.Count - old.Count, sum: milliseconds(now.Sum - old.Sum), min: math.Inf(1)}
	for i, n := range now.Buckets {
		if n > old.Buckets[i] {
			upper := 1 << i
			s.min, s.max = min(s.min, float64(upper/2)), float64(upper)
		}
	}
	mean := s.sum / float64(max(s.count, 1))
	s.min, s.max = min(s.min, mean), max(min(s.max, milliseconds(now.Max), s.sum), mean)
	return s
}

func (c *Collector) merge(k seriesKey, s summary) {
	if s.count == 0 {
		return
	}
	t := c.lock(k.table)
	defer t.Unlock()
	t.scope(k.qualifier).cell(k.metric).open.merge(&s)
}
