package certs

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// Kind classifies a Problem.
type Kind string

// The kinds of problems. They appear in the status and as a metric label.
const (
	// Expiring is a certificate in use, or an issuer of it, that expires within two weeks.
	Expiring Kind = "expiring"
	// Expired is one that is not valid now.
	Expired Kind = "expired"
	// NotLoaded means that the files on disk, which the next start will use, are not the ones in use.
	NotLoaded Kind = "not-loaded"
	// Rejected means that another node rejects this node's certificate.
	Rejected Kind = "rejected"
	// Untrusted means that this node rejects the certificate of another.
	Untrusted Kind = "untrusted"
	// Unconfirmed means that a node has not answered since the CAs changed.
	Unconfirmed Kind = "unconfirmed"
)

// expiryWarning is the threshold of the alert in deploy/prometheus too.
const expiryWarning = 14 * 24 * time.Hour

// Problem is something that an operator should fix. It holds no secrets.
type Problem struct {
	Kind    Kind   `json:"kind"`
	Message string `json:"message"`
	// Warning says that nothing is known to fail yet.
	Warning bool `json:"warning,omitempty"`
	// BlocksConnections says that some nodes cannot open new connections to each other.
	BlocksConnections bool `json:"blocksConnections,omitempty"`
	// SafeToRestart says that a restart loses nothing, because the problem concerns only linked regions
	// to which the node has no open connection.
	SafeToRestart bool `json:"safeToRestart,omitempty"`
}

// Problems lists what is wrong now. It always reads the files, so that a check just before a
// restart sees what the restart will. It is empty without a Reloader.
func (k *Reloader) Problems() []Problem {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reloadLocked()
	return k.problemsLocked()
}

func (k *Reloader) problemsLocked() []Problem {
	var all []Problem
	h := &k.mu.held
	// With a CA file, Verify may find a valid path that checkDates does not follow.
	if err := h.checkDates(); err != nil && (k.mu.name == "" || h.valid(k.mu.name) != nil) {
		all = append(all, Problem{Kind: Expired, Message: fmt.Sprintf("%s: %v", k.files.Certificate, err), BlocksConnections: k.mu.name != ""})
	} else if time.Until(h.expires) < expiryWarning {
		message := fmt.Sprintf("the certificate in %s, or its CA, expires at %s", k.files.Certificate, h.expires.Format(time.RFC3339))
		all = append(all, Problem{Kind: Expiring, Message: message, Warning: true})
	}
	if k.mu.refusal != nil {
		message := fmt.Sprintf("the changed certificate files are not in use, but a restart would use them: %v", k.mu.refusal)
		silent, onlySilent := errors.AsType[silentRegionsError](k.mu.refusal)
		safe := onlySilent && !slices.ContainsFunc(silent.names, k.connectedLocked)
		all = append(all, Problem{Kind: NotLoaded, Message: message, SafeToRestart: safe})
	}
	return append(all, k.mu.peerProblems...)
}

// warning is a log line about a problem.
type warning struct {
	kind    Kind // empty for a defect of any certificate in the files
	problem string
}

// report logs each problem once. The caller holds the lock.
func (k *Reloader) report() {
	var all []warning
	for _, p := range k.mu.held.problems(k.files) {
		all = append(all, warning{problem: p})
	}
	for _, p := range k.problemsLocked() {
		// Expiry is among the defects above, and the check of new files takes only a moment.
		if p.Kind != Expired && (p.Kind != NotLoaded || !errors.Is(k.mu.refusal, errUnchecked)) {
			all = append(all, warning{p.Kind, p.Message})
		}
	}
	for _, w := range all {
		switch {
		case slices.Contains(k.mu.reported, w):
		case w.kind == "":
			k.log.Warn("invalid certificate; TLS connections that depend on it will fail", "problem", w.problem)
		case w.kind == NotLoaded:
			k.log.Error("failed to reload the certificate; the old certificate stays in use until the next start", "error", k.mu.refusal)
		case w.kind == Expiring:
			k.log.Warn("a certificate expires soon", "problem", w.problem)
		default:
			k.log.Warn("connections to other nodes may fail because of certificates", "problem", w.problem)
		}
	}
	k.mu.reported = all
}
