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
	"sync"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Name is the host that certificates of a region are for.
func Name(region, deployment string) string { return "node." + region + "." + deployment }

// Files are where a certificate, its key and the authority's certificate stand, as PEM. The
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
	}
}

// held is what the files say.
type held struct {
	pair  tls.Certificate
	roots *x509.CertPool
}

// Open reads files that a node cannot do without.
func Open(f Files, log *slog.Logger) (*Keeper, error) {
	k := &Keeper{files: f, log: log}
	if err := k.read(); err != nil {
		return nil, err
	}
	k.mu.looked = time.Now()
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
		if err == nil {
			text, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), text)
		}
		if err != nil {
			return fmt.Errorf("read a certificate: %w", err)
		}
		read[i] = text
	}
	if slices.EqualFunc(read[:], k.mu.read[:], bytes.Equal) {
		return nil
	}
	var h held
	var err error
	if h.pair, err = tls.X509KeyPair(read[0], read[1]); err != nil {
		return fmt.Errorf("%s and %s: %w", k.files.Certificate, k.files.Key, err)
	}
	if k.files.Authority != "" {
		h.roots = x509.NewCertPool()
		if !h.roots.AppendCertsFromPEM(read[2]) {
			return fmt.Errorf("%s holds no certificate", k.files.Authority)
		}
	}
	if renewed := k.mu.held.pair.Leaf != nil; renewed {
		if err := h.valid(k.mu.name); err != nil {
			return fmt.Errorf("%s: %w", k.files.Certificate, err)
		}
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
			k.log.Error("the old certificate stays in use", "error", err)
		}
	}
	h := k.mu.held
	return &h
}

// Expires is when the certificate does. It is zero without a Keeper.
func (k *Keeper) Expires() time.Time {
	if k == nil {
		return time.Time{}
	}
	return k.now().pair.Leaf.NotAfter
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
		_, err := leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: h.roots, Intermediates: intermediates(h.pair.Certificate), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		return err
	}
	if now := time.Now(); now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		return fmt.Errorf("it is valid from %v to %v, not now", leaf.NotBefore, leaf.NotAfter)
	}
	return nil
}

func intermediates(chain [][]byte) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, der := range chain[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			pool.AddCert(c)
		}
	}
	return pool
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
