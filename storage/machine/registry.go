package machine

import (
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Registry is a node's keyspace.Registry, extended to open the partitions that it lists.
type Registry struct {
	*keyspace.Registry
	engine *engine.Engine
	region string
}

// OpenRegistry loads the registry of a node in a region.
func OpenRegistry(e *engine.Engine, region string) (*Registry, error) {
	r, err := keyspace.Open(e)
	if err != nil {
		return nil, err
	}
	return &Registry{Registry: r, engine: e, region: region}, nil
}

// Open opens the partition of a group's peer. If it splits, its children are added to the registry.
func (r *Registry) Open(group uint64) (*Partition, error) {
	ks, err := r.Keyspace(group)
	if err != nil {
		return nil, err
	}
	p, err := Open(r.engine, ks, group, r.region)
	if err != nil {
		return nil, err
	}
	p.registry = r.Registry
	return p, nil
}

// Closed returns a closed partition that knows only its metadata. It reads nothing.
func (r *Registry) Closed(ks layout.Keyspace, m layout.Meta) *Partition {
	p := &Partition{engine: r.engine, ks: ks, group: m.Group, region: r.region, journal: journal.New(r.engine, ks, m.Group)}
	p.tokens = tokenStore{engine: r.engine, ks: ks, group: m.Group}
	p.retired.Store(m.Retired())
	p.meta.Store(&m)
	p.consumers.Store(&map[string]ConsumerState{})
	p.journalState.Store(new(journal.State))
	p.Close()
	return p
}

// Snapshot takes a snapshot of the last commit. The engine retains overwritten values while it is
// open, so close it promptly.
func (p *Partition) Snapshot() (*keyspace.Snapshot, error) {
	if err := p.usable(); err != nil {
		return nil, err
	}
	s, err := p.newSnapshot()
	if err != nil {
		return nil, p.readError(err)
	}
	if err := p.usable(); err != nil { // the keys may have been given up before the view was opened
		s.Close()
		return nil, err
	}
	if p.applier.faults.ShedTombstones {
		s.OmitTombstones()
	}
	return s, nil
}

// Hash returns a hash of the partition's whole state, and the applied index of that state. Peers
// at the same index have the same hash.
func (p *Partition) Hash() (index, sum uint64, err error) {
	if err := p.usable(); err != nil {
		return 0, 0, err
	}
	if index, sum, err = keyspace.Hash(p.engine, p.ks, p.group); err != nil {
		return 0, 0, p.readError(err)
	}
	return index, sum, p.usable()
}
