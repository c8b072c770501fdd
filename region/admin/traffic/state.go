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

var (
	errDraining    = errors.New("draining")
	errStoreUnread = errors.New("the node cannot read the stored users")
)

// counts are numbers of groups whose leaders a node does not reach.
type counts struct {
	Regional int `json:"regional,omitempty"`
	Strong   int `json:"strong,omitempty"`
}

// report is what a node sends to the others.
type report struct {
	node cluster.NodeID
	// leftOwnFile is the File.Left that this node reports to that one.
	leftOwnFile bool

	// Available is set if the node passes the check, or fails it only by comparison with another.
	Available bool `json:"available,omitempty"`
	// Ready is the result of the restart check, without strong tables.
	Ready bool `json:"ready,omitempty"`
	// InService is the time since the node finished starting.
	InService   time.Duration   `json:"inService,omitempty"`
	Unconfirmed counts          `json:"unconfirmed"`
	Pod         podState        `json:"pod,omitempty"`
	File        credentialsFile `json:"file,omitzero"`
	// StoreRead is set if the node has a current copy of the identity store, or needs none.
	StoreRead bool `json:"storeRead,omitempty"`
	// Endpoint is set if the node passes the check, and clients can call it directly.
	Endpoint endpoint `json:"endpoint,omitzero"`
}

// observation is what a node knows in one round.
type observation struct {
	self   cluster.NodeID
	uptime time.Duration
	// notReady is the result of the restart check. broken is a fault that rules out all traffic.
	notReady, broken  error
	lost, unconfirmed counts
	catalogLost       bool
	storeUnread       bool
	// brokenLink names a running node of the region that this one cannot reach.
	brokenLink error
	// others are the reports of the nodes that respond, and absent are the rest.
	others []report
	absent []cluster.NodeID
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

func (o *observation) isolation() error {
	if reached, absent := len(o.others)+1, len(o.absent); o.catalogLost && reached <= absent {
		return fmt.Errorf("the node is cut off from its region: it reaches neither the catalog's leader nor %d of the %d nodes", absent, reached+absent)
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

// compareStores returns an error if the node cannot read the identity store, unless the others share that fault: the
// keys of the credentials file still work. It yields to no node that reaches fewer leaders, which may yield to this one.
func (o *observation) compareStores() error {
	_, better := o.find(func(r report) bool {
		return r.StoreRead && r.Unconfirmed.Regional <= o.unconfirmed.Regional && r.Unconfirmed.Strong <= o.unconfirmed.Strong
	})
	if o.storeUnread && (better || len(o.others)+len(o.absent) == 0) {
		return errStoreUnread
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
	isolated, worse, worseInRegion, unlinked, unread fault

	// inService is when the node finished starting.
	inService time.Time
	// waited counts the rounds toward a cold start, and fewest is the lowest unconfirmed count in them.
	waited, fewest int

	catchingUp, retired bool
	// newerFileAt has the nodes that make this one's credentials file stale.
	newerFileAt []cluster.NodeID

	// podFails is the result of the restart check in the last probe of the pod. podRounds counts the
	// rounds for which the pod has passed both checks, up to waiverRounds.
	podFails  bool
	podRounds int
}

func (s *state) noteReadiness(notReady error) {
	if s.notReady = notReady; notReady == nil && s.inService.IsZero() {
		s.inService = time.Now()
	}
}

func (s *state) advance(o observation) {
	if s.uptime == 0 { // a node that starts has no traffic to lose
		s.unread.rounds = confirmRounds
	}
	s.observation = o
	s.noteReadiness(o.notReady)
	s.isolated.observe(o.isolation())
	s.worse.observe(o.compare(true))
	s.worseInRegion.observe(o.compare(false))
	s.unlinked.observe(o.brokenLink)
	s.unread.observe(o.compareStores())
	_, anotherIsReady := o.find(func(r report) bool { return r.Ready })
	s.catchingUp = s.isolated.err() != nil || s.catchingUp && o.notReady != nil && anotherIsReady
	if s.inService.IsZero() {
		s.awaitColdStart()
	}
	s.advancePod()
}

// awaitColdStart ends the start of a node that is not ready, if no node was in service before it and
// it finds no more leaders. In a rolling restart there always is such a node.
func (s *state) awaitColdStart() {
	_, rolling := s.find(func(r report) bool { return r.InService > s.uptime })
	if rolling || s.isolation() != nil {
		s.waited = 0
		return
	}
	if s.waited == 0 || s.unconfirmed.Regional < s.fewest {
		s.waited, s.fewest = 0, s.unconfirmed.Regional
	}
	if s.waited++; s.waited >= coldStartRounds {
		s.inService = time.Now()
	}
}

// yieldsToNewerFile reports whether the node's credentials file is stale, and a node with a newer one can take its traffic.
func (s *state) yieldsToNewerFile() bool {
	_, ok := s.find(func(r report) bool { return slices.Contains(s.newerFileAt, r.node) })
	return ok
}

func (s *state) unavailable() error {
	switch {
	case s.retired:
		return errDraining
	case s.yieldsToNewerFile():
		return errStaleCredentials
	case s.inService.IsZero(), s.catchingUp:
		return cmp.Or(s.broken, s.isolated.err(), s.notReady)
	}
	return s.broken
}

func (s *state) check(strong bool) error {
	if err := s.unavailable(); err != nil {
		return err
	}
	if strong {
		return cmp.Or(s.worse.err(), s.unread.err())
	}
	return cmp.Or(s.worseInRegion.err(), s.unread.err())
}

func (s *state) report() report {
	if s.inService.IsZero() {
		return report{}
	}
	return report{
		Available: s.unavailable() == nil, Ready: s.notReady == nil, InService: time.Since(s.inService), Unconfirmed: s.unconfirmed, Pod: s.pod(),
		StoreRead: !s.storeUnread,
	}
}
