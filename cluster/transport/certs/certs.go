// Package certs authenticates nodes to each other and encrypts their traffic, with mutual TLS.
//
// A deployment has its own CA, which signs one certificate for each region. The certificate identifies the region
// by the host name node.REGION.DEPLOYMENT, so all nodes of the region share it, whatever their addresses.
//
// Changed files are reloaded. A change that could disconnect the node, such as a certificate from another CA, is
// first tried against the other nodes: see Peers.Watch. Removing a CA closes the connections that depend on it.
// Expiry does not, because that would turn a late renewal into an outage.
package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Name returns the host name in a region's certificates.
func Name(region, deployment string) string { return "node." + region + "." + deployment }

// Files holds the paths of a certificate, its key and the CA certificate, each in PEM or DER. The CA is needed only
// to verify the certificates of peers.
type Files struct{ Certificate, Key, CA string }

// lookEvery is the minimum interval between the checks for changed files that new connections trigger.
const lookEvery = 5 * time.Second

// Reloader holds the current certificate, and reloads it when its files change. It is safe for concurrent use.
type Reloader struct {
	files Files
	log   *slog.Logger
	// changed wakes Peers.Watch.
	changed chan struct{}

	mu struct {
		sync.Mutex
		looked time.Time
		held   held
		// name is the host name for which the certificate must be valid, if any.
		name string
		// refusal is why the files on disk are not the ones in use.
		refusal error
		// watched is set while Peers.Watch runs, and pending is the change that it has yet to check.
		watched bool
		pending *change
		// peerProblems is the result of the latest check against the other nodes.
		peerProblems []Problem
		// conns holds the peer's certificate chain for each open connection.
		conns map[*trackedConn][]*x509.Certificate
		// reported are the warnings that have been logged.
		reported []warning
	}
}

// held is the parsed content of the files.
type held struct {
	text  contents
	pair  tls.Certificate
	roots *x509.CertPool

	intermediates, authorities []*x509.Certificate
	expires                    time.Time
}

// Open loads the files. It fails if they are unusable, because a node cannot run without them.
func Open(f Files, log *slog.Logger) (*Reloader, error) {
	k := newKeeper(f, log)
	if err := k.read(); err != nil {
		return nil, err
	}
	k.mu.looked = time.Now()
	k.report()
	return k, nil
}

func newKeeper(f Files, log *slog.Logger) *Reloader {
	k := &Reloader{files: f, log: log, changed: make(chan struct{}, 1)}
	k.mu.conns = map[*trackedConn][]*x509.Certificate{}
	return k
}

// now returns the current content of the files, or the last usable content if they were rejected.
func (k *Reloader) now() *held {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.mu.looked) >= lookEvery {
		k.reloadLocked()
	}
	h := k.mu.held
	return &h
}

// Refresh reloads changed files and logs new problems, as a connection would.
func (k *Reloader) Refresh() { k.now() }

// Expires returns the earliest expiry of the certificate and its issuers. It is zero for a nil Reloader.
func (k *Reloader) Expires() time.Time {
	if k == nil {
		return time.Time{}
	}
	return k.now().expires
}

// bind checks that peers would accept the certificate for name, and requires the same of every certificate that is
// loaded later.
func (k *Reloader) bind(name string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.mu.held.valid(name); err != nil {
		return fmt.Errorf("%s: %w", k.files.Certificate, err)
	}
	k.mu.name = name
	return nil
}

// valid returns the reason why nodes would reject the certificate for name. An empty name means that the
// certificate is presented to clients. Their CAs are unknown here, so only its dates are checked.
func (h *held) valid(name string) error {
	if name == "" {
		return checkDates(h.pair.Leaf)
	}
	_, err := h.pair.Leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: h.roots, Intermediates: poolOf(h.intermediates), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	if err != nil {
		// Verify's message has the current time in it, and would be logged as a new problem each time.
		return cmp.Or(h.checkDates(), err)
	}
	return nil
}

// Clients returns the configuration for a server that requires no client certificate. It is nil for a nil Reloader.
func (k *Reloader) Clients() *tls.Config {
	if k == nil {
		return nil
	}
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &k.now().pair, nil },
	}
}

// accepting returns the server configuration for connections from nodes, which must present a certificate.
func (k *Reloader) accepting() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			h := k.now()
			return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{h.pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: h.roots}, nil
		},
	}
}

// dialing returns the client configuration for a connection to a node whose certificate has the given name.
func (k *Reloader) dialing(name string) *tls.Config {
	h := k.now()
	return &tls.Config{MinVersion: tls.VersionTLS13, ServerName: name, Certificates: []tls.Certificate{h.pair}, RootCAs: h.roots}
}
