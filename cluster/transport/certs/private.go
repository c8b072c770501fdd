package certs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"log/slog"
	"time"
)

// ErrPrivate explains why a node with PrivatePeers talks to no other.
var ErrPrivate = errors.New("this node cannot tell other nodes from strangers, so it admits none: restart it with --tls-ca, --tls-cert and --tls-key, or with --insecure-peers")

// PrivatePeers returns the Peers of a node that admits only itself, as it must to check its own address. It trusts
// one certificate, whose key never leaves this process.
func PrivatePeers(region, deployment string, log *slog.Logger) (*Peers, error) {
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, fmt.Errorf("create a private key: %w", err)
	}
	name := Name(region, deployment)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), // whatever the clock does
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		return nil, fmt.Errorf("create a private certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(signed)
	if err != nil {
		return nil, fmt.Errorf("create a private certificate: %w", err)
	}
	k := newKeeper(Files{}, log)
	trusted := []*x509.Certificate{leaf}
	// Without files, a reload finds no change.
	k.adoptLocked(held{pair: tls.Certificate{Certificate: [][]byte{signed}, PrivateKey: key, Leaf: leaf}, authorities: trusted, roots: poolOf(trusted)})
	return NewPeers(k, region, deployment, false)
}

// Private reports whether the node admits only itself.
func (p *Peers) Private() bool { return p != nil && p.keeper.files == Files{} }
