package host

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// A peer cannot even vote without its Meta, which shares a block with its items. So its hard state has a
// copy, from which it can start and be quarantined if that block is damaged. The copy may be older than
// the stored Meta, but never newer: the log must not be truncated past a state that proves readable.

// keyMetaCopy holds the prefix of the keyspace, and then the Meta.
var keyMetaCopy = []byte("MetaCopy")

const (
	copyMetasEvery = time.Minute
	// maxMetaCopies bounds the bytes of a node's copies, because each summary of the log repeats them.
	maxMetaCopies = 256 << 10
)

// maintainLog updates the copies, and then releases entries that precede them.
func (h *Host) maintainLog(ctx context.Context) {
	for loop.Sleep(ctx, copyMetasEvery) {
		groups := h.Groups()
		applied := h.wal.beyondTails(groups, h.wal.smallShare(appliedTailShare))
		h.metas.copyMetas(groups, func() error { return h.checkpoints.next(ctx) })
		h.wal.freeSpace(groups)
		h.wal.release(ctx, applied)
	}
}

// metaStore reads the Meta of peers, and maintains the copies.
type metaStore struct {
	engine      *engine.Engine
	log         *wal.Log
	checkpoints *checkpointer
	logger      *slog.Logger
	// full is set once the node has logged that it exceeds maxMetaCopies.
	full atomic.Bool
}

// storedMeta reads a peer's Meta or, if that is damaged, its copy.
func (ms *metaStore) storedMeta(peer keyspace.Peer) (layout.Meta, error) {
	m, err := retryRead(func() (layout.Meta, error) {
		b, err := ms.engine.Get(layout.MetaKey(peer.Keyspace, peer.Group))
		if err != nil {
			return layout.Meta{}, err
		}
		return layout.DecodeMeta(b)
	})
	if errors.Is(err, engine.ErrDamagePending) {
		if copied, ok := ms.copiedMeta(peer); ok {
			return copied, nil
		}
	}
	return m, err
}

// copyMetas updates the copies once checkpoint has made the present states durable. After a failure, the
// old copies remain valid.
func (ms *metaStore) copyMetas(groups []*group.Group, checkpoint func() error) {
	var writes []func() error
	total := 0
	for _, g := range groups {
		log, ok := ms.log.Lookup(g.ID())
		if !ok || log.Peer() != g.Peer() || g.Withheld() {
			continue
		}
		m := g.Machine().Meta()
		value := m.Append(layout.KeyspacePrefix(g.Machine().Keyspace()))
		if total += len(value); total > maxMetaCopies {
			value = nil
		}
		if old, _ := log.Get(keyMetaCopy); !bytes.Equal(old, value) { // nil if there is none
			writes = append(writes, func() error {
				if value != nil && m.AppliedIndex+1 < g.FirstIndex() {
					return ms.advanceMetaCopy(g, log, value, g.FirstIndex()) // truncated meanwhile
				}
				return log.Set(keyMetaCopy, value)
			})
		}
	}
	if total > maxMetaCopies && !ms.full.Swap(true) {
		ms.logger.Warn("this node has too many peers to copy all their metadata to the log; damage to the rest would need a full rebuild",
			"bytes", total, "limit", maxMetaCopies)
	}
	if len(writes) == 0 {
		return
	}
	if _, spaceState, err := ms.engine.Space(); err != nil || spaceState == engine.Full {
		return // the rest of the log's space is for votes and deletions
	}
	err := checkpoint()
	if err == nil {
		err = errors.Join(loop.Map(writes, func(write func() error) error { return write() })...)
	}
	if err != nil { // the engine and the log report their own failures
		ms.logger.Debug("failed to copy the metadata of some peers to the log", "error", err)
	}
}

// advanceMetaCopy stores the checkpointed Meta if a log that begins at first would not continue the given copy.
func (ms *metaStore) advanceMetaCopy(g *group.Group, log *wal.GroupLog, value []byte, first uint64) error {
	prefix := layout.KeyspacePrefix(g.Machine().Keyspace())
	value, ok := bytes.CutPrefix(value, prefix)
	old, err := layout.DecodeMeta(value)
	if ok && err == nil && old.AppliedIndex+1 < first {
		if m, ok := ms.checkpoints.durableMeta(g); ok {
			return log.Set(keyMetaCopy, m.Append(prefix))
		}
	}
	return nil
}

// copiedMeta returns a peer's copy, if its log leads from there to the lost Meta.
func (ms *metaStore) copiedMeta(peer keyspace.Peer) (m layout.Meta, ok bool) {
	log, ok := ms.log.Lookup(cluster.GroupID(peer.Group))
	if !ok || peer.Installed {
		return m, false
	}
	value, _ := log.Get(keyMetaCopy) // nil if there is none
	if value, ok = bytes.CutPrefix(value, layout.KeyspacePrefix(peer.Keyspace)); !ok {
		return m, false
	}
	m, err := layout.DecodeMeta(value)
	if err != nil || m.ConfigIndex == 0 {
		return m, false
	}
	ok, err = continues(log, m)
	// A Meta from before a split would claim the keys of the children.
	return m, ok && err == nil && !maySplitAfter(log, m.AppliedIndex)
}

func maySplitAfter(log *wal.GroupLog, index uint64) bool {
	isSplit := func(cmd []byte) bool { return command.KindOf(cmd) == command.Split }
	last, err := log.LastIndex()
	for index++; err == nil && index <= last; index++ {
		var entry raft.Log
		if err = log.GetLog(index, &entry); err == nil && entry.Type == raft.LogCommand {
			if batch, err := command.DecodeBatch(entry.Data); err != nil || slices.ContainsFunc(batch.Commands, isSplit) {
				return true
			}
		}
	}
	return err != nil
}
