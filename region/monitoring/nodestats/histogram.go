package nodestats

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// The upper bounds of the buckets double from firstBound to 16.384 s. They include etcd's.
const (
	firstBound = 125 * time.Microsecond
	bounds     = 18
)

func bound(i int) time.Duration { return firstBound << i }

// histogram counts durations with two atomic additions. It is safe for concurrent use.
type histogram struct {
	buckets [bounds + 1]atomic.Uint64
	sum     atomic.Int64 // in nanoseconds
}

func (h *histogram) observe(d time.Duration) {
	h.buckets[min(bits.Len64(uint64(max(d-1, 0)/firstBound)), bounds)].Add(1)
	h.sum.Add(int64(d))
}

// counts is the number of durations in each bucket. The last has no upper bound.
type counts [bounds + 1]uint64

func (h *histogram) counts() (c counts) {
	for i := range c {
		c[i] = h.buckets[i].Load()
	}
	return c
}

func (h *histogram) metric(desc *prometheus.Desc, labels ...string) prometheus.Metric {
	c, total, cumulative := h.counts(), uint64(0), make(map[float64]uint64, bounds)
	for i := range bounds {
		total += c[i]
		cumulative[bound(i).Seconds()] = total
	}
	return prometheus.MustNewConstHistogram(desc, total+c[bounds], time.Duration(h.sum.Load()).Seconds(), cumulative, labels...)
}

// p99Since estimates the 99th percentile, in seconds, of the durations counted after earlier. It
// interpolates as Prometheus does, and returns 0 only if there are none.
func (c counts) p99Since(earlier counts) float64 {
	var total uint64
	for i := range c {
		c[i] -= earlier[i]
		total += c[i]
	}
	if total == 0 {
		return 0
	}
	rank, lower := 0.99*float64(total), 0.0
	for i := range bounds {
		n, upper := float64(c[i]), bound(i).Seconds()
		if rank <= n {
			return lower + (upper-lower)*rank/n
		}
		rank, lower = rank-n, upper
	}
	return lower
}
