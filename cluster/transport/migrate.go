package transport

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/proto/peer"
	"github.com/roundtabledb/roundtable/storage/command"
)

// SupportedVersion asks a node of any release for the highest cluster version that its binary supports.
// It fails if another node answers at addr, or if the node refuses this one.
func (t *Transport) SupportedVersion(ctx context.Context, id cluster.NodeID, addr string) (command.ClusterVersion, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := t.dial(addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	h, err := peer.NewPeerClient(conn).Greet(ctx, t.hello(id))
	if status.Code(err) == codes.Unimplemented {
		return command.V1, nil // the first release has no handshake
	} else if err != nil {
		return 0, err
	}
	return command.ClusterVersion(handshakeOf(h).ClusterVersion), nil
}
