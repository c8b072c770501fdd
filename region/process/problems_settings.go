package process

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/region/service/problem"
)

// sharedSettings is what must agree between the nodes of a region. Only nodes see it: the status says no
// more than which setting differs.
type sharedSettings struct {
	// Values has the value of each setting in a canonical form, or a digest if it is secret.
	Values map[string]string `json:"values,omitempty"`
	// Keys are the IDs of the encryption keys, newest first. They must agree only if HasStore is set.
	Keys     []string `json:"keys,omitempty"`
	HasStore bool     `json:"hasStore,omitempty"`
}

func (p *Process) sharedSettings() sharedSettings {
	c := &p.config
	s := sharedSettings{HasStore: p.env.Stores != nil, Values: map[string]string{
		"credentials":          p.verifier.Digest(),
		"account-id-aliases":   canonicalList(c.AccountAliases),
		"object-store-buckets": canonicalList(c.ObjectStore.Buckets),
		"metric-history":       fmt.Sprint(c.MetricHistory),
		"partitioned-indexes":  fmt.Sprint(c.PartitionedIndexes),
		"pitr-interval":        p.env.Stores.PITRInterval().String(),
		"throttling":           string(c.Node.Throttling),
	}}
	for _, d := range c.Destinations.Drivers() {
		for name, values := range d.Settings() {
			s.Values[name] = canonicalList(values)
		}
	}
	for _, key := range c.Node.Keys {
		s.Keys = append(s.Keys, key.ID())
	}
	return s
}

func canonicalList(values []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(values))), ",")
}

// sharesKey reports whether two nodes can read each other's backups. During a rotation, one of them has a
// newer key, and also the key of the other.
func (s sharedSettings) sharesKey(other sharedSettings) bool {
	if len(s.Keys) == 0 || len(other.Keys) == 0 {
		return len(s.Keys) == len(other.Keys)
	}
	return slices.Contains(s.Keys, other.Keys[0]) || slices.Contains(other.Keys, s.Keys[0])
}

// checkSettings compares a setting only between nodes whose releases report it.
func (r *rules) checkSettings() {
	names := map[string]string{}
	for _, report := range r.reports {
		maps.Copy(names, report.Settings.Values)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		r.compareSetting(name, func(a, b sharedSettings) bool {
			x, inA := a.Values[name]
			y, inB := b.Values[name]
			return inA && inB && x != y
		})
	}
	r.compareSetting("encryption-key", func(a, b sharedSettings) bool { return a.HasStore && b.HasStore && !a.sharesKey(b) })
}

// compareSetting names the nodes that differ from the majority.
func (r *rules) compareSetting(name string, differ func(a, b sharedSettings) bool) {
	ids, differences := slices.Sorted(maps.Keys(r.reports)), map[cluster.NodeID]int{}
	for _, a := range ids {
		for _, b := range ids {
			if differ(r.reports[a].Settings, r.reports[b].Settings) {
				differences[a]++
			}
		}
	}
	slices.SortStableFunc(ids, func(a, b cluster.NodeID) int { return cmp.Compare(differences[a], differences[b]) })
	var majority []cluster.NodeID
	for _, id := range ids {
		i := slices.IndexFunc(majority, func(other cluster.NodeID) bool { return differ(r.reports[id].Settings, r.reports[other].Settings) })
		if i < 0 {
			majority = append(majority, id)
			continue
		}
		r.Add(problem.SettingsDiffer, subject{Node: id, Kind: name}, "node %s differs from node %s in the setting %s", id, majority[i], name)
	}
}
