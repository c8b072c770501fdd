// Package machine is a partition's replicated state machine: it turns commands
// into items and an ordered change log. The same entries give the same bytes on
// every peer, however they are cut into calls of Apply.
//
// It knows keys, versions, sessions and consumers; it does not know Raft, other
// partitions, tables' schemas, a clock or randomness. All time in it comes from
// the entries.
//
// Package layout defines the keys and the metadata that it stores. Package journal stores its
// stream and conflict records. Package keyspace assigns keyspaces and transfers snapshots.
//
// # Rules
//
//   - The applied index moves in the same engine commit as the data, and a
//     commit holds whole entries only.
//   - A version is fixed when a command is applied: the greatest of the time
//     that the leader proposed, the item's own version plus one, and GCFloor
//     plus one.
//   - A Put or Update that changes nothing keeps the version and is no change.
//   - A Merge replaces the state if and only if its version is greater.
//   - Changes are recorded while a consumer is registered, and kept until all
//     consumers are done with them.
//   - A delete leaves a tombstone while a consumer named "region:…" is
//     registered. Otherwise it removes the record and raises GCFloor, so that
//     the key's next version is still greater than every earlier one.
//   - A command that fails changes nothing but its session. No command makes Apply fail:
//     every record that it can write fits the engine, by package limits.
//   - What a leader found before it proposed an entry stands in for a look at the
//     item if no other entry came between, and makes no other difference.
//
// # Levels
//
// An entry is applied by the rules that it was written by, its command.ClusterVersion, for
// ever. What is above holds for all, as far as this says nothing else. From
// command.V2 on:
//
//   - The partition has a time, Meta.WallMillis: the greatest wall time of its
//     entries. No version is made below it, and changes carry it.
//   - While a consumer named "region:…" is registered, a Put, Update or Delete that
//     changes nothing gets a new version, too, and a Delete leaves its tombstone: it
//     has to win over what other regions wrote before. The change is marked as Same.
//     A command that fails, and an Update that would create nothing, get none.
//   - Forget removes a tombstone once no region is registered any more. It is no
//     change.
//
// The changes of an entry are one record, or more if they are many.
//
// From command.V3 on:
//
//   - Configure gives the partition Settings, unless it has newer ones. Who has none
//     pays nothing.
//   - Where they name an attribute by which items expire, each write notes the time, in
//     the item's record and in a section that is ordered by it. Tend deletes an item whose
//     time has come. It decides by the item, not by what was noted.
//   - Where they define indexes, each write moves the item's entries, in the same commit.
//     An item that the index does not take is in none. Reindex puts one entry right: it
//     removes what is left of an index that the settings have no more.
//   - Where they have a stream, each write that changes an item is an event, which is kept
//     for schema.StreamRetention, or for as long as its settings say.
//   - Where a Transact has a token, the partition remembers it for TokenWindow, and answers
//     the same transaction again without carrying it out.
//   - A Put, Update, Delete or Check with the ID of a transaction locks its item, and Finish
//     does what it would have done. Meanwhile the item stays what it is: other commands that
//     would change it are refused, and the times of its expiry pass.
//   - Tend notes times and index entries of an item that is older than the settings.
//   - Tend makes the version that follows the item's, and any other write leaves that
//     one out: an item that was written again in another region meanwhile stays.
//
// From command.V4 on, the partition counts the items of its indexes, once its
// settings say what these show. Each entry with a Configure counts some that are older. From
// command.V5 on, it keeps the sizes of item collections where there are local
// indexes, and refuses a Put or Update that would make one larger than DynamoDB allows.
//
// From command.V6 on, Turn begins a turn. A tombstone that was there three turns
// before this one can be forgotten by Forget while regions are registered, too, and a Merge
// that was read before is refused; see tombstonegc.go. Two writes of which neither region had seen
// the other are noted as a clash, see conflict.go.
//
// From command.V7 on, an entry trims expired stream and conflict records in proportion
// to those it adds, and Trim deletes old records without any other write; see trim.go.
//
// From command.V7 on, a Put or Update that sets an index key over DynamoDB's limit
// is refused, and any other item with such a key is left out of that index; see indexlimit.go.
// A transaction and an entry each have an evaluation budget; see bounds.go.
//
// From command.V8 on, Split divides the partition into two children in the same keyspace
// and retires it; see split.go. Transaction tokens are stored by item key; see keyedtoken.go.
//
// From command.V9 on, ResetVersion lowers times and versions that are far in the future; see reset.go.
//
// From command.V10 on, settings may define vector indexes. A Put or Update that sets an invalid
// vector is refused; see vectors.go.
//
// Formats of what is stored follow: the first entry of a level is the first to
// write what only peers of that level read.
package machine

import (
	"errors"

	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// RegionPrefix begins the names of consumers that are other regions.
const RegionPrefix = "region:"

// ErrTrimmed says that changes asked for are no longer in the log.
var ErrTrimmed = errors.New("machine: these changes are no longer kept")

// ErrScanIncomplete says that a scan has passed only keys of other partitions so far. The next
// call continues it.
var ErrScanIncomplete = errors.New("machine: the scan is incomplete")

// maxSkippedKeys bounds how many keys of other partitions in the keyspace one read passes.
const maxSkippedKeys = 1 << 16

// Entry is one committed entry of the group's log. Entries that mean nothing to
// the machine (Raft's own no-ops) are not given to it: indexes may have gaps.
type Entry struct {
	Index, Term uint64
	// Configuration says that Data is the group's membership, encoded; it is
	// kept in Meta unread. Otherwise Data is a command.Batch, which may be compressed.
	Configuration bool
	Data          []byte
}

// ConsumerState is how far a consumer of the change log has come.
type ConsumerState struct {
	// Seq is the last change that the consumer is done with.
	Seq   uint64
	State []byte
}

// PageRequest asks for items in a range of keys.
type PageRequest struct {
	// Lo and Hi bound the keys: Lo ≤ key < Hi. nil is no bound.
	Lo, Hi []byte
	// Reverse begins at the greatest key.
	Reverse bool
	// Limit is how many items may be examined, 0 for any number.
	Limit int
	// MaxBytes is how many bytes of items, as DynamoDB counts, may be examined;
	// the item that reaches it is the last. 0 means DynamoDB's 1 MiB.
	MaxBytes int
	// Filter decides which of the examined items are returned, nil all.
	Filter *expr.Condition
	// Projection cuts the returned items, nil not at all.
	Projection *expr.Projection
	// CountOnly returns no items.
	CountOnly bool
	// WithTombstones returns Stored in place of Items, tombstones among them.
	// Filter, Projection and CountOnly do not apply.
	WithTombstones bool
	// Index is the id of the index whose entries Lo, Hi and the answer's keys are, 0 for
	// the table's own keys.
	Index uint16
	// View is the attributes that the index has, nil for all. Filter, Projection and
	// MaxBytes see no others.
	View *expr.Projection
	// Include names other groups of the table whose index entries the page should have too, as far as
	// the node that answers can serve them. It applies only to eventually consistent reads.
	Include []uint64
	// Verified says that the page is for a backup, and must come from a peer whose items match their
	// counts. The node that answers sees to that; a Partition ignores it.
	Verified bool
	// MaxGarbage ends the page once it has passed more deletions and old versions in the store. It may then be
	// empty, and Last a deleted key. 0 means MaxPageGarbage with WithTombstones, and otherwise no limit, because
	// some callers read only one page. Nodes of earlier releases ignore it.
	MaxGarbage int
}

// Page is the answer to a PageRequest.
type Page struct {
	Items  []item.Encoded
	Stored []layout.Record
	// Count is how many items matched, Scanned how many were examined, and
	// ScannedBytes their size.
	Count, Scanned, ScannedBytes int
	// Last is the last key examined, nil if there was none. To go on, take the
	// key after it as Lo (Last with a zero byte appended), or in reverse Last
	// as Hi.
	Last []byte
	// More says that a limit ended the page. There may be nothing after it.
	More bool
	// Locks are of items that the page has, or would have once their transactions are
	// committed.
	Locks []layout.Lock
	// Included is the part of the request's Include that the page covers.
	Included []uint64
	// Skipped is how many index entries of other partitions were passed. It is not sent to other nodes.
	Skipped int
	// Garbage is how many deletions and old versions were passed, if the request set MaxGarbage. It differs between peers.
	Garbage int
}

// Faults makes the machine wrong on purpose, so that the simulator can prove
// that its checkers notice. All are off outside tests.
type Faults struct {
	// MergeBlindly applies a Merge whatever its version is.
	MergeBlindly bool
	// LoseMerges loses the item of a Merge now and then, and says that it is there.
	LoseMerges bool
	// SkipAppliedCheck applies entries again that were applied before.
	SkipAppliedCheck bool
	// BelievePriors takes the prior of a key for true although the entry itself has
	// written the key.
	BelievePriors bool
	// LeaveEntries leaves an item in an index under the key that it had.
	LeaveEntries bool
	// ForgetOld tells of changes as if the item had not been there.
	ForgetOld bool
	// StampByTime makes versions of an entry's time alone, whatever they follow.
	StampByTime bool
	// KeepVersions leaves an item its version when a write changes nothing.
	KeepVersions bool
	// ShedTombstones leaves deletions out of snapshots.
	ShedTombstones bool
	// SkipJournal leaves some changes out of the journal.
	SkipJournal bool
	// OwnCommitTimes journals a transaction's writes at each partition's own time.
	OwnCommitTimes bool
}
