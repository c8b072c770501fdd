package globaltable

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/internal/protection"
)

// merge brings two views of one replica set together. It is commutative,
// associative and idempotent, so regions that exchange views in any order end
// with the same one.
func merge(a, b *catalog.Global) *catalog.Global {
	out := a.Clone()
	for region, member := range b.Members {
		if mine, ok := out.Members[region]; ok {
			member = mergeMember(mine, member)
		}
		out.Members[region] = member
	}
	if b.Settings.Version.Newer(out.Settings.Version) {
		out.Settings = b.Settings
	}
	for name, s := range b.Each {
		if s.Version.Newer(out.Each[name].Version) {
			putSetting(out, name, s.Value, s.Version)
		}
	}
	return out
}

// mergeMember: the greater version wins. Within one version a member only goes
// forward, and collects sources.
func mergeMember(a, b catalog.Member) catalog.Member {
	switch {
	case a.Version.Newer(b.Version):
		return a
	case b.Version.Newer(a.Version):
		return b
	}
	if progress(b) > progress(a) {
		a.Status = b.Status
	}
	a.Sources = union(a.Sources, b.Sources)
	a.Again = a.Again || b.Again
	if b.Turn.Newer(a.Turn) {
		a.Turn = b.Turn
	}
	a.CanDrain, a.Drain = a.CanDrain || b.CanDrain, mergeDrain(a.Drain, b.Drain)
	return a
}

// mergeDrain prefers the request that was started, and then the newer one.
func mergeDrain(a, b catalog.Drain) catalog.Drain {
	if b.Started && !a.Started || b.Started == a.Started && b.Request.Newer(a.Request) {
		a.Request, a.Started = b.Request, b.Started
	}
	if b.Report.Millis > a.Report.Millis {
		a.Report = b.Report
	}
	a.Successors, a.Barrier = union(a.Successors, b.Successors), max(a.Barrier, b.Barrier)
	return a
}

func equalDrain(a, b catalog.Drain) bool {
	return a.Request == b.Request && a.Started == b.Started && a.Barrier == b.Barrier && a.Report == b.Report &&
		slices.Equal(a.Successors, b.Successors)
}

// progress orders the statuses that a member goes through. A member that was
// removed ends without a status.
func progress(m catalog.Member) int {
	switch m.Status {
	case catalog.ReplicaActive:
		return 1
	case "":
		return 2
	default:
		return 0
	}
}

func union(a, b []string) []string {
	if len(b) == 0 {
		return a
	}
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

func equal(a, b *catalog.Global) bool {
	return a.ID == b.ID && a.Settings == b.Settings &&
		maps.EqualFunc(a.Each, b.Each, func(x, y catalog.Setting) bool { return x.Version == y.Version && bytes.Equal(x.Value, y.Value) }) &&
		maps.EqualFunc(a.Members, b.Members, func(x, y catalog.Member) bool {
			return x.Version == y.Version && x.Present == y.Present && x.Status == y.Status && slices.Equal(x.Sources, y.Sources) &&
				x.Again == y.Again && x.Turn == y.Turn && x.CanDrain == y.CanDrain && equalDrain(x.Drain, y.Drain)
		})
}

// found makes the replica set of a table of one region.
func found(t *catalog.Table, region string, nowMillis int64) {
	g := &catalog.Global{ID: t.ID, Members: map[string]catalog.Member{}}
	g.Members[region] = catalog.Member{Version: g.Next(region, nowMillis), Present: true, Status: catalog.ReplicaActive}
	t.Global = g
	seedSettings(t, region)
	recordSettings(t, region, nowMillis)
}

// alone is a replica set that begins with what one region has of another set,
// from which all others have gone. They are remembered as such, because senders
// that ran for them are still on record.
func alone(g *catalog.Global, id, region string, nowMillis int64) *catalog.Global {
	v := g.Next(region, nowMillis)
	own := &catalog.Global{ID: id, Members: map[string]catalog.Member{}, Settings: g.Settings, Each: maps.Clone(g.Each)}
	maps.DeleteFunc(own.Each, func(name string, _ catalog.Setting) bool {
		return strings.HasPrefix(name, overridePrefix) || strings.HasPrefix(name, blockedSetting) || strings.HasPrefix(name, protection.Prefix)
	})
	for name := range g.Members {
		own.Members[name] = catalog.Member{Version: v}
	}
	own.Members[region] = catalog.Member{Version: v, Present: true, Status: catalog.ReplicaActive, Turn: g.Members[region].Turn}
	return own
}

// orphaned reports whether a region was removed by others in a way that left
// no replica at all: regions that could not reach each other have removed one
// another. The first of them that finds out becomes a member by its own
// decision, which nobody else can make for it; then the rest follow.
func orphaned(g *catalog.Global, region string) bool {
	self := g.Members[region]
	if self.Present || self.Version.Region == region {
		return false
	}
	rest := g.Others(region)
	for _, name := range rest {
		if v := g.Members[name].Version; v.Region == name && v.Newer(self.Version) && !g.Members[name].Draining() {
			return true
		}
	}
	return len(rest) == 0
}
