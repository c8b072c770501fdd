package machine

import (
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/registry"
)

// Types of package layout that appear in this package's API.
type (
	Keyspace   = layout.Keyspace
	Meta       = layout.Meta
	Stored     = layout.Record
	Lock       = layout.Lock
	Stream     = layout.Stream
	Counts     = layout.Counts
	IndexCount = layout.IndexCount
	Measure    = layout.CollectionState
	Turns      = layout.GCRounds
)

// Types of package registry that appear in this package's API.
type (
	Peer      = registry.Peer
	Snapshot  = registry.Snapshot
	Installer = registry.Installer
)

// Types of package journal that appear in this package's API.
type (
	Event     = journal.Event
	EventKind = journal.EventKind
	Events    = journal.Events
	Clash     = journal.Conflict
)

// The kinds of stream records.
const (
	Inserted = journal.Inserted
	Modified = journal.Modified
	Removed  = journal.Removed
)

// DecodeMeta calls layout.DecodeMeta.
func DecodeMeta(b []byte) (Meta, error) { return layout.DecodeMeta(b) }
