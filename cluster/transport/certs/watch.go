package certs

import (
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// probeInterval is how often the other nodes are probed while nothing changes and nothing is wrong.
const probeInterval = 30 * time.Second

// Watch checks the certificates against the other nodes until ctx ends. Open connections hide a
// mismatch until one side restarts, so it makes test handshakes, and reports through Problems.
//
// From its start, files with another issuer or without a former CA are used only if the handshakes
// show no objection. Before, all valid files are: a node that cannot join has no connection to lose.
func (p *Peers) Watch(ctx context.Context, targets func() []Target, dial Dialer) {
	if p == nil {
		return
	}
	k := p.keeper
	k.mu.Lock()
	k.mu.watched = true
	k.mu.Unlock()
	w := watcher{Peers: p, targets: targets, dial: dial}
	for ; ctx.Err() == nil; loop.Wait(ctx, lookEvery, k.changed) {
		w.step(ctx)
	}
}

// Diagnose is Watch for a node that has not joined its region. It reports the same problems, which may
// be why the node cannot join, but lets all valid files be loaded.
func (p *Peers) Diagnose(ctx context.Context, targets func() []Target, dial Dialer) {
	w := watcher{Peers: p, targets: targets, dial: dial}
	for p != nil && loop.Wait(ctx, lookEvery, nil) {
		w.step(ctx)
	}
}

// watcher is the state of Watch.
type watcher struct {
	*Peers
	targets func() []Target
	dial    Dialer
	// probed is the files that were last checked, and next is when to check them again.
	probed contents
	next   time.Time
	// unconfirmed holds the nodes that have not answered since a change was adopted without them.
	unconfirmed map[string]bool
	// lastChains holds the chain that each linked region presented when it last answered.
	lastChains map[string][]*x509.Certificate
}

func (w *watcher) step(ctx context.Context) {
	k := w.keeper
	k.mu.Lock()
	k.reloadLocked()
	pending := k.mu.pending
	k.mu.Unlock()
	if pending != nil {
		if answers := w.ask(ctx, &pending.held); ctx.Err() == nil {
			w.decide(pending, answers)
		}
	}
	current := k.now()
	if current.text == w.probed && time.Now().Before(w.next) {
		return
	}
	answers := w.ask(ctx, current)
	if ctx.Err() != nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	problems := w.findProblemsLocked(current, answers)
	w.probed, w.next = current.text, time.Now()
	// A node that is down may return with other files.
	if len(problems) == 0 && !slices.ContainsFunc(answers, func(a probeResult) bool { return !a.answered || a.rejection != nil }) {
		w.next = w.next.Add(probeInterval)
	}
	k.mu.peerProblems = problems
	k.report()
}

func (w *watcher) ask(ctx context.Context, with *held) []probeResult {
	answers := loop.Map(w.targets(), func(t Target) probeResult { return w.probe(ctx, w.dial, t, &with.pair) })
	chains := map[string][]*x509.Certificate{}
	for _, a := range answers {
		switch {
		case a.Region == w.region:
		case a.chain != nil:
			chains[a.Region] = a.chain
		case chains[a.Region] == nil:
			chains[a.Region] = w.lastChains[a.Region]
		}
	}
	w.lastChains = chains
	return answers
}

// withLastChains completes the answers of linked regions that are down, which will need their CA again.
func (w *watcher) withLastChains(answers []probeResult) []probeResult {
	answers = slices.Clone(answers)
	for i, a := range answers {
		if !a.answered {
			answers[i].chain = w.lastChains[a.Region]
		}
	}
	return answers
}

// decide adopts a change, or records the objection to it.
func (w *watcher) decide(next *change, answers []probeResult) {
	k := w.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.reloadLocked(); k.mu.pending != next {
		return // the files have changed again
	}
	defer k.reloadLocked()
	current, known := k.mu.held, w.withLastChains(answers)
	if next.objection = w.objection(&current, &next.held, known); next.objection == nil {
		k.adoptLocked(next.held)
		w.unconfirmed = map[string]bool{}
		for _, a := range answers {
			w.unconfirmed[a.String()] = !a.answered
		}
		k.mu.peerProblems = w.findProblemsLocked(&next.held, answers)
		return
	}
	// If all nodes get a new CA and its certificate at once, each waits for the others to trust
	// that CA. So the CA file is adopted alone, provided that it disconnects nobody.
	loses := func(a probeResult) bool { return current.trusts(a.chain) && !next.trusts(a.chain) }
	if next.text.authority != current.text.authority && next.trusts(current.chain()) && !slices.ContainsFunc(known, loses) {
		current.text.authority, current.authorities, current.roots = next.text.authority, next.authorities, next.roots
		k.adoptLocked(current)
	}
}

// objection returns the reason why next must not replace current, given the answers to next's certificate.
//
// Removing a CA is how an operator withdraws trust, so it may disconnect other nodes. It counts as a mistake only
// if it isolates this node, or comes with a renewal, which easily overwrites a CA bundle.
func (p *Peers) objection(current, next *held, answers []probeResult) error {
	newIssuer, renewed := !sameIssuers(current, next), !current.pair.Leaf.Equal(next.pair.Leaf)
	nodes, connected := 1, 1 // of this region, this node included
	var lost []Target
	answered := map[string]bool{}
	for _, a := range answers {
		answered[a.Region] = answered[a.Region] || a.answered
		inRegion, trusted, stillTrusted := a.Region == p.region, current.trusts(a.chain), next.trusts(a.chain)
		if inRegion {
			nodes++
		}
		switch {
		case trusted && newIssuer && a.rejection != nil:
			return fmt.Errorf("%s rejects the new certificate, whose CA must be added to its CA file first: %w", a, a.rejection)
		case trusted && !stillTrusted && inRegion:
			lost = append(lost, a.Target)
		case trusted && !stillTrusted && renewed:
			return fmt.Errorf("the new CA file lacks the CA of %s; to withdraw that trust, change the CA file in a step of its own", a)
		case inRegion && a.answered && a.rejection == nil && (stillTrusted || a.chain == nil):
			connected++
		}
	}
	if len(lost) > 0 && 2*connected <= nodes {
		return fmt.Errorf("the new CA file lacks the CA of %s, which would cut this node off from the majority of its region", describe(lost))
	}
	// A certificate that has expired is not worth keeping for a region that may never answer.
	if newIssuer && !sameRoot(current, next) && current.valid(Name(p.region, p.deployment)) == nil {
		return p.requireAnswers(answered)
	}
	return nil
}

// requireAnswers objects to a new CA unless a node of each region has answered.
func (p *Peers) requireAnswers(answered map[string]bool) error {
	if ok, asked := answered[p.region]; asked && !ok {
		return fmt.Errorf(unansweredFormat, p.region)
	}
	var silent silentRegionsError
	for _, region := range slices.Sorted(maps.Keys(answered)) {
		if !answered[region] {
			silent.regions, silent.names = append(silent.regions, region), append(silent.names, Name(region, p.deployment))
		}
	}
	if len(silent.regions) > 0 {
		return silent
	}
	return nil
}

const unansweredFormat = "the new certificate has another issuer, and no node of region %s has answered whether it trusts that"

// silentRegionsError is the objection to files that only await the answer of linked regions. The node
// could rejoin its own region with them. names are those in the regions' certificates.
type silentRegionsError struct{ regions, names []string }

func (e silentRegionsError) Error() string {
	return fmt.Sprintf(unansweredFormat+"; if you cannot wait, restart the nodes one at a time", strings.Join(e.regions, " or "))
}

// findProblemsLocked returns at most one problem of each kind, because a region may have many nodes.
func (w *watcher) findProblemsLocked(h *held, answers []probeResult) []Problem {
	var rejecting, untrusted, silent []Target
	var reason error
	for _, a := range answers {
		if a.answered {
			delete(w.unconfirmed, a.String())
		} else if w.unconfirmed[a.String()] {
			silent = append(silent, a.Target)
		}
		if a.rejection != nil {
			rejecting = append(rejecting, a.Target)
		}
		if a.chain == nil {
			continue
		}
		if err := h.presenting(a.chain).valid(Name(a.Region, w.deployment)); err != nil {
			if untrusted = append(untrusted, a.Target); reason == nil {
				reason = err
			}
		}
	}
	var all []Problem
	// An expired certificate is reported already, so its rejection adds nothing.
	if len(rejecting) > 0 && h.valid(Name(w.region, w.deployment)) == nil {
		message := "its certificate is rejected by " + describe(rejecting)
		all = append(all, Problem{Kind: Rejected, Message: message, BlocksConnections: true, SafeToRestart: w.lostAlreadyLocked(rejecting)})
	}
	if len(untrusted) > 0 {
		message := fmt.Sprintf("it rejects the certificate of %s: %v", describe(untrusted), reason)
		all = append(all, Problem{Kind: Untrusted, Message: message, BlocksConnections: true, SafeToRestart: w.lostAlreadyLocked(untrusted)})
	}
	if len(silent) > 0 {
		message := "its changed certificate files could not be checked against " + describe(silent)
		all = append(all, Problem{Kind: Unconfirmed, Message: message, Warning: true})
	}
	return all
}

// lostAlreadyLocked reports whether all targets are in linked regions to which no connection is open. For a
// restart, such a region is no different from one that is down.
func (p *Peers) lostAlreadyLocked(targets []Target) bool {
	return !slices.ContainsFunc(targets, func(t Target) bool {
		return t.Region == p.region || p.keeper.connectedLocked(Name(t.Region, p.deployment))
	})
}

func describe(targets []Target) string {
	switch len(targets) {
	case 1:
		return targets[0].String()
	case 2:
		return fmt.Sprintf("%s and %s", targets[0], targets[1])
	}
	return fmt.Sprintf("%s, %s and %d more", targets[0], targets[1], len(targets)-2)
}
