package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// Target is another node, of this region or of a linked one.
type Target struct {
	Region string
	// Node is empty for a node of another region, which is known only by its address.
	Node    string
	Address string
}

func (t Target) String() string {
	if t.Node != "" {
		return "node " + t.Node
	}
	return fmt.Sprintf("region %s at %s", t.Region, t.Address)
}

// Dialer opens a connection without TLS to a node's peer port.
type Dialer func(context.Context, Target) (net.Conn, error)

// probeResult is the result of a test handshake.
type probeResult struct {
	Target
	// answered is false if the node neither accepted nor rejected the certificate. The other fields are then empty.
	answered bool
	// chain is what the node presented. It is empty for a node without TLS, during a migration.
	chain []*x509.Certificate
	// rejection is the node's TLS alert, if it refused the certificate.
	rejection error
}

const probeTimeout = 5 * time.Second

// http2Preface includes an empty SETTINGS frame (RFC 9113, section 3.4).
const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// probe finds out whether a node accepts a certificate, and which one it has itself. It uses an
// ordinary handshake, so it works with every release, and when no other connection can be made.
func (p *Peers) probe(ctx context.Context, dial Dialer, to Target, pair *tls.Certificate) probeResult {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	unknown := probeResult{Target: to}
	conn, err := dial(ctx, to)
	if err != nil {
		return unknown
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	name := Name(to.Region, p.deployment)
	secure := tls.Client(conn, &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: name, Certificates: []tls.Certificate{*pair},
		// The caller verifies the chain against both the old and the new CAs. No data is sent.
		InsecureSkipVerify: true,
	})
	if err := secure.Handshake(); err != nil {
		return probeResult{Target: to, answered: p.mixed && speaksPlain(err)}
	}
	chain := secure.ConnectionState().PeerCertificates
	if chain[0].VerifyHostname(name) != nil {
		return unknown // another process has the address now
	}
	// In TLS 1.3 the server's verdict follows the handshake: an alert, or its own HTTP/2 settings.
	// The write may fail after an alert, which can still be read.
	_, _ = io.WriteString(secure, http2Preface)
	_, err = secure.Read(make([]byte, 1))
	if op, ok := errors.AsType[*net.OpError](err); err == nil || ok && op.Op == "remote error" {
		return probeResult{Target: to, answered: true, chain: chain, rejection: err}
	}
	return unknown
}
