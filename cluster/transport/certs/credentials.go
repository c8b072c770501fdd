package certs

import (
	"context"
	"errors"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// AcceptedConn is a connection from Accept, with its peer's identity. Read first replays the bytes in First, which were
// already consumed from the connection.
type AcceptedConn struct {
	net.Conn
	Peer  Peer
	First []byte
}

func (c *AcceptedConn) Read(b []byte) (int, error) {
	if len(c.First) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.First)
	c.First = c.First[n:]
	return n, nil
}

// AuthType implements credentials.AuthInfo.
func (Peer) AuthType() string { return "region" }

// Of returns the caller of an RPC on a gRPC server that uses Credentials.
func Of(ctx context.Context) Peer {
	if p, ok := peer.FromContext(ctx); ok {
		if who, ok := p.AuthInfo.(Peer); ok {
			return who
		}
	}
	return Peer{}
}

// Credentials returns the transport credentials for a gRPC server whose connections are of type AcceptedConn.
func Credentials() credentials.TransportCredentials { return acceptedCredentials{} }

type acceptedCredentials struct{}

func (acceptedCredentials) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if c, ok := conn.(*AcceptedConn); ok {
		return conn, c.Peer, nil
	}
	return conn, Peer{}, nil
}

func (acceptedCredentials) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("certs: server credentials cannot be used for a client handshake")
}

func (acceptedCredentials) Info() credentials.ProtocolInfo            { return credentials.ProtocolInfo{} }
func (m acceptedCredentials) Clone() credentials.TransportCredentials { return m }
func (acceptedCredentials) OverrideServerName(string) error           { return nil }
