package union

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

// The clusters of three regions form a series of generations. A generation begins only after the
// previous one was retired or force-recovered, so the newest tombstone stands for all older ones.

// nameOf names the first cluster of some regions, and their series.
func nameOf(regions []string) string {
	sum := sha256.Sum256([]byte(strings.Join(regions, "\n")))
	return "union-" + hex.EncodeToString(sum[:4])
}

const generationMark = "-g"

// generationName names a cluster.
func generationName(regions []string, generation uint64) string {
	if generation == 0 {
		return nameOf(regions)
	}
	return nameOf(regions) + generationMark + strconv.FormatUint(generation, 10)
}

// parseName is the inverse of generationName. Any other name is a series of its own.
func parseName(name string) (series string, generation uint64) {
	series, number, _ := strings.Cut(name, generationMark)
	generation, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return name, 0
	}
	return series, generation
}

// clusterRecord returns a region's record of a cluster, active or not, or nil.
func clusterRecord(s *catalog.State, name string) *catalog.Union {
	return cmp.Or(s.Unions[name], s.InactiveUnions[name])
}

// clusterRecords yields all of a region's records of clusters.
func clusterRecords(s *catalog.State) iter.Seq[*catalog.Union] {
	return func(yield func(*catalog.Union) bool) {
		for _, records := range []map[string]*catalog.Union{s.Unions, s.InactiveUnions} {
			for _, union := range records {
				if !yield(union) {
					return
				}
			}
		}
	}
}

// recovered reports whether this region has force-recovered a cluster without the other two.
func recovered(union *catalog.Union) bool { return union.Recovery != nil }

// currentGeneration is the generation of a series that takes new tables.
func currentGeneration(s *catalog.State, series string) (current uint64) {
	for union := range clusterRecords(s) {
		of, generation := parseName(union.Name)
		if union.Retired || recovered(union) {
			generation++
		}
		if of == series {
			current = max(current, generation)
		}
	}
	return current
}

// isRetired reports whether a region knows that a cluster has ended.
func isRetired(s *catalog.State, name string) bool {
	if union := clusterRecord(s, name); union != nil {
		return union.Retired
	}
	series, generation := parseName(name)
	return generation < currentGeneration(s, series)
}
