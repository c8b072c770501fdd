package dispatch

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// IndexState is a consistent read of what a partition of an index has received. The result may be nil.
func (d *Dispatcher) IndexState(ctx context.Context, t Target) (*command.IndexState, error) {
	c := &call{target: t, method: transport.IndexState, body: []byte{flagConsistent}}
	return read(ctx, d, c, true, indexState, func(b []byte) (*command.IndexState, error) {
		r := codec.Reader{Rest: b}
		s := command.ReadIndexState(&r)
		return s, r.End("index state")
	})
}

func (d *Dispatcher) serveIndexState(ctx context.Context, from cluster.NodeID, id cluster.GroupID, _ []byte, reply transport.Reply) {
	serveMuch(ctx, d, from, id, flagConsistent, reply, indexState, func(dst []byte, s *command.IndexState) []byte { return s.Append(dst) })
}

func indexState(m *machine.Partition) (*command.IndexState, error) { return m.Meta().IndexState, nil }
