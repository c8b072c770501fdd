package transport

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
)

// RaiseTerm brings this peer to a later term, durably, and gives nobody its vote. Raft
// has no call for that, but any candidate of that term would do it: this one, in the
// name of another voter, has an empty log, and so loses.
//
// The request has no ID, because Raft ignores an ID that its latest configuration lacks.
// After a crash, the applied configuration can name a voter that the log has removed.
func (g *GroupTransport) RaiseTerm(ctx context.Context, term uint64, voter cluster.PeerID) error {
	name := []byte(voter.String())
	answered := make(chan error, 1)
	err := g.pass(&raft.RequestVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, Addr: name},
		Term:      term, LeadershipTransfer: true,
	}, func(_ []byte, err error) { answered <- err })
	if err != nil {
		return err
	}
	select {
	case err := <-answered:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
