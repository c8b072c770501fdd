package nodestats

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// These are in the range that package transport leaves to the layers above it.
const (
	pushSample  transport.Method = 110
	readHistory transport.Method = 111
)

const (
	callTimeout = 2 * time.Second
	// historySources is how many nodes are asked after a start. Some may have just started too.
	historySources = 3
)

// History holds the last hour of every node of the region, so that samples outlive the process
// that took them. It is safe for concurrent use.
type History struct {
	node    *node.Node
	fetched bool // belongs to the caller of publish

	mu      sync.Mutex
	samples map[cluster.NodeID][]Sample // oldest first; a slice is never changed
}

func newHistory(n *node.Node) *History {
	h := &History{node: n, samples: map[cluster.NodeID][]Sample{}}
	n.Transport().Handle(pushSample, func(from cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
		var s Sample
		err := json.Unmarshal(body, &s)
		if err == nil {
			h.add(from, s)
		}
		reply(nil, err)
	})
	n.Transport().Handle(readHistory, func(_ cluster.NodeID, _ cluster.GroupID, _ []byte, reply transport.Reply) {
		all, count := h.All(), 0
		for _, samples := range all {
			count += len(samples)
		}
		reply(encode(all, count))
	})
	return h
}

// encode pads the JSON of so many samples to a fixed length. They hold the real CPU and memory use,
// which must not change the traffic of a simulation, or it would not replay.
func encode(v any, samples int) ([]byte, error) {
	const sampleBytes = 400
	body, err := json.Marshal(v)
	return append(body, bytes.Repeat([]byte(" "), max(0, samples*sampleBytes-len(body)))...), err
}

// All returns the samples by node. The caller must not change them.
func (h *History) All() map[cluster.NodeID][]Sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.samples)
}

func (h *History) add(id cluster.NodeID, samples ...Sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := slices.Concat(h.samples[id], samples)
	slices.SortFunc(all, func(a, b Sample) int { return a.Time.Compare(b.Time) })
	all = slices.CompactFunc(all, func(a, b Sample) bool { return a.Time.Equal(b.Time) })
	h.samples[id] = all[max(0, len(all)-maxSamples):]
}

// publish sends this node's newest sample to the others. One that is lost leaves a gap in a copy.
func (h *History) publish(ctx context.Context, s Sample) {
	h.add(h.node.ID(), s)
	others := slices.DeleteFunc(h.node.LiveNodes(), func(id cluster.NodeID) bool { return id == h.node.ID() })
	if body, err := encode(s, 1); err == nil {
		for _, id := range others {
			h.node.Transport().Call(id, transport.Client, pushSample, 0, slices.Clone(body), callTimeout, func([]byte, error) {})
		}
	}
	if !h.fetched {
		sources := others[:min(len(others), historySources)]
		h.fetched = slices.Contains(duty.Map(sources, func(id cluster.NodeID) bool { return h.fetch(ctx, id) }), true)
	}
	h.expire()
}

func (h *History) fetch(ctx context.Context, from cluster.NodeID) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var all map[cluster.NodeID][]Sample
	body, err := h.node.Transport().CallWait(ctx, from, transport.Client, readHistory, 0, nil)
	if err != nil || json.Unmarshal(body, &all) != nil {
		return false
	}
	for id, samples := range all {
		h.add(id, samples...)
	}
	return true
}

func (h *History) expire() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for id, samples := range h.samples {
		if h.samples[id] = samples[countBefore(samples, time.Now().Add(-time.Hour)):]; len(h.samples[id]) == 0 {
			delete(h.samples, id)
		}
	}
}

// earlier returns the samples that the nodes themselves no longer report.
func (h *History) earlier(reported []Series, unreachable []cluster.NodeID) (series []Series) {
	all, ids := h.All(), slices.Clone(unreachable)
	for _, r := range reported {
		if ids = append(ids, r.Node); len(r.Samples) > 0 {
			all[r.Node] = all[r.Node][:countBefore(all[r.Node], r.Samples[0].Time)]
		}
	}
	slices.Sort(ids)
	for _, id := range ids {
		if len(all[id]) > 0 {
			series = append(series, Series{id, all[id]})
		}
	}
	return series
}

func countBefore(samples []Sample, t time.Time) int {
	n, _ := slices.BinarySearchFunc(samples, t, func(s Sample, t time.Time) int { return s.Time.Compare(t) })
	return n
}
