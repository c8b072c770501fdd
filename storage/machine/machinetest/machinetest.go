// Package machinetest creates partitions without a Raft group. Tests apply entries directly.
package machinetest

import (
	"testing"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Engine opens a small in-memory engine that is closed when the test ends.
func Engine(t testing.TB) *engine.Engine {
	t.Helper()
	e, err := engine.Open(engine.Options{InMemory: true, MemoryBudget: 32 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
	return e
}

// New makes a partition on an engine of its own.
func New(t testing.TB, m layout.Meta, region string) *machine.Partition {
	t.Helper()
	p, err := Create(Engine(t), m, region)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// Create creates a partition through the registry, replacing any that the group has.
func Create(e *engine.Engine, m layout.Meta, region string) (*machine.Partition, error) {
	r, err := machine.OpenRegistry(e, region)
	if err != nil {
		return nil, err
	}
	old, _ := r.Peer(m.Group)
	if old.Number != 0 {
		if err := r.Destroy(m.Group, old.Number); err != nil {
			return nil, err
		}
	}
	if _, err := r.Create(old.Number+1, m); err != nil {
		return nil, err
	}
	return r.Open(m.Group)
}

// Apply applies a command as the next entry. The cluster version and times of the entry are those of b.
func Apply(p *machine.Partition, b command.Batch, cmd *command.Command) (command.Result, error) {
	b.Commands = [][]byte{cmd.AppendFor(nil, b.Level)}
	results, err := p.Apply([]machine.Entry{{Index: p.Meta().AppliedIndex + 1, Term: 1, Data: b.Append(nil)}})
	if err != nil {
		return command.Result{}, err
	}
	return results[0][0], nil
}
