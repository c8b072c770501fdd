package history

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/systable"
)

const (
	// heartbeat is how often an idle node stores its coverage.
	heartbeat minute = 15
	// suspicion is how long after its last record a vanished process may have served requests.
	// After that it counts as down, and a node that is down has no traffic.
	suspicion = heartbeat + 5
	// maxLostSpans bounds coverage.Lost.
	maxLostSpans = 32
)

// span is the minutes from From and before Until.
type span struct {
	From  minute `json:"From"`
	Until minute `json:"Until"`
}

// coverage says which minutes a process has recorded.
type coverage struct {
	Node    cluster.NodeID `json:"Node"`
	Process uint64         `json:"Process"`
	// The process has recorded all its traffic from From and before Until, except in Lost.
	From  minute `json:"From"`
	Until minute `json:"Until"`
	Lost  []span `json:"Lost,omitempty"`
	// Stopped is set after a clean shutdown, which also records the minute Until.
	Stopped bool `json:"Stopped,omitempty"`
	// Off is set if the process serves requests and keeps no history.
	Off bool `json:"Off,omitempty"`
}

// lose adds a minute to Lost. It replaces the slice, which copies of c share.
func (c *coverage) lose(m minute) {
	lost := slices.Clone(c.Lost)
	if last := len(lost) - 1; last >= 0 && (lost[last].Until == m || len(lost) == maxLostSpans) {
		lost[last] = span{min(lost[last].From, m), max(lost[last].Until, m+1)}
	} else {
		lost = append(lost, span{m, m + 1})
	}
	c.Lost = slices.DeleteFunc(lost, func(s span) bool { return s.Until < m-retention })
}

func (c *coverage) record() systable.Record {
	value, _ := json.Marshal(c) // cannot fail for this type
	return systable.Record{
		Key:     string(binary.BigEndian.AppendUint64(nil, c.Process)),
		Value:   append(newValue(), value...),
		Expires: (c.Until + suspicion + retention).time(),
	}
}

// timeline is the state of the region in each minute of the retention, up to the open one.
type timeline struct {
	span
	// running marks the minutes in which some process recorded, and missing those in which some
	// process may have had traffic that readers do not see.
	running, missing []bool
}

func (t *timeline) mark(flags []bool, s span) {
	for m := max(s.From, t.From); m < min(s.Until, t.Until); m++ {
		flags[m-t.From] = true
	}
}

func (t *timeline) wasRunning(m minute) bool {
	return m >= t.From && m < t.Until && t.running[m-t.From]
}
func (t *timeline) complete(m minute) bool { return t.wasRunning(m) && !t.missing[m-t.From] }

// timeline combines the stored coverage with that of the nodes that have responded.
func (r *Recorder) timeline(ctx context.Context, live map[cluster.NodeID]*recentReply) (*timeline, error) {
	stored, err := r.storedCoverage(ctx)
	if err != nil {
		return nil, err
	}
	now := minuteOf(r.opts.Now())
	t := &timeline{span{now - retention, now + 1}, make([]bool, retention+1), make([]bool, retention+1)}
	byNode := map[cluster.NodeID][]coverage{}
	for id, reply := range live {
		c := reply.Coverage
		delete(stored, c.Process)
		byNode[id] = append(byNode[id], c)
		if c.Off {
			t.mark(t.missing, span{c.From, t.Until})
		} else {
			t.add(c, t.Until)
			t.mark(t.missing, span{c.Until, t.Until})
		}
	}
	for _, c := range stored {
		byNode[c.Node] = append(byNode[c.Node], c)
	}
	for _, c := range stored {
		if c.Stopped {
			t.add(c, c.Until+1)
		} else {
			t.add(c, c.Until)
			t.mark(t.missing, suspectAfter(c, byNode[c.Node]))
		}
	}
	for id, since := range r.unreachable(live, now) {
		if len(byNode[id]) == 0 {
			t.mark(t.missing, span{since - heartbeat, since + suspicion})
		}
	}
	return t, nil
}

func (t *timeline) add(c coverage, until minute) {
	t.mark(t.running, span{c.From, until})
	for _, lost := range c.Lost {
		t.mark(t.missing, lost)
	}
}

// suspectAfter returns the minutes that a vanished process may have failed to store. They end
// early if its node has started again.
func suspectAfter(c coverage, sameNode []coverage) span {
	s := span{c.Until, c.Until + suspicion}
	for _, next := range sameNode {
		if next.Process != c.Process && next.From >= c.Until {
			s.Until = min(s.Until, next.From+1)
		}
	}
	return s
}

func (r *Recorder) storedCoverage(ctx context.Context) (map[uint64]coverage, error) {
	all := map[uint64]coverage{}
	for record, err := range r.read(ctx, coverageSpace, systable.Range{}) {
		if err != nil {
			return nil, err
		}
		value := readValue(record.Value)
		if err := value.Err("metric coverage"); err != nil {
			return nil, err
		}
		var c coverage
		if err := json.Unmarshal(value.Rest, &c); err != nil {
			return nil, fmt.Errorf("metric coverage: %w", err)
		}
		all[c.Process] = c
	}
	return all, nil
}

// unreachable returns since when each node of the region has not responded.
func (r *Recorder) unreachable(live map[cluster.NodeID]*recentReply, now minute) map[cluster.NodeID]minute {
	nodes := r.opts.Catalog().Nodes
	r.mu.Lock()
	defer r.mu.Unlock()
	since := r.mu.unreachable
	maps.DeleteFunc(since, func(id cluster.NodeID, _ minute) bool { return nodes[id] == nil || live[id] != nil })
	for id := range nodes {
		if live[id] == nil && since[id] == 0 {
			since[id] = now
		}
	}
	return maps.Clone(since)
}

// Complete implements Reader. The open minute is never complete.
func (r *Recorder) Complete(ctx context.Context, start, end time.Time) ([]bool, error) {
	from, until := minuteOf(start), minuteAfter(end)
	if until-from > maxPoints {
		return nil, ErrTooLarge
	}
	live, err := r.recent(ctx, recentRequest{})
	if err != nil {
		return nil, err
	}
	t, err := r.timeline(ctx, live)
	if err != nil {
		return nil, err
	}
	complete := make([]bool, max(until-from, 0))
	for i := range complete {
		complete[i] = t.complete(from + minute(i))
	}
	return complete, nil
}
