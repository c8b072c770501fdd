package indexes

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/metrics"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// VectorFeature reports the state of vector indexes in the status and in metrics.
func VectorFeature(env *service.Env) (service.Service, error) {
	indexes := func() []status.VectorIndexStatus { all, _, _ := readVectorStatus(env); return all }
	return service.Service{Status: service.NewSection("vectorIndexes", indexes, mergeVectorStatus), Metrics: observeVectors(env)}, nil
}

// readVectorStatus returns this process's share of each index, and the size and limit of its caches.
func readVectorStatus(env *service.Env) (all []status.VectorIndexStatus, cached, limit int64) {
	for _, n := range env.Clusters().Nodes() {
		stats := n.VectorStats()
		cached, limit = cached+stats.CacheBytes, limit+stats.CacheLimit
		for _, x := range stats.Indexes {
			t, ok := n.Catalog().State().TableByID(x.TableID)
			if !ok || t.VectorIndex(x.Index) == nil {
				continue // it is being deleted
			}
			all = append(all, status.VectorIndexStatus{
				Table: t.Name, Index: x.Index, Backfilling: t.VectorIndex(x.Index).Building, Peers: x.Partitions, Rebuilding: x.Rebuilding,
				Entries: x.Entries, StoredBytes: x.StoredBytes, Queued: x.Queued, Lag: x.Lag, Upgrading: x.Upgrading, Undercached: x.Undercached,
			})
		}
	}
	// A table that is moving is in two clusters.
	return mergeVectorStatus(map[cluster.NodeID][]status.VectorIndexStatus{"": all}), cached, limit
}

// mergeVectorStatus adds up the shares of each index, and keeps the greatest lag.
func mergeVectorStatus(reports map[cluster.NodeID][]status.VectorIndexStatus) []status.VectorIndexStatus {
	sums := map[[2]string]status.VectorIndexStatus{}
	for _, shares := range reports {
		for _, s := range shares {
			key := [2]string{s.Table, s.Index}
			sum := sums[key]
			s.Backfilling, s.Lag = s.Backfilling || sum.Backfilling, max(s.Lag, sum.Lag)
			s.Upgrading, s.Undercached = s.Upgrading || sum.Upgrading, s.Undercached || sum.Undercached
			s.Peers, s.Rebuilding, s.Queued = s.Peers+sum.Peers, s.Rebuilding+sum.Rebuilding, s.Queued+sum.Queued
			s.Entries, s.StoredBytes = s.Entries+sum.Entries, s.StoredBytes+sum.StoredBytes
			sums[key] = s
		}
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b status.VectorIndexStatus) int {
		return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Index, b.Index))
	})
}

func observeVectors(env *service.Env) *metrics.Set {
	m := metrics.NewSet(env.Meters, "vectors")
	entries := m.IntGauge("roundtable.vector_index.entries", "{vector}", "Vectors in this node's share of a vector index.")
	stored := m.IntGauge("roundtable.vector_index.stored", "By", "Disk space of this node's share of a vector index.")
	queued := m.IntGauge("roundtable.vector_index.queued", "{item}", "Changed items that this node has yet to index.")
	lag := m.FloatGauge("roundtable.vector_index.lag", "s", "Age of the oldest change that searches on this node may miss. A first backfill does not count.")
	rebuilding := m.IntGauge("roundtable.vector_index.rebuilding.peers", "{peer}", "Peers on this node whose items are being backfilled or compared with a vector index.")
	undercached := m.IntGauge("roundtable.vector_index.undercached", "{index}", "1 if the cache is full, and recent searches on this node have read over a tenth of their lists from the store.")
	cache := m.IntGauge("roundtable.vector_index.cache", "By", "Memory that the vector indexes of this node use.")
	cacheLimit := m.IntGauge("roundtable.vector_index.cache.limit", "By", "Memory that the vector indexes of this node may use.")
	return m.OnScrape(func(_ context.Context, o metric.Observer) {
		all, cached, limit := readVectorStatus(env)
		o.ObserveInt64(cache, cached)
		o.ObserveInt64(cacheLimit, limit)
		for _, s := range all {
			o.ObserveInt64(entries, s.Entries, labels(s))
			o.ObserveInt64(stored, s.StoredBytes, labels(s))
			o.ObserveInt64(queued, int64(s.Queued), labels(s))
			o.ObserveFloat64(lag, s.Lag.Seconds(), labels(s))
			o.ObserveInt64(rebuilding, int64(s.Rebuilding), labels(s))
			var slow int64
			if s.Undercached {
				slow = 1
			}
			o.ObserveInt64(undercached, slow, labels(s))
		}
	})
}

func labels(s status.VectorIndexStatus) metric.MeasurementOption {
	return metric.WithAttributes(attribute.String("table", s.Table), attribute.String("index", s.Index))
}
