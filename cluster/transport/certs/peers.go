package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Peers authenticates the connections between nodes. With a nil Peers, nodes connect without TLS or authentication.
type Peers struct {
	keeper             *Reloader
	region, deployment string
	mixed              bool
	log                *slog.Logger

	mu struct {
		sync.Mutex
		logged time.Time
	}
}

// NewPeers returns the Peers for a node of a region. With mixed, the node also accepts and dials nodes that have no
// certificate, so that TLS can be enabled one node at a time.
func NewPeers(k *Reloader, region, deployment string, mixed bool) (*Peers, error) {
	if err := k.bind(Name(region, deployment)); err != nil {
		return nil, err
	}
	return &Peers{keeper: k, region: region, deployment: deployment, mixed: mixed, log: k.log}, nil
}

// Secure reports whether nodes without certificates are refused.
func (p *Peers) Secure() bool { return p != nil && !p.mixed }

// Expires returns the expiry of the node's certificate, or zero if it has none.
func (p *Peers) Expires() time.Time {
	if p == nil || p.Private() {
		return time.Time{}
	}
	return p.keeper.Expires()
}

// Uses reports whether k holds the certificate for other nodes.
func (p *Peers) Uses(k *Reloader) bool { return p != nil && p.keeper == k }

// Problems is Reloader.Problems for the node's certificate. It is empty without one.
func (p *Peers) Problems() []Problem {
	if p == nil {
		return nil
	}
	return p.keeper.Problems()
}

// Peer identifies the other end of a connection.
type Peer struct {
	// Region is the region in the peer's certificate. It is empty for an unauthenticated peer, which may belong to
	// any region.
	Region string
}

// handshakeRecord is the first byte of a TLS connection. Plaintext connections start with a letter.
const handshakeRecord = 22

var errPlain = errors.New("the peer connected without TLS: give all nodes certificates, or start this node with --tls-mixed during the migration")

// Accept authenticates an incoming connection. The caller must use and close the returned connection instead of
// conn.
func (p *Peers) Accept(conn net.Conn) (net.Conn, Peer, error) {
	if p == nil {
		return conn, Peer{}, nil
	}
	first := make([]byte, 1)
	if _, err := io.ReadFull(conn, first); err != nil {
		return nil, Peer{}, err
	}
	conn = &AcceptedConn{Conn: conn, First: first}
	if first[0] != handshakeRecord {
		if p.mixed {
			return conn, Peer{}, nil
		}
		p.logRefusal(conn, errPlain)
		return nil, Peer{}, errPlain
	}
	tracked := &trackedConn{conn, p.keeper}
	secure := tls.Server(tracked, p.keeper.accepting())
	if err := secure.Handshake(); err != nil {
		p.logRefusal(conn, err)
		return nil, Peer{}, err
	}
	chain := secure.ConnectionState().PeerCertificates
	region, err := p.regionOf(chain[0])
	if err == nil {
		err = tracked.register(chain)
	}
	if err != nil {
		p.logRefusal(conn, err)
	}
	return secure, Peer{region}, err
}

// InRegion reports whether a peer may make the calls that are restricted to nodes of this region.
func (p *Peers) InRegion(who Peer) bool {
	return p == nil || who.Region == "" || who.Region == p.region
}

// regionOf returns the region that a certificate names. If it names several, this region takes precedence.
func (p *Peers) regionOf(c *x509.Certificate) (string, error) {
	if slices.Contains(c.DNSNames, Name(p.region, p.deployment)) {
		return p.region, nil
	}
	for _, name := range c.DNSNames {
		region, found := strings.CutPrefix(name, "node.")
		if region, ours := strings.CutSuffix(region, "."+p.deployment); found && ours {
			return region, nil
		}
	}
	return "", fmt.Errorf("the peer's certificate is for %q and names no region of %s", c.DNSNames, p.deployment)
}

// refusalLogInterval is the minimum interval between log lines about refused connections, because a refused peer keeps
// retrying.
const refusalLogInterval = 10 * time.Second

func (p *Peers) logRefusal(conn net.Conn, err error) {
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
		return
	}
	if p.Private() {
		err = ErrPrivate
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.mu.logged) >= refusalLogInterval {
		p.mu.logged = time.Now()
		p.log.Warn("refused a connection from another node", "at", conn.RemoteAddr(), "error", err)
	}
}

// Connect uses dial to open a connection to a node of a region, and secures it. An empty region means this one.
func (p *Peers) Connect(ctx context.Context, region string, dial func(context.Context) (net.Conn, error)) (net.Conn, error) {
	conn, err := dial(ctx)
	if p == nil || err != nil {
		return conn, err
	}
	if region == "" {
		region = p.region
	}
	tracked := &trackedConn{conn, p.keeper}
	secure := tls.Client(tracked, p.keeper.dialing(Name(region, p.deployment)))
	if err = secure.HandshakeContext(ctx); err == nil {
		err = tracked.register(secure.ConnectionState().PeerCertificates)
	}
	if err == nil {
		return secure, nil
	}
	_ = conn.Close()
	if p.mixed && speaksPlain(err) {
		return dial(ctx)
	}
	return nil, fmt.Errorf("TLS with a node of %s: %w", region, err)
}

// speaksPlain reports whether a handshake error indicates a node without TLS.
func speaksPlain(err error) bool {
	_, other := errors.AsType[tls.RecordHeaderError](err)
	return other || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}
