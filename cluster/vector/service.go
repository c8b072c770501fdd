// Package vector keeps a node's vector indexes, and searches those of a region.
//
// A node has one index per definition, over all its peers of the table. It is derived from their items
// and is no replicated state. Which indexes exist follows from the settings of the local peers alone,
// so the package does not watch the catalog, and a node without vector indexes runs nothing.
//
// A search covers every partition or fails. Its results are checked against the items, and their
// scores are exact. docs/design/vector-indexes.md describes the design.
package vector

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/vector/ann"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// queueShare is the part of Options.MemoryBytes that holds changed keys.
	queueShare = 16
	// reserveSteps is the number of steps in which the service takes its memory.
	reserveSteps = 16
	// drainTimeout bounds how long Close indexes the last changes.
	drainTimeout = 5 * time.Second
)

// Options configures a Service.
type Options struct {
	Region string
	Engine *engine.Engine
	// MemoryBytes bounds the cache and the queues of all indexes together.
	MemoryBytes int64
	// Resized is called when Reserved has changed.
	Resized func()
	// Peer returns the node's running peer of a group. It is not called before Start.
	Peer func(cluster.GroupID) (*group.Group, bool)
	// AwaitWrites makes a search see every write that the local peers have applied, or fail.
	AwaitWrites bool
	// Budget paces backfills and tuning. It may be nil.
	Budget *background.Budget
	// Stopping ends when the node begins to shut down. Only queued changes are indexed after that.
	Stopping context.Context
	Logger   *slog.Logger
}

// Service owns the vector indexes of a node. It is safe for concurrent use.
type Service struct {
	opts  Options
	cache *ann.Cache
	// responder answers the searches of other nodes.
	responder Responder
	// slots bounds the searches that run at once, and with that their memory.
	slots    chan struct{}
	reserved atomic.Int64
	// losing is set during Lose.
	losing atomic.Pointer[keyspace.Loss]

	// draining ends when Close no longer waits for the queues.
	draining context.Context
	abort    context.CancelFunc
	tasks    sync.WaitGroup

	// mu also guards the peers, parts and queues that it leads to. It is never held during I/O.
	mu struct {
		sync.Mutex
		started, closing bool
		peers            map[uint64]*peer
		indexes          map[indexID]*derived
		queuedBytes      int64
	}
}

// indexID identifies an index by its table and its whole definition, because a forced recovery may
// give the number of a lost index to another.
type indexID [16]byte

func idOf(table string, v *index.Vector) indexID {
	sum := sha256.Sum256(command.AppendVector(codec.AppendBytes(nil, table), v))
	return indexID(sum[:len(indexID{})])
}

// peer is a local peer whose table has vector indexes.
type peer struct {
	group    uint64
	keyspace layout.Keyspace
	keyRange
	// partition is nil from the commit of a split until the child starts.
	partition *machine.Partition
	settings  *command.Settings
	applied   uint64
	parts     []*part
}

// Open reads which indexes the node has stored. It must precede the start of the peers.
func Open(o Options) (*Service, error) {
	s := &Service{opts: o, cache: ann.NewCache(o.MemoryBytes - o.MemoryBytes/queueShare), slots: make(chan struct{}, 4*loop.CPUs())}
	s.mu.peers, s.mu.indexes = map[uint64]*peer{}, map[indexID]*derived{}
	stored, err := loadProgress(o.Engine)
	if errors.Is(err, engine.ErrDamagePending) {
		o.Logger.Warn("failed to list the stored vector indexes; any that were missed are rebuilt from the items", "error", err)
	} else if err != nil {
		return nil, fmt.Errorf("vector indexes: %w", err)
	}
	for id, saved := range stored {
		x := s.indexLocked(id)
		x.saved = saved
		for _, p := range saved {
			x.upgraded = p.upgraded
		}
	}
	s.draining, s.abort = context.WithCancel(context.Background())
	return s, nil
}

// Start begins to maintain the indexes, and deletes those that no peer needs. All stored peers must
// have been passed to PeerStarted.
func (s *Service) Start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.started = true
	for _, x := range s.mu.indexes {
		keep := len(x.saved) > 0 && len(x.parts) > 0
		x.saved = nil
		s.tasks.Go(func() { x.run(keep) })
	}
}

// Close indexes the last changes, so that the next start has nothing to catch up on. The peers must
// have stopped, Options.Stopping must have ended, and the engine must still be open.
func (s *Service) Close() {
	s.mu.Lock()
	s.mu.closing = true
	for _, x := range s.mu.indexes {
		loop.Signal(x.wake)
	}
	s.mu.Unlock()
	timer := time.AfterFunc(drainTimeout, s.abort)
	s.tasks.Wait()
	timer.Stop()
	s.abort()
}

// PeerStarted follows a peer from now on. It must be called before the peer applies an entry.
func (s *Service) PeerStarted(p *machine.Partition) {
	p.Observe(s.observe)
	m := p.Meta()
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.mu.peers[m.Group]; known != nil && (known.keyspace != p.Keyspace() || known.applied != m.AppliedIndex) {
		s.dropLocked(m.Group) // a snapshot has replaced its state
	}
	s.trackLocked(p, &m)
}

// PeerDestroyed removes a peer's key range from the indexes.
func (s *Service) PeerDestroyed(id cluster.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropLocked(uint64(id))
}

// observe queues the keys of a commit. It runs inside Apply.
func (s *Service) observe(c machine.Commit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.mu.peers[c.Meta.Group]
	if p != nil {
		p.applied = c.Meta.AppliedIndex
		for _, part := range p.parts {
			part.index.enqueueLocked(part, c.Keys)
		}
	}
	switch {
	case p != nil && c.Meta.Retired():
		s.splitLocked(p, c)
	case p == nil || p.settings != c.Meta.Settings || c.Meta.Emptied:
		s.trackLocked(c.Partition, c.Meta)
	}
}

// trackLocked gives a peer a part in each index of its settings, and in no other.
func (s *Service) trackLocked(partition *machine.Partition, m *layout.Meta) {
	if !m.HasVectors() || m.Retired() {
		s.dropLocked(m.Group)
		return
	}
	p := s.mu.peers[m.Group]
	if p == nil {
		p = &peer{group: m.Group, keyspace: partition.Keyspace(), keyRange: keyRange{m.Lo, m.Hi}, applied: m.AppliedIndex}
		s.mu.peers[m.Group] = p
	}
	p.partition, p.settings = partition, m.Settings
	unwanted := p.parts
	p.parts = nil
	for i := range m.Settings.Vectors {
		def := &m.Settings.Vectors[i]
		x := s.indexLocked(idOf(m.Table, def))
		if x.def == nil {
			x.table, x.def = m.Table, def
		}
		part := x.parts[p.group]
		if part == nil {
			part = x.addLocked(p, restore(x.saved, p, m.Parent))
		}
		unwanted = slices.DeleteFunc(unwanted, part.is)
		p.parts = append(p.parts, part)
	}
	for _, part := range unwanted {
		part.index.removeLocked(part)
	}
}

// splitLocked hands a parent's progress to its children. Its queued keys stay valid, because the
// children continue in its keyspace.
func (s *Service) splitLocked(parent *peer, c machine.Commit) {
	s.dropLocked(parent.group)
	for _, id := range c.Children {
		child := &peer{group: id, keyspace: parent.keyspace, keyRange: keyRange{parent.lo, c.Meta.Split.Key}, applied: layout.InitialIndex}
		if id == c.Meta.Split.Right {
			child.keyRange = keyRange{c.Meta.Split.Key, parent.hi}
		}
		s.dropLocked(id)
		s.mu.peers[id] = child
		for _, from := range parent.parts {
			part := from.index.addLocked(child, from.inherited())
			part.index.enqueueLocked(part, func(func(string) bool) {})
			child.parts = append(child.parts, part)
		}
	}
}

func (s *Service) dropLocked(group uint64) {
	if p := s.mu.peers[group]; p != nil {
		delete(s.mu.peers, group)
		for _, part := range p.parts {
			part.index.removeLocked(part)
		}
	}
}

// indexLocked returns an index, which it creates if necessary.
func (s *Service) indexLocked(id indexID) *derived {
	x := s.mu.indexes[id]
	if x == nil {
		x = &derived{service: s, id: id, wake: make(chan struct{}, 1), parts: map[uint64]*part{}}
		s.mu.indexes[id] = x
		if s.mu.started && !s.mu.closing {
			s.tasks.Go(func() { x.run(false) })
		}
	}
	return x
}

// Reserved returns the memory that the node must set aside for the indexes. It grows with their size, up
// to Options.MemoryBytes, and is 0 without any.
func (s *Service) Reserved() int64 { return s.reserved.Load() }

// resize updates Reserved. It keeps one step ahead of the size of the indexes.
func (s *Service) resize() {
	step, reserved := s.opts.MemoryBytes/reserveSteps, int64(0)
	s.mu.Lock()
	if len(s.mu.indexes) > 0 {
		stored := s.opts.MemoryBytes / queueShare
		for _, x := range s.mu.indexes {
			stored += x.stats.StoredBytes
		}
		reserved = min((stored/step+1)*step, s.opts.MemoryBytes)
	}
	changed := s.reserved.Swap(reserved) != reserved
	s.mu.Unlock()
	if changed {
		s.opts.Resized()
	}
}

// IndexStats describes a node's share of one index. Package node documents the fields.
type IndexStats struct {
	TableID, Index         string
	Entries, StoredBytes   int64
	Queued                 int
	Lag                    time.Duration
	Partitions, Rebuilding int
	Upgrading, Undercached bool
}

// Stats describes the indexes that a peer needs, in no order.
func (s *Service) Stats() []IndexStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []IndexStats
	for _, x := range s.mu.indexes {
		if len(x.parts) == 0 {
			continue
		}
		stats := IndexStats{TableID: x.table, Index: x.def.Name, Entries: x.stats.Entries, StoredBytes: x.stats.StoredBytes, Partitions: len(x.parts)}
		stats.Queued, stats.Lag = x.backlogLocked()
		stats.Upgrading = x.upgrading()
		stats.Undercached = x.cacheUse.undercached()
		for _, p := range x.parts {
			if p.pass == nil {
				continue
			}
			if stats.Rebuilding++; p.built {
				stats.Lag = max(stats.Lag, time.Since(p.pass.since))
			}
		}
		all = append(all, stats)
	}
	return all
}

// CacheBytes returns the memory that the indexes and their queues use, and its limit.
func (s *Service) CacheBytes() (used, limit int64) {
	used = s.cache.Bytes()
	s.mu.Lock()
	defer s.mu.Unlock()
	return used + s.mu.queuedBytes, s.opts.MemoryBytes
}
