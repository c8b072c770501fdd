package partial

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

const (
	requestsRecover     = "requests recover at every node that passes its traffic check"
	replicationRecovers = "replication recovers between regions that have a link"
	nodesGetTraffic     = "well-connected nodes pass their traffic check"
	leadersStay         = "leadership stays put after recovery"
	readsAreCurrent     = "consistent reads see all acknowledged writes"
)

// Recovery is the impact of one fault.
type Recovery struct {
	// Requests and Replication are when their last outage ended, or the longest outage of a flapping link.
	// Requests is at least the highest latency. A lag below Test.Timeout is no outage.
	Requests, Replication time.Duration
	// Elections counts the new leaders of all groups. LastElection is when the last one was seen.
	Elections    int
	LastElection time.Duration
	// Withdrawn names the nodes that failed a traffic check.
	Withdrawn []string
	// Healing is how long it took after the fault until all nodes served and the replicas were equal.
	Healing time.Duration
}

func (r Recovery) String() string {
	s := fmt.Sprintf("requests recovered in %s, replication in %s; new leaders: %d", seconds(r.Requests), seconds(r.Replication), r.Elections)
	if r.Elections > 0 {
		s += ", the last at " + seconds(r.LastElection)
	}
	if len(r.Withdrawn) > 0 {
		s += "; no traffic for " + strings.Join(r.Withdrawn, ", ")
	}
	return s + "; converged " + seconds(r.Healing) + " after healing"
}

// findings has the violations of each guarantee.
type findings map[string][]string

func (f findings) addf(guarantee, format string, args ...any) {
	f[guarantee] = append(f[guarantee], fmt.Sprintf(format, args...))
}

func (f findings) err() error {
	const shown = 6
	var errs []error
	for _, guarantee := range slices.Sorted(maps.Keys(f)) {
		all := f[guarantee]
		detail, count := fmt.Sprintf("%d findings", len(all)), min(shown, len(all))
		for i := range count { // an even sample, because adjacent findings are alike
			detail += "\n  " + all[i*len(all)/count]
		}
		errs = append(errs, &check.Violation{Promise: guarantee, Findings: len(all), Detail: detail})
	}
	return errors.Join(errs...)
}

func (h *history) judge() (r Recovery, err error) {
	found := findings{}
	for _, s := range h.series {
		switch s.kind {
		case requests:
			r.Requests = max(r.Requests, h.judgeOutages(s, requestsRecover, found))
			for _, a := range s.attempts {
				if a.err == nil && !h.fault.singlesOut(s.node) {
					r.Requests = max(r.Requests, a.to-a.from)
				} else if errors.Is(a.err, errMissingWrite) {
					found.addf(readsAreCurrent, "%s, at %s: %v%s", s.name, seconds(a.from), a.err, h.describe(s.partitions...))
				}
			}
		case replication:
			r.Replication = max(r.Replication, h.judgeOutages(s, replicationRecovers, found))
		case trafficChecks:
			if len(h.outages(s)) > 0 && !slices.Contains(r.Withdrawn, s.node.Name) {
				r.Withdrawn = append(r.Withdrawn, s.node.Name)
			}
			if !h.fault.singlesOut(s.node) {
				h.judgeOutages(s, nodesGetTraffic, found)
			}
		}
	}
	for _, group := range slices.Sorted(maps.Keys(h.leaders)) {
		for _, e := range h.leaders[group][1:] {
			r.Elections, r.LastElection = r.Elections+1, max(r.LastElection, e.at)
		}
		if !h.stayedPut(h.leaders[group]) {
			found.addf(leadersStay, "the leader changed after %s%s", seconds(h.fault.due()), h.describe(group))
		}
	}
	for _, group := range slices.Sorted(maps.Keys(h.lastLed)) {
		if at := h.lastLed[group]; h.end-at > Limit {
			found.addf(leadersStay, "no leader was seen after %s%s", seconds(at), h.describe(group))
		}
	}
	return r, found.err()
}

// judgeOutages returns a client's recovery time. Each flap may interrupt replication and the affected nodes again.
func (h *history) judgeOutages(s *series, guarantee string, found findings) (recovery time.Duration) {
	flapping := h.fault.Mode == Flap
	mayRecur := flapping && (s.node == nil || h.fault.affects(s.node))
	var late []string
	var last error
	for _, o := range h.outages(s) {
		if flapping {
			recovery = max(recovery, o.to-o.from)
		} else {
			recovery = max(recovery, o.to)
		}
		if o.to-o.from > Limit || o.to > h.fault.due() && !mayRecur {
			late, last = append(late, "from "+seconds(o.from)+" to "+seconds(o.to)), o.err
		}
	}
	if late != nil {
		found.addf(guarantee, "%s failed %s of %s: %v%s", s.name, strings.Join(late, ", "), seconds(h.end), last, h.describe(s.partitions...))
	}
	return recovery
}

// stayedPut allows one late move, because balancing goes on, but not back to an affected node.
func (h *history) stayedPut(elections []election) bool {
	i := slices.IndexFunc(elections[1:], func(e election) bool { return e.at > h.fault.due() }) + 1
	if i == 0 {
		return true
	}
	to := elections[i].Node
	returned := slices.ContainsFunc(elections[:i], func(e election) bool { return e.Node == to })
	affected := slices.ContainsFunc(h.nodes, func(n *Node) bool { return n.Name == to && h.fault.affects(n) })
	return i == len(elections)-1 && !(returned && affected)
}
