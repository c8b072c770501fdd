package certs

import (
	"crypto/x509"
	"errors"
	"net"
)

// trackedConn is the socket below a TLS connection between nodes. The Reloader closes it when the
// peer's CA is removed. Raft, replication and the tunnels of strong tables all use such connections.
type trackedConn struct {
	net.Conn
	keeper *Reloader
}

// register records the chain that the peer has presented.
func (c *trackedConn) register(chain []*x509.Certificate) error {
	k := c.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.mu.held.trusts(chain) {
		return errors.New("the peer's CA was removed during the handshake")
	}
	k.mu.conns[c] = chain
	return nil
}

func (c *trackedConn) Close() error {
	c.keeper.mu.Lock()
	delete(c.keeper.mu.conns, c)
	c.keeper.mu.Unlock()
	return c.Conn.Close()
}

// connectedLocked reports whether a connection is open to a node whose certificate has the name.
func (k *Reloader) connectedLocked(name string) bool {
	for _, chain := range k.mu.conns {
		if chain[0].VerifyHostname(name) == nil {
			return true
		}
	}
	return false
}

func (k *Reloader) closeUntrustedLocked() {
	closed := 0
	trusted := map[string]bool{} // all nodes of a region have the same certificate
	for c, chain := range k.mu.conns {
		var key []byte
		for _, certificate := range chain {
			key = append(key, certificate.Raw...)
		}
		if _, known := trusted[string(key)]; !known {
			trusted[string(key)] = k.mu.held.trusts(chain)
		}
		if !trusted[string(key)] {
			_ = c.Conn.Close() // its owner sees the error, and may connect again
			delete(k.mu.conns, c)
			closed++
		}
	}
	if closed > 0 {
		k.log.Info("closed connections that were authenticated by a removed CA", "file", k.files.CA, "connections", closed)
	}
}
