package nodestats

import (
	"context"
	"runtime/metrics"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage/engine"
)

const (
	interval = 10 * time.Second
	// firstInterval is short, so that the charts of a new node are not empty.
	firstInterval = time.Second
	maxSamples    = int(time.Hour / interval)
)

// Sample describes a process during the interval that ends at Time.
type Sample struct {
	Time     time.Time `json:"time"`
	CPUCores float64   `json:"cpuCores"`
	// MemoryBytes excludes mapped files, which the kernel can drop at any time.
	MemoryBytes       uint64  `json:"memoryBytes"`
	DiskBytes         int64   `json:"diskBytes"`
	RequestsPerSecond float64 `json:"requestsPerSecond"`
	// The latencies are absent if there was no fsync or proposal. Those of strong tables are left
	// out, because their round trips would hide the others.
	FsyncP99Seconds    float64 `json:"fsyncP99Seconds,omitempty"`
	ProposalP99Seconds float64 `json:"proposalP99Seconds,omitempty"`
	// Elections counts those that the node won after a leader failed.
	Elections           int64   `json:"elections"`
	CompactionDebtBytes int64   `json:"compactionDebtBytes"`
	WriteStallSeconds   float64 `json:"writeStallSeconds"`
}

// Series is the samples of one node, oldest first.
type Series struct {
	Node    cluster.NodeID `json:"node"`
	Samples []Sample       `json:"samples"`
}

// Response is the body of GET /nodes/metrics.
type Response struct {
	IntervalSeconds int              `json:"intervalSeconds"`
	Nodes           []Series         `json:"nodes"`
	Unreachable     []cluster.NodeID `json:"unreachable"`
	// Earlier has the samples of unreachable nodes, and those from before a node's last start.
	Earlier []Series `json:"earlier,omitempty"`
}

// sampler keeps the samples of the last hour. It reads only counters, and so wakes no group.
type sampler struct {
	recorder *Recorder
	storage  func() engine.Stats
	requests func() int64
	publish  func(context.Context, Sample)

	mu      sync.Mutex
	samples []Sample
}

// totals is the counters at one moment.
type totals struct {
	at                  time.Time
	cpu, stalled        time.Duration
	requests, failovers int64
	syncs, proposals    counts
}

func (s *sampler) read() totals {
	r := s.recorder
	return totals{
		at: time.Now(), cpu: cpuTime(), stalled: r.stalls.total(), requests: s.requests(), failovers: r.failovers.Load(),
		syncs: r.syncs.counts(), proposals: r.proposals.counts(),
	}
}

func (s *sampler) run(ctx context.Context) {
	before := s.read()
	for wait := firstInterval; loop.Sleep(ctx, wait); wait = interval {
		now, storage := s.read(), s.storage()
		seconds := now.at.Sub(before.at).Seconds()
		sample := Sample{
			Time:                now.at.UTC().Truncate(time.Second),
			CPUCores:            (now.cpu - before.cpu).Seconds() / seconds,
			MemoryBytes:         memoryBytes(),
			DiskBytes:           storage.Bytes,
			RequestsPerSecond:   float64(now.requests-before.requests) / seconds,
			FsyncP99Seconds:     now.syncs.p99Since(before.syncs),
			ProposalP99Seconds:  now.proposals.p99Since(before.proposals),
			Elections:           now.failovers - before.failovers,
			CompactionDebtBytes: storage.CompactionDebt,
			WriteStallSeconds:   (now.stalled - before.stalled).Seconds(),
		}
		s.add(sample)
		s.publish(ctx, sample)
		before = now
	}
}

func (s *sampler) add(sample Sample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.samples = append(s.samples[max(0, len(s.samples)+1-maxSamples):], sample)
}

func (s *sampler) list() []Sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.samples)
}

var samplesMethod = rpc.Method[rpc.None, []Sample]{Number: transport.NodeSamples, Lane: transport.Client}

func (h *History) merge(reports []rpc.Result[[]Sample], unreachable []cluster.NodeID) any {
	response := Response{IntervalSeconds: int(interval / time.Second), Unreachable: unreachable}
	for _, r := range reports {
		response.Nodes = append(response.Nodes, Series{r.Node, append([]Sample{}, r.Value...)}) // never null
	}
	response.Earlier = h.earlier(response.Nodes, unreachable)
	return response
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only for invalid arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// memoryBytes is what the Go runtime holds, as GOMEMLIMIT counts it.
func memoryBytes() uint64 {
	read := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(read)
	return read[0].Value.Uint64() - read[1].Value.Uint64()
}
