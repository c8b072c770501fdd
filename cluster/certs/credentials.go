package certs

import (
	"context"
	"errors"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// Met is a connection that Accept has returned, of which some bytes have been read again.
type Met struct {
	net.Conn
	Who   Peer
	First []byte
}

func (c *Met) Read(b []byte) (int, error) {
	if len(c.First) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.First)
	c.First = c.First[n:]
	return n, nil
}

// AuthType implements credentials.AuthInfo.
func (Peer) AuthType() string { return "region" }

// Of is who has made a call to a gRPC server with Credentials.
func Of(ctx context.Context) Peer {
	if p, ok := peer.FromContext(ctx); ok {
		if who, ok := p.AuthInfo.(Peer); ok {
			return who
		}
	}
	return Peer{}
}

// Credentials are those of a gRPC server whose connections are Met.
func Credentials() credentials.TransportCredentials { return met{} }

type met struct{}

func (met) ServerHandshake(conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if c, ok := conn.(*Met); ok {
		return conn, c.Who, nil
	}
	return conn, Peer{}, nil
}

func (met) ClientHandshake(context.Context, string, net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return nil, nil, errors.New("certs: server credentials cannot be used for a client handshake")
}

func (met) Info() credentials.ProtocolInfo            { return credentials.ProtocolInfo{} }
func (m met) Clone() credentials.TransportCredentials { return m }
func (met) OverrideServerName(string) error           { return nil }
