package transport

import (
	"slices"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster/transport/wire"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Raft reads up to MaxAppendEntries for one request, whatever their size. A leader would hold hundreds of
// megabytes for each partition of a follower that catches up. So large committed entries give up their
// data, and each part of a request reads its own again when it is sent.

// maxLoaded is the plain size up to which an entry keeps its data.
const maxLoaded = 16 << 10

// placeholder stands in for the data of unloaded entries, and has their plain size as its length. It is
// never written, so it takes no memory.
var placeholder [limits.MaxEntryBytes]byte

// Unload may drop the data of a committed entry, which is then good only for being sent by g.
// It does nothing without GroupHooks.ReadEntry.
func (g *GroupTransport) Unload(entry *raft.Log) {
	if command.PlainSize(entry.Data) > maxLoaded {
		g.UnloadAny(entry)
	}
}

// UnloadAny is Unload for an entry of any size.
func (g *GroupTransport) UnloadAny(entry *raft.Log) {
	if n := command.PlainSize(entry.Data); entry.Type == raft.LogCommand && n > 0 && n <= len(placeholder) && g.hooks.Load().ReadEntry != nil {
		entry.Data, entry.Extensions = placeholder[:n:n], slices.Clone(entry.Extensions)
	}
}

// Unloaded reports whether the data of an entry has been dropped.
func Unloaded(entry *raft.Log) bool { return len(entry.Data) > 0 && &entry.Data[0] == &placeholder[0] }

// encodePart encodes a part with the data of all its entries. It fails if the log has lost one. Raft
// then starts over, and sends a snapshot.
func (g *GroupTransport) encodePart(head wire.Head, term uint64, part wire.Part) ([]byte, error) {
	if slices.ContainsFunc(part.Entries, Unloaded) {
		part.Entries = slices.Clone(part.Entries)
	}
	for i, entry := range part.Entries {
		if !Unloaded(entry) {
			continue
		}
		loaded := new(raft.Log)
		if err := g.hooks.Load().ReadEntry(entry.Index, loaded); err != nil {
			return nil, storage.Errorf(storage.Internal, "read entry %d of group %s: %w", entry.Index, g.group, err)
		}
		if loaded.Term != entry.Term {
			return nil, storage.Errorf(storage.Internal, "entry %d of group %s has been replaced", entry.Index, g.group)
		}
		part.Entries[i] = loaded
	}
	return wire.EncodeAppend(head, term, part), nil
}
