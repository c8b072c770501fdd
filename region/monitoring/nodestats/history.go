package nodestats

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
)

var (
	pushMethod    = rpc.Method[pushedSample, rpc.None]{Number: transport.PushSample, Lane: transport.Client, Timeout: callTimeout}
	historyMethod = rpc.Method[rpc.None, heldSamples]{Number: transport.SampleHistory, Lane: transport.Client, Timeout: callTimeout}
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
	pushMethod.Handle(n.Transport(), func(from cluster.NodeID, _ cluster.GroupID, s pushedSample, reply rpc.Reply[rpc.None]) {
		h.add(from, Sample(s))
		reply(rpc.None{}, nil)
	})
	historyMethod.HandleFunc(n.Transport(), func(rpc.None) (heldSamples, error) { return h.All(), nil })
	return h
}

// sampleBytes is the size to which the JSON of a sample is padded. Samples hold the real CPU and memory
// use, which must not change the traffic of a simulation, or it would not replay.
const sampleBytes = 400

type (
	pushedSample Sample
	heldSamples  map[cluster.NodeID][]Sample
)

// PaddedSize implements rpc.Padded.
func (pushedSample) PaddedSize() int { return sampleBytes }

// PaddedSize implements rpc.Padded.
func (all heldSamples) PaddedSize() (size int) {
	for _, samples := range all {
		size += len(samples) * sampleBytes
	}
	return size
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
	for _, id := range others {
		pushMethod.Send(h.node.Transport(), id, pushedSample(s), nil)
	}
	if !h.fetched {
		sources := others[:min(len(others), historySources)]
		h.fetched = slices.Contains(loop.Map(sources, func(id cluster.NodeID) bool { return h.fetch(ctx, id) }), true)
	}
	h.expire()
}

func (h *History) fetch(ctx context.Context, from cluster.NodeID) bool {
	all, err := historyMethod.Call(ctx, h.node.Transport(), from, rpc.None{})
	for id, samples := range all {
		h.add(id, samples...)
	}
	return err == nil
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
