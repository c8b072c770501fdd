package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"time"

	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Time is a commit time in Unix milliseconds. The state at a time includes its changes.
type Time = int64

// Dir identifies a set of objects with one manifest: a backup, or a table's continuous archive.
// Directories share no objects.
type Dir struct {
	Region   string `json:"region"`
	RegionID string `json:"regionId"`
	TableID  string `json:"tableId"`
	// Name is chosen by the writer and never reused.
	Name string `json:"name"`
}

// Range is the encoded keys from Lo up to, but excluding, Hi. An empty bound is open.
type Range struct {
	Lo []byte `json:"lo,omitempty"`
	Hi []byte `json:"hi,omitempty"`
}

// After returns the part of the range that follows key, or all of it if key is empty.
func (r Range) After(key []byte) Range {
	if len(key) > 0 && bytes.Compare(key, r.Lo) >= 0 {
		r.Lo = append(bytes.Clone(key), 0)
	}
	return r
}

// Contains reports whether key is in the range.
func (r Range) Contains(key []byte) bool { return bytes.Compare(key, r.Lo) >= 0 && r.endsAfter(key) }

func (r Range) endsAfter(key []byte) bool { return len(r.Hi) == 0 || bytes.Compare(key, r.Hi) < 0 }

func (r Range) overlaps(other Range) bool { return r.endsAfter(other.Lo) && other.endsAfter(r.Lo) }

// Record is an item or a change to one.
type Record struct {
	// Key is the encoded key, including its hash.
	Key []byte
	// Time is the commit time of a change.
	Time Time
	// Item is the item, or nil if the change deleted it.
	Item item.Encoded
	// Old is the item before the change, or nil if there was none. It is valid if HasOld is set.
	Old    item.Encoded
	HasOld bool
}

// Ref identifies an immutable object in a directory.
type Ref struct {
	ID string `json:"id"`
	// Sum is the object's SHA-256 checksum.
	Sum []byte `json:"sum"`
	// Bytes is the uncompressed size of a block.
	Bytes int64 `json:"bytes,omitempty"`
	// Min and Max bound the commit times of a segment, or the key hashes of a snapshot chunk.
	// For an index page, Max covers the page and all earlier pages.
	Min uint64 `json:"min,omitempty"`
	Max uint64 `json:"max,omitempty"`
	// Merged is the number of segments that were merged into this one, or 0.
	Merged int64 `json:"merged,omitempty"`
}

func (r Ref) valid() bool { return r.ID != "" && len(r.Sum) == sha256.Size }

// Chain is the head of an append-only list of objects. The zero Chain is empty. A Chain is an
// immutable value whose JSON takes about 1 KiB, so it can be committed with a cursor.
type Chain struct {
	// Index is the newest index page, and Recent the objects appended after it.
	Index  Ref   `json:"index,omitzero"`
	Recent []Ref `json:"recent,omitempty"`
	// Records and Bytes count everything ever appended, uncompressed.
	Records int64 `json:"records,omitempty"`
	Bytes   int64 `json:"bytes,omitempty"`
}

// Partition is the changes of one Raft group.
type Partition struct {
	Group uint64 `json:"group"`
	Range Range  `json:"range,omitzero"`
	// Parents are the groups that held these keys before.
	Parents []uint64 `json:"parents,omitempty"`
	Changes Chain    `json:"changes,omitzero"`
	// Retired is the end of the group's history, or 0 while it is in use.
	Retired Time `json:"retired,omitempty"`
}

// ignores reports whether a change follows the end of the partition's history. A chain may hold
// such changes, and a rollback may have undone them.
func (p Partition) ignores(t Time) bool { return p.Retired != 0 && t > p.Retired }

// Part is the scan of one key range.
type Part struct {
	Range Range `json:"range,omitzero"`
	Items Chain `json:"items,omitzero"`
}

// Snapshot is a finished scan of a table that ran concurrently with writes.
type Snapshot struct {
	ID string `json:"id"`
	// The scan saw every change up to Start and none after End. Start is a resolved time read
	// before the scan. It may be zero for a directory's first snapshot: all changes are redone.
	Start Time `json:"start"`
	End   Time `json:"end"`
	// Undo says that changes up to End have old images. The snapshot then serves times from
	// Start on, and otherwise from End on.
	Undo bool `json:"undo,omitempty"`
	// Parts, Items and Bytes are set by FinishSnapshot.
	Parts Ref   `json:"parts"`
	Items int64 `json:"items"`
	Bytes int64 `json:"bytes"`
}

// Gap says that changes after From, up to To, may be missing. To is zero while it is unknown.
// Times after From need a snapshot whose Start is at least To.
type Gap struct {
	From   Time   `json:"from"`
	To     Time   `json:"to,omitempty"`
	Reason string `json:"reason"`
}

// Schema is a table's definition, including its hash seed, from a time on.
type Schema struct {
	Since Time         `json:"since"`
	Table schema.Table `json:"table"`
	// Policy and StreamPolicy are the resource policies of the table and of its open stream.
	Policy       string `json:"policy,omitempty"`
	StreamPolicy string `json:"streamPolicy,omitempty"`
	// Replicas are the other regions that have a replica of the table.
	Replicas []string `json:"replicas,omitempty"`
}

// StreamPolicy returns the resource policy of the open stream of a table in the catalog.
func StreamPolicy(t schema.Table) string {
	if stream := t.OpenStream(); stream != nil {
		return t.Policies[stream.Label()].Text
	}
	return ""
}

// Backup describes a directory that is kept for the state at a single time.
type Backup struct {
	// ID is the last part of the backup's ARN.
	ID   string `json:"id"`
	Name string `json:"name"`
	// Type is USER, SYSTEM or AWS_BACKUP.
	Type    string    `json:"type"`
	Time    Time      `json:"time"`
	Expires time.Time `json:"expires,omitzero"`
	// Unconfirmed is set if the writer may have been a copy of the region. It names the override that says otherwise.
	Unconfirmed string `json:"unconfirmed,omitempty"`
}

// Manifest describes a directory. Its size does not depend on the number of segments.
type Manifest struct {
	Dir Dir `json:"dir"`
	// Account is the account ID of the table's deployment. Empty means 000000000000.
	Account string `json:"account,omitempty"`
	// Epoch and Sequence order manifests. A writer that takes over uses a higher Epoch than its
	// predecessors. WriteManifest increments Sequence.
	Epoch    uint64 `json:"epoch"`
	Sequence uint64 `json:"sequence"`

	// Backup is nil for a continuous archive, which has RecoveryDays instead.
	Backup       *Backup `json:"backup,omitempty"`
	RecoveryDays int     `json:"recoveryDays,omitempty"`
	// IntervalMillis is the writer's Interval, or 0 for the default.
	IntervalMillis int64 `json:"intervalMillis,omitempty"`

	// Earliest is the start of the retained period. Resolved is the minimum resolved time of
	// the partitions: their chains hold every change up to it, except in Gaps.
	Earliest Time `json:"earliest"`
	Resolved Time `json:"resolved"`

	// Schemas and Snapshots are in order of time. Partitions lists parents before children.
	Schemas    []Schema    `json:"schemas"`
	Snapshots  []Snapshot  `json:"snapshots,omitempty"`
	Partitions []Partition `json:"partitions,omitempty"`
	Gaps       []Gap       `json:"gaps,omitempty"`

	// Moves is set in a branch. It lists the moves that have led to it, and ends with its own.
	Moves []Move `json:"moves,omitempty"`
	// Replaced lists the periods for which other disks had archived their changes before a confirmation.
	// A reader whose position is in one may have applied those.
	Replaced []Gap `json:"replaced,omitempty"`

	// WriterState is what the next writer needs to continue. Readers ignore it.
	WriterState json.RawMessage `json:"writerState,omitempty"`

	// Damage is set by ReadManifest. At, Between and Latest do not offer the times that it affects.
	Damage Damage `json:"-"`

	// Unauthenticated is set by ReadManifest if the reader has keys but the manifest is not
	// encrypted, which takes Config.AcceptUnencrypted. Anyone with access to the store could have written it.
	Unauthenticated bool `json:"-"`
}

// Source is the fixed set of objects that yields a table's state at From and its changes up to
// Time. Its JSON takes about 1 KiB per partition, plus the schema.
type Source struct {
	Dir    Dir          `json:"dir"`
	Table  schema.Table `json:"table"`
	Policy string       `json:"policy,omitempty"`
	// From equals Time unless the source was made by Manifest.Between.
	From       Time        `json:"from"`
	Time       Time        `json:"time"`
	Snapshot   Snapshot    `json:"snapshot"`
	Partitions []Partition `json:"partitions,omitempty"`
}

// Task is a key range that is worth reading separately.
type Task struct {
	Range Range `json:"range"`
	// Bytes estimates the uncompressed data in the range.
	Bytes int64 `json:"bytes"`
}
