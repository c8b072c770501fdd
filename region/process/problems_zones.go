package process

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

// copies is the number of a partition's voters, which are placed in different zones.
const copies = 3

// UnevenZones takes the number of nodes in each zone. It describes them if the nodes cannot hold equal shares of
// the data, because a zone has a greater share of the nodes than of a partition's copies. Otherwise it returns "".
func UnevenZones(nodes map[string]int) string {
	var total, largest int
	var counts []string
	for _, zone := range slices.Sorted(maps.Keys(nodes)) {
		total, largest = total+nodes[zone], max(largest, nodes[zone])
		counts = append(counts, fmt.Sprintf("%d in %s", nodes[zone], zone))
	}
	if total <= copies || largest*min(copies, len(nodes)) <= total {
		return ""
	}
	return strings.Join(counts, ", ") + "; the nodes of the smaller zones hold more data and take more writes"
}

func (r *rules) checkZones() {
	nodes := map[string]int{}
	for _, n := range r.s.Nodes {
		if n.Zone != "" && (n.Leaving == "" || n.Leaving == string(catalog.Replaced)) {
			nodes[n.Zone]++
		}
	}
	if uneven := UnevenZones(nodes); uneven != "" {
		r.Add(problem.ZonesUneven, subject{}, "the nodes are spread unevenly over the zones").Detail(uneven)
	}
}
