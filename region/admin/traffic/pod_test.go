package traffic

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// statefulSet runs the states of a region's pods under a model of the readiness probe.
type statefulSet struct {
	states []*state
	// failures counts the failed probes in a row. After three, a pod is not ready.
	failures []int
	round    int
}

func newStatefulSet(size int) *statefulSet {
	set := &statefulSet{states: make([]*state, size), failures: make([]int, size)}
	for i := range size {
		set.states[i], set.failures[i] = new(state), 3
	}
	return set
}

// podName has ordinals with one and two digits.
func podName(i int) cluster.NodeID { return cluster.NodeID(fmt.Sprint("roundtable-", 8+i)) }

// step runs a round in which each pod is healthy (h), fails the restart check (f), reaches fewer
// leaders than the others (w) or is down (d). It returns the pods that are ready, with a dash for each other.
func (set *statefulSet) step(pods string) string {
	set.round++
	var reports []report
	var absent []cluster.NodeID
	for i, s := range set.states {
		r := s.report()
		if r.node = podName(i); pods[i] == 'd' {
			absent = append(absent, r.node)
		} else {
			reports = append(reports, r)
		}
	}
	ready := []byte(pods)
	for i, s := range set.states {
		o := observation{self: podName(i), uptime: time.Hour, absent: absent}
		o.others = slices.DeleteFunc(slices.Clone(reports), func(r report) bool { return r.node == o.self })
		switch pods[i] {
		case 'd':
			set.states[i], set.failures[i], ready[i] = new(state), 3, '-'
			continue
		case 'f':
			o.notReady = errLag
		case 'w':
			o.lost.Regional, o.unconfirmed.Regional = 1, 1
		}
		s.advance(o)
		if (set.round+i)%2 == 0 {
			if set.failures[i]++; s.check(true) == nil && s.checkPod(o.notReady) == nil {
				set.failures[i] = 0
			}
		}
		if set.failures[i] >= 3 {
			ready[i] = '-'
		}
	}
	return string(ready)
}

func (set *statefulSet) settle(pods string) (ready string) {
	for range 25 {
		ready = set.step(pods)
	}
	return ready
}

// hidesFault reports whether Kubernetes could restart a pod because one that fails the restart check is ready.
func hidesFault(ready string) bool {
	failing := strings.LastIndex(ready, "f")
	return failing >= 0 && (strings.Count(ready, "-") < 2 || strings.LastIndex(ready, "-") < failing)
}

func TestPodsKeepTheServiceAndBlockRestarts(t *testing.T) {
	for _, size := range []int{3, 4} {
		all := []string{""}
		for len(all[0]) < size {
			all = append(all[1:], all[0]+"h", all[0]+"f", all[0]+"w", all[0]+"d")
		}
		for _, pods := range all {
			if strings.Count(pods, "d") > size/2 {
				continue
			}
			for _, before := range []string{"d", "h"} { // a power cut, or a running region
				set := newStatefulSet(size)
				set.settle(strings.Repeat(before, size))
				ready := set.settle(pods)
				if hidesFault(ready) || strings.Count(ready, "h") != strings.Count(pods, "h") {
					t.Fatalf("%s after %s: the ready pods are %s", pods, before, ready)
				}
				// The highest pod must hold back a rolling update, even if it alone passes the traffic check.
				if strings.Trim(ready, "-") == "" && strings.TrimLeft(pods, "wd") != "f" {
					t.Fatalf("%s after %s: no pod is ready", pods, before)
				}
			}
		}
	}
}

func TestEndOfAWaiver(t *testing.T) {
	for _, c := range []struct{ before, waived, after, want string }{
		{"fff", "f--", "fhh", "-hh"},
		{"fff", "f--", "hhh", "hhh"},
		{"hhfdd", "hhf--", "hhfhh", "hh-hh"},
		{"dhhfd", "-hhf-", "dhhfh", "-hh-h"},
	} {
		for phase := range 2 {
			set := newStatefulSet(len(c.before))
			set.round = phase
			if ready := set.settle(c.before); ready != c.waived {
				t.Fatalf("%s: the ready pods are %s", c.before, ready)
			}
			var ready string
			for round := range waiverRounds + 3 {
				ready = set.step(c.after)
				if strings.LastIndex(ready, "f") > strings.LastIndex(ready, "-") || strings.Trim(ready, "-") == "" {
					t.Fatalf("%d rounds after %s became %s, the ready pods are %s", round, c.before, c.after, ready)
				}
			}
			if ready != c.want {
				t.Errorf("after %s became %s, the ready pods are %s", c.before, c.after, ready)
			}
		}
	}
}
