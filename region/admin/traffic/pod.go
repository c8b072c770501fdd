package traffic

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
)

// waiverRounds is how long a pod can look ready after the reason for its waiver has ended. It
// covers the delay of a report, and the three probes that Kubernetes needs to see fail.
const waiverRounds = 10

// podState says why a node's pod is not ready, unless it has a waiver. It is empty for a ready pod.
type podState string

const (
	// podWorse fails the traffic check.
	podWorse podState = "worse"
	// podFailing fails the restart check.
	podFailing podState = "failing"
	// podWaiting passes both checks, but may be waiting for a waiver to end.
	podWaiting podState = "waiting"
)

func (s *state) pod() podState {
	switch {
	case s.check(false) != nil:
		return podWorse
	case s.podFails || s.notReady != nil:
		return podFailing
	case s.podRounds < waiverRounds:
		return podWaiting
	}
	return ""
}

func (s *state) advancePod() {
	if s.podFails || s.check(false) != nil {
		s.podRounds = 0
	} else {
		s.podRounds = min(s.podRounds+1, waiverRounds)
	}
}

// higher reports whether a node's pod has a higher ordinal than this node's. The names of a
// StatefulSet's pods differ only in that number.
func (o *observation) higher(id cluster.NodeID) bool {
	return cmp.Or(cmp.Compare(len(id), len(o.self)), cmp.Compare(id, o.self)) > 0
}

// unreadyPods lists the other nodes whose pods are not ready, or have a waiver because two more are not.
// It leaves out lower pods that fail only the restart check, because their waiver may rest on this pod.
func (o *observation) unreadyPods() []cluster.NodeID {
	ids := slices.Clone(o.absent)
	for _, r := range o.others {
		if !r.Available || r.Pod == podWorse || r.Pod == podFailing && o.higher(r.node) {
			ids = append(ids, r.node)
		}
	}
	return ids
}

// checkPod waives the restart check where its failure would block nothing more. Two unready pods block
// all evictions, and an unready pod with a higher ordinal stops a rolling update before this pod could.
func (s *state) checkPod(restart error) error {
	// Both ends of a broken link may be current, but they are no quorum without the node between them.
	restart = cmp.Or(restart, s.unlinked.err())
	s.podFails = restart != nil
	unready := s.unreadyPods()
	blocked := slices.ContainsFunc(unready, s.higher)
	if restart != nil {
		if s.podRounds = 0; blocked && len(unready) >= 2 {
			return nil
		}
		return restart
	}
	// The last pod to recover would unblock restarts while a lower one still looks ready. Of only two
	// running pods, neither waits: the lower one may be the Service's last endpoint.
	_, higherWaits := s.find(func(r report) bool { return r.Pod == podWaiting && s.higher(r.node) })
	id, lowerFails := s.find(func(r report) bool { return r.Pod == podFailing })
	if lowerFails && !blocked && !higherWaits && len(s.others) >= 2 && s.podRounds < waiverRounds {
		return fmt.Errorf("waiting until Kubernetes has noticed that node %s is not ready", id)
	}
	s.podRounds = waiverRounds
	return nil
}
