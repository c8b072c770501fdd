package partial

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// history is what clients saw during one fault. Its times count from begin.
type history struct {
	fault   Fault
	nodes   []*Node
	begin   time.Time
	end     time.Duration
	series  []*series
	leaders map[string][]election
	// lastLed is when each group was last seen with a leader.
	lastLed map[string]time.Duration
}

type seriesKind int

const (
	requests seriesKind = iota
	replication
	trafficChecks
)

// series is the attempts of one client, in order.
type series struct {
	kind       seriesKind
	name       string
	partitions []string
	node       *Node   // nil for replication
	checks     *series // the node's traffic checks, for requests
	attempts   []period
}

// period is an attempt with its result, or an outage with its last error.
type period struct {
	from, to time.Duration
	err      error
}

// election is when a leader was first seen.
type election struct {
	Leader
	at time.Duration
}

func (h *history) now() time.Duration { return time.Since(h.begin) }

func (h *history) add(s *series) *series {
	h.series = append(h.series, s)
	return s
}

// record leaves out an attempt that the end of the fault has interrupted.
func (h *history) record(ctx context.Context, s *series, began time.Duration, err error) {
	if now := h.now(); ctx.Err() == nil && now < h.fault.Duration() {
		s.attempts = append(s.attempts, period{began, now, err})
	}
}

// outages returns the periods from a failed attempt until the next success, or until the node fails its traffic check.
func (h *history) outages(s *series) (outages []period) {
	var excused []period
	if s.checks != nil {
		excused = h.outages(s.checks)
	}
	for _, a := range s.attempts {
		last := len(outages) - 1
		ongoing := last >= 0 && outages[last].to > a.from
		switch {
		case ongoing && a.err == nil:
			outages[last].to = min(outages[last].to, a.to)
		case ongoing:
			outages[last].err = a.err
		case a.err != nil:
			to := h.end
			if i := slices.IndexFunc(excused, func(p period) bool { return p.to > a.from }); i >= 0 {
				to = excused[i].from
			}
			if to > a.from {
				outages = append(outages, period{max(0, a.from), to, a.err})
			}
		}
	}
	return outages
}

// describe lists the leaders of some groups.
func (h *history) describe(groups ...string) string {
	var b strings.Builder
	for _, group := range groups {
		fmt.Fprintf(&b, "\n      leaders of %s:", group)
		for i, e := range h.leaders[group] {
			if i > 0 {
				fmt.Fprintf(&b, ", at %s", seconds(e.at))
			}
			fmt.Fprintf(&b, " %s (term %d)", e.Node, e.Term)
		}
	}
	return b.String()
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1fs", d.Seconds()) }
