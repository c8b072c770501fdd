package usagereport

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/service"
)

// silence is how long a running node's coverage can be old.
const silence = heartbeat + 2*time.Minute

// coverage says which days a writer has recorded.
type coverage struct {
	// Began is when the writer first recorded. It has stored everything until Through.
	Began   time.Time `json:"began"`
	Through time.Time `json:"through"`
	// Stopped is set if the process has served nothing since Through. Boot counts the node's starts up to that process.
	Stopped bool   `json:"stopped,omitempty"`
	Boot    uint64 `json:"boot,omitempty"`
	// Recorded has the days on which the node ran, and Lost those of which some usage may be missing.
	Recorded days `json:"recorded,omitempty"`
	Lost     days `json:"lost,omitempty"`
}

// days is a set of ranges, each with its first and last day.
type days [][2]day

func (all days) has(d day) bool {
	return slices.ContainsFunc(all, func(r [2]day) bool { return r[0] <= d && d <= r[1] })
}

// with adds the days between two times, and drops those that no report covers any more.
func (all days) with(from, to time.Time) (kept days) {
	added, oldest := [2]day{min(dayOf(from), dayOf(to)), max(dayOf(from), dayOf(to))}, dayOf(monthOf(to).plus(-PastMonths).Time)
	for _, r := range all {
		if r[0] <= added[1]+1 && added[0] <= r[1]+1 {
			added = [2]day{min(r[0], added[0]), max(r[1], added[1])}
		} else if r[1] >= oldest {
			kept = append(kept, r)
		}
	}
	return append(kept, added)
}

func (c coverage) save(ctx context.Context, s store, writer string) error {
	value, err := json.Marshal(c)
	if err != nil {
		return err
	}
	return s.Put(ctx, coverageSpace, systable.Record{Key: writer, Value: value, Expires: monthOf(c.Through).plus(PastMonths + 1).Time})
}

// loadCoverage returns that of each writer.
func loadCoverage(ctx context.Context, s store) (map[string]coverage, error) {
	all := map[string]coverage{}
	for record, err := range s.All(ctx, coverageSpace, systable.Range{}) {
		var c coverage
		if err == nil {
			err = json.Unmarshal(record.Value, &c)
		}
		if err != nil {
			return nil, fmt.Errorf("read the coverage of usage: %w", err)
		}
		all[record.Key] = c
	}
	return all, nil
}

func writerOf(id cluster.NodeID) string { return nodeWriter + string(id) }

// reachability reports, by writer, whether each node of the region responds.
func reachability(env *service.Env) map[string]bool {
	n, nodes := env.Node(), map[string]bool{}
	for id := range n.Catalog().State().Nodes {
		nodes[writerOf(id)] = id == n.ID() || !n.Transport().Away(id)
	}
	return nodes
}

// Gap is a range of days for which a report may show too little. It names no node, because member accounts see it.
type Gap struct {
	From   string `json:"from"`
	To     string `json:"to"`
	Reason string `json:"reason"`
}

const (
	notRecorded = "nothing was recorded"
	lostByNode  = "a node did not store all of its usage, or the clock jumped"
	notSampled  = "sizes were not sampled"
)

// findGaps returns the incomplete days of a month, up to now. nodes is the result of reachability.
func findGaps(m month, now time.Time, writers map[string]coverage, nodes map[string]bool) []Gap {
	var began time.Time
	var recorded, lost days
	for writer, c := range writers {
		recorded, lost = append(recorded, c.Recorded...), append(lost, c.Lost...)
		if began.IsZero() || c.Began.Before(began) {
			began = c.Began
		}
		switch reachable, exists := nodes[writer]; {
		case writer == sizeWriter || c.Stopped:
		case !exists:
			lost = append(lost, [2]day{dayOf(c.Through), dayOf(c.Through.Add(silence))})
		case !reachable || now.Sub(c.Through) > silence:
			lost = append(lost, [2]day{dayOf(c.Through), dayOf(now)})
		}
	}
	sampled := cmp.Or(writers[sizeWriter].Through, began)
	gaps, previous := []Gap{}, ""
	for d := dayOf(m.Time); d <= min(dayOf(now), dayOf(m.plus(1).Time)-1); d++ {
		reason := ""
		switch {
		case began.IsZero():
			reason = notRecorded
		case lost.has(d):
			reason = lostByNode
		case d <= dayOf(began):
			reason = "recording began at " + began.UTC().Format("2006-01-02 15:04 UTC")
		case !recorded.has(d) && (d < dayOf(now) || dayOf(now.Add(-silence)) == d): // a new day awaits its first heartbeat
			reason = notRecorded
		case d >= dayOf(sampled) && now.Sub(sampled) > 4*heartbeat:
			reason = notSampled
		}
		if reason != "" && reason == previous {
			gaps[len(gaps)-1].To = d.String()
		} else if reason != "" {
			gaps = append(gaps, Gap{d.String(), d.String(), reason})
		}
		previous = reason
	}
	return gaps
}
