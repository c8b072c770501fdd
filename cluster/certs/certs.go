// Package certs has nodes prove where they belong, and keeps what they tell each other from
// everybody else.
//
// A deployment has an authority of its own, which signs a certificate for each region. That
// names the region as the host node.REGION.DEPLOYMENT, so it is the same on all nodes of the region,
// wherever they are. Files are read again once they have changed.
package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// Name is the host that certificates of a region are for.
func Name(region, deployment string) string { return "node." + region + "." + deployment }

// Files are where a certificate, its key and the authority's certificate stand, as PEM or DER. The
// authority is for those that have to see certificates of others.
type Files struct{ Certificate, Key, Authority string }

// lookEvery is how often files are looked at, at most: when somebody connects.
const lookEvery = 5 * time.Second

// Keeper has the newest certificate. It is safe for concurrent use.
type Keeper struct {
	files Files
	log   *slog.Logger

	mu struct {
		sync.Mutex
		looked time.Time
		read   [3][]byte
		held   held
		// name is what the certificate is bound to, if to anything.
		name string
		// reported are the problems that have been logged.
		reported []string
	}
}

// held is what the files say.
type held struct {
	pair  tls.Certificate
	roots *x509.CertPool

	intermediates, authorities []*x509.Certificate
	expires                    time.Time
}

// Open reads files that a node cannot do without.
func Open(f Files, log *slog.Logger) (*Keeper, error) {
	k := &Keeper{files: f, log: log}
	if err := k.read(); err != nil {
		return nil, err
	}
	k.mu.looked = time.Now()
	k.report()
	return k, nil
}

// read takes over what the files say, if they go together. No certificate is replaced by one that
// others would refuse.
func (k *Keeper) read() error {
	var read [3][]byte
	for i, name := range []string{k.files.Certificate, k.files.Key, k.files.Authority} {
		if name == "" {
			continue
		}
		text, err := os.ReadFile(name)
		if err != nil {
			return fmt.Errorf("read a certificate: %w", err)
		}
		read[i] = text
	}
	if k.mu.held.pair.Leaf != nil && slices.EqualFunc(read[:], k.mu.read[:], bytes.Equal) {
		return nil
	}
	h, err := parsePair(k.files, read[0], read[1])
	if err != nil {
		return err
	}
	if k.files.Authority != "" {
		if h.authorities, err = parseCertificates(k.files.Authority, read[2]); err != nil {
			return err
		}
		h.roots = poolOf(h.authorities)
	}
	h.expires = slices.MinFunc(h.path(), func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
	if renewed := k.mu.held.pair.Leaf != nil; renewed {
		if err := h.replaces(&k.mu.held, k.mu.name); err != nil {
			if problems := h.problems(k.files); len(problems) > 0 {
				err = fmt.Errorf("%w (%s)", err, strings.Join(problems, "; "))
			}
			return fmt.Errorf("%s: %w", k.files.Certificate, err)
		}
	}
	if bytes.Contains(read[2], []byte("BEGIN X509 CRL")) {
		k.log.Warn("certificate revocation lists are ignored", "file", k.files.Authority)
	}
	k.mu.read, k.mu.held = read, h
	return nil
}

// now is what the files say now, or said last if they make no sense.
func (k *Keeper) now() *held {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.mu.looked) >= lookEvery {
		k.mu.looked = time.Now()
		if err := k.read(); err != nil {
			k.log.Error("failed to reload the certificate; the old certificate stays in use", "error", err)
		}
		k.report()
	}
	h := k.mu.held
	return &h
}

// Refresh reloads changed files and logs new problems, as a connection would.
func (k *Keeper) Refresh() { k.now() }

// Expires is when the certificate or the first of its issuers does. It is zero without a Keeper.
func (k *Keeper) Expires() time.Time {
	if k == nil {
		return time.Time{}
	}
	return k.now().expires
}

// bind makes sure that the certificate is one that others would take for name's, and has that
// hold for those that follow it.
func (k *Keeper) bind(name string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.mu.held.valid(name); err != nil {
		return fmt.Errorf("%s: %w", k.files.Certificate, err)
	}
	k.mu.name = name
	return nil
}

// valid says why nodes would not take the certificate for name's. One without a name is for
// clients: whom they trust is not known here, only what time it is.
func (h *held) valid(name string) error {
	leaf := h.pair.Leaf
	if name != "" {
		_, err := leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: h.roots, Intermediates: poolOf(h.intermediates), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		return err
	}
	return checkDates(leaf)
}

// Clients is for a server that everybody may connect to. It is nil without a Keeper.
func (k *Keeper) Clients() *tls.Config {
	if k == nil {
		return nil
	}
	return &tls.Config{
		MinVersion:     tls.VersionTLS12,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &k.now().pair, nil },
	}
}

// accepting is for a server of nodes, which show their certificates.
func (k *Keeper) accepting() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
			h := k.now()
			return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{h.pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: h.roots}, nil
		},
	}
}

// dialing is for a client of a node that a name is for.
func (k *Keeper) dialing(name string) *tls.Config {
	h := k.now()
	return &tls.Config{MinVersion: tls.VersionTLS13, ServerName: name, Certificates: []tls.Certificate{h.pair}, RootCAs: h.roots}
}
