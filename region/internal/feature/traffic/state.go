package traffic

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

const (
	// confirmRounds is how many rounds in a row must find a fault. Nodes notice the end of a shared
	// one at different times.
	confirmRounds = 3
	// coldStartRounds is how long a starting node looks for one that was serving before it.
	coldStartRounds = 5
)

var errDraining = errors.New("draining")

// counts are numbers of groups whose leaders a node does not reach.
type counts struct {
	Regional int `json:"regional,omitempty"`
	Strong   int `json:"strong,omitempty"`
}

// report is what a node tells the others.
type report struct {
	node         cluster.NodeID
	olderRelease bool

	// Available is set if the node passes the check, or fails it only by comparison with another.
	Available bool `json:"available,omitempty"`
	// Ready is the result of the restart check, without strong tables.
	Ready bool `json:"ready,omitempty"`
	// InService is the time since the node finished starting.
	InService   time.Duration `json:"inService,omitempty"`
	Unconfirmed counts        `json:"unconfirmed"`
}

// observation is what a node knows in one round.
type observation struct {
	uptime time.Duration
	// notReady is the result of the restart check. broken is a fault that rules out all traffic.
	notReady, broken  error
	lost, unconfirmed counts
	catalogLost       bool
	// others are the reports of the nodes that answer, and absent counts the rest.
	others []report
	absent int
}

// find returns an available node that matches.
func (o *observation) find(match func(report) bool) (cluster.NodeID, bool) {
	for _, r := range o.others {
		if r.Available && match(r) {
			return r.node, true
		}
	}
	return "", false
}

func (o *observation) mixedReleases() bool {
	return slices.ContainsFunc(o.others, func(r report) bool { return r.olderRelease })
}

func (o *observation) isolation() error {
	if reached := len(o.others) + 1; o.catalogLost && reached <= o.absent {
		return fmt.Errorf("the node is cut off from its region: it reaches neither the catalog's leader nor %d of the %d nodes", o.absent, reached+o.absent)
	}
	return nil
}

// compare returns an error if another node reaches more leaders. A node's lost groups are among its
// unconfirmed ones, so no two nodes can each be better than the other, and the best one always passes.
func (o *observation) compare(strong bool) error {
	if id, ok := o.find(func(r report) bool { return r.Unconfirmed.Regional < o.lost.Regional }); ok {
		return fmt.Errorf("the node cannot reach leaders of partitions that node %s reaches", id)
	}
	id, ok := o.find(func(r report) bool {
		return r.Unconfirmed.Regional == o.lost.Regional && r.Unconfirmed.Strong < o.lost.Strong
	})
	if ok && strong {
		return fmt.Errorf("the node cannot reach leaders of strong tables that node %s reaches", id)
	}
	return nil
}

// fault is an error that counts once it has lasted for confirmRounds.
type fault struct {
	last   error
	rounds int
}

func (f *fault) observe(err error) {
	if f.last, f.rounds = err, f.rounds+1; err == nil {
		f.rounds = 0
	}
}

func (f *fault) err() error {
	if f.rounds < confirmRounds {
		return nil
	}
	return f.last
}

// state turns a node's observations into the results of its checks.
type state struct {
	observation
	isolated, worse, worseInRegion fault

	// inService is when the node finished starting. coldStart is set if it was not ready then.
	inService time.Time
	coldStart bool
	// waited counts the rounds toward a cold start, and fewest is the lowest unconfirmed count in them.
	waited, fewest int

	catchingUp, retired, podWasReady bool
}

func (s *state) noteReadiness(notReady error) {
	if s.notReady = notReady; notReady == nil && s.inService.IsZero() {
		s.inService = time.Now()
	}
}

func (s *state) advance(o observation) {
	s.observation = o
	s.noteReadiness(o.notReady)
	s.isolated.observe(o.isolation())
	s.worse.observe(o.compare(true))
	s.worseInRegion.observe(o.compare(false))
	_, anotherIsReady := o.find(func(r report) bool { return r.Ready })
	s.catchingUp = s.isolated.err() != nil || s.catchingUp && o.notReady != nil && anotherIsReady
	if s.inService.IsZero() {
		s.awaitColdStart()
	}
}

// awaitColdStart ends the start of a node that is not ready, if no node was in service before it and
// it finds no more leaders. In a rolling restart there always is such a node.
func (s *state) awaitColdStart() {
	_, rolling := s.find(func(r report) bool { return r.InService > s.uptime })
	if rolling || s.mixedReleases() || s.isolation() != nil {
		s.waited = 0
		return
	}
	if s.waited == 0 || s.unconfirmed.Regional < s.fewest {
		s.waited, s.fewest = 0, s.unconfirmed.Regional
	}
	if s.waited++; s.waited >= coldStartRounds {
		s.inService, s.coldStart = time.Now(), true
	}
}

func (s *state) unavailable() error {
	switch {
	case s.retired:
		return errDraining
	case s.mixedReleases(): // older nodes name no leaders
		return s.notReady
	case s.inService.IsZero(), s.catchingUp:
		return cmp.Or(s.broken, s.isolated.err(), s.notReady)
	}
	return s.broken
}

func (s *state) check(strong bool) error {
	if err := s.unavailable(); err != nil || s.mixedReleases() {
		return err
	}
	if strong {
		return s.worse.err()
	}
	return s.worseInRegion.err()
}

// checkPod waives the restart check only while another node is out of service, which blocks evictions
// by itself. A rolling update waits for the pod that it has restarted, so that pod gets no waiver, and
// also waits for the pods that have one.
func (s *state) checkPod(restart error) error {
	degraded := s.absent > 0 || slices.ContainsFunc(s.others, func(r report) bool { return !r.Available })
	if degraded && !s.mixedReleases() {
		if s.podWasReady || s.coldStart {
			return nil
		}
		if id, ok := s.find(func(r report) bool { return !r.Ready }); ok && restart == nil {
			return fmt.Errorf("a node is out of service, and node %s is not ready", id)
		}
	}
	s.podWasReady = s.podWasReady || restart == nil
	return restart
}

func (s *state) report() report {
	if s.inService.IsZero() {
		return report{}
	}
	return report{Available: s.unavailable() == nil, Ready: s.notReady == nil, InService: time.Since(s.inService), Unconfirmed: s.unconfirmed}
}
