// Package generation names multi-region clusters, and keeps a region's records of them.
//
// The clusters of three regions form a series of generations. A generation begins only after the
// previous one was retired or force-recovered, so the newest tombstone stands for all older ones.
package generation

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"reflect"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// Regions is the number of regions in a multi-region cluster.
const Regions = 3

// Series names the first cluster of some regions, and their series.
func Series(regions []string) string {
	sum := sha256.Sum256([]byte(strings.Join(regions, "\n")))
	return "union-" + hex.EncodeToString(sum[:4])
}

const generationMark = "-g"

// Name names a cluster.
func Name(regions []string, generation uint64) string {
	if generation == 0 {
		return Series(regions)
	}
	return Series(regions) + generationMark + strconv.FormatUint(generation, 10)
}

// parseName is the inverse of Name. Any other name is a series of its own.
func parseName(name string) (series string, generation uint64) {
	series, number, _ := strings.Cut(name, generationMark)
	generation, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return name, 0
	}
	return series, generation
}

// Record returns a region's record of a cluster, active or not, or nil.
func Record(s *catalog.State, name string) *catalog.StrongCluster {
	return cmp.Or(s.Unions[name], s.InactiveUnions[name])
}

// Records yields all of a region's records of clusters.
func Records(s *catalog.State) iter.Seq[*catalog.StrongCluster] {
	return func(yield func(*catalog.StrongCluster) bool) {
		for _, records := range []map[string]*catalog.StrongCluster{s.Unions, s.InactiveUnions} {
			for _, strongCluster := range records {
				if !yield(strongCluster) {
					return
				}
			}
		}
	}
}

// Recovered reports whether this region has force-recovered a cluster without the other two.
func Recovered(strongCluster *catalog.StrongCluster) bool { return strongCluster.Recovery != nil }

// Current is the generation of a series that takes new tables.
func Current(s *catalog.State, series string) (current uint64) {
	for strongCluster := range Records(s) {
		of, generation := parseName(strongCluster.Name)
		if strongCluster.Retired || Recovered(strongCluster) {
			generation++
		}
		if of == series {
			current = max(current, generation)
		}
	}
	return current
}

// IsRetired reports whether a region knows that a cluster has ended.
func IsRetired(s *catalog.State, name string) bool {
	if strongCluster := Record(s, name); strongCluster != nil {
		return strongCluster.Retired
	}
	series, generation := parseName(name)
	return generation < Current(s, series)
}

// Update changes the region's record of a cluster, unless that is retired.
func Update(ctx context.Context, regional *catalog.Catalog, name string, change func(*catalog.StrongCluster)) error {
	return regional.Update(ctx, func(t *catalog.Txn) error {
		if known := Record(t.State(), name); known != nil && !known.Retired {
			now := known.Clone()
			if change(now); !reflect.DeepEqual(now, known) {
				t.PutUnion(now)
			}
		}
		return nil
	})
}
