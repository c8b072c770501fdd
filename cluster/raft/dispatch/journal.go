package dispatch

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Journal is a consistent read of the state of a change journal.
func (d *Dispatcher) Journal(ctx context.Context, t Target) (*journal.State, error) {
	c := &call{target: t, method: transport.Journal, body: []byte{flagConsistent}}
	return read(ctx, d, c, true, journalState, journal.DecodeState)
}

func (d *Dispatcher) serveJournal(ctx context.Context, from cluster.NodeID, id cluster.GroupID, _ []byte, reply transport.Reply) {
	serveMuch(ctx, d, from, id, flagConsistent, reply, journalState, func(dst []byte, s *journal.State) []byte { return s.Append(dst) })
}

func journalState(m *machine.Partition) (*journal.State, error) { return m.Journal(), nil }
