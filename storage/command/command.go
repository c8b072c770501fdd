// Package command is what a log entry asks of a partition, and what the
// partition answered: the types, and their bytes on the wire, in the log and
// in the session table. A command is evaluated when it is applied, on every
// peer, so it holds everything the evaluation needs: parsed expressions, not
// text, and no reference to a clock.
//
// The package knows how commands are written down. What they do is the
// business of package machine.
package command

import (
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/expr"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Limits that hold for every command, whoever sends it.
const (
	// MaxTransactSize is DynamoDB's limit for all items of one transaction.
	MaxTransactSize = limits.MaxTransactSize
	// MaxTransactOps is how many operations one transaction may have. The 100
	// of DynamoDB's API are its own business: the catalog writes more at once.
	MaxTransactOps = 10_000
	// MaxKeySize bounds an encoded key. DynamoDB's longest keys, 2,048 and
	// 1,024 bytes, of an index and of its table together, stay below it however
	// they are escaped.
	MaxKeySize = limits.MaxKeyBytes
	// firstMaxKeySize is what it is by the rules of V1: there is room for a
	// table's key alone.
	firstMaxKeySize = 8 << 10
	// MaxConsumerState bounds the opaque state of a consumer.
	MaxConsumerState = 64 << 10
)

// Kind says what a command does. Kinds are stored in logs: they are append-only.
type Kind uint8

// The kinds of command.
const (
	// Put replaces an item.
	Put Kind = iota + 1
	// Update changes attributes of an item, which it creates if need be.
	Update
	// Delete removes an item.
	Delete
	// Check evaluates a condition and changes nothing. It exists only within
	// Transact.
	Check
	// Merge takes over the state of an item from another region if its version
	// is newer.
	Merge
	// Transact does all of its Ops or none.
	Transact
	// Consumer registers, advances or removes a follower of the change log.
	Consumer
	// Forget removes a tombstone if it is still of the Version given and no other
	// region is registered, or all have it as Turns have shown. It is of V2.
	Forget
	// Tend deletes an item whose time has come by the partition's Settings and the
	// entry's wall time. Of any other it notes when that will be, and brings it into the
	// indexes. It is of V3, as are those that follow.
	Tend
	// Reindex has an entry of an index, which is its Key, be there if there is the index and
	// the entry's item has it in there, and else not.
	Reindex
	// Configure replaces the partition's Settings.
	Configure
	// Commit decides a transaction, at its anchor, whose items have all been locked: it
	// writes the anchor's item, and keeps the decision for the others.
	Commit
	// Resolve tells the decision of a transaction, at its anchor. One that is undecided for
	// long is aborted, as is any if Txn.Force is set.
	Resolve
	// Finish releases an item's lock as Txn.Decision says. With Txn.Force it has the anchor
	// forget the transaction, as all others have finished.
	Finish
	// Turn begins another turn in the partition, numbered by its Turn: some turns after a
	// deletion, all regions have it, and its tombstone can be forgotten. It is of V6.
	Turn
	// turnedMerge is how a Merge is written that has a Turn or a Saw.
	turnedMerge
	// Trim deletes a bounded number of old records, as its TrimRequest says. It is of V7.
	Trim
	// Import writes a batch that another partition exported. It is of V7.
	Import
	// Load writes items to a partition of a new table, or ends loading. It is of V8.
	Load
	// Journal manages the change journal, as its JournalRequest says. It is of V8.
	Journal
	// UpdateIndex changes entries in a partition of a partitioned index. It is of V8.
	UpdateIndex
	// Split prepares, commits or cancels a split, as its SplitRequest says. It is of V8.
	Split
	// Cursor changes a stream cursor, as its CursorRequest says. It is of V8.
	Cursor
	// boundedTend is the encoding of a Tend that has an ExpireUntil. It is of V9.
	boundedTend
	// ResetVersion removes times that are far in the future from the partition's clock and from one
	// key, as its ResetRequest says. It is of V9.
	ResetVersion
	// attributeMerge is the encoding of a Merge that has Metadata. It is of V10.
	attributeMerge
	// ImportTokens stores the idempotency tokens of another partition. It needs VersionStrongExtensions.
	ImportTokens
	// boundedPut is the encoding of a Put that has a Deadline. It needs VersionPutDeadlines.
	boundedPut
	// CancelToken cancels the transaction with its Txn's Token and Digest, whose primary item is Key. Result.Seq is
	// Aborted, or Committed if it is too late, or Undecided if an attempt other than Txn.ID has locked the
	// primary. A Transact that is canceled without any conflict does the same. It needs VersionCanceledTokens.
	CancelToken
	// ReopenToken removes that cancellation, if its time is Txn.Millis. Until then the transaction fails with
	// TransactionInProgress: Result.Millis is that time, and Result.Seq the leader's present time.
	ReopenToken
	// PurgeItems gives up all items of a partition that has a read fence. It is not applied if one is locked.
	// It cannot be undone, and needs VersionPurgeItems.
	PurgeItems
	// ClaimToken stores the Claim of its Txn's ID, Digest and Primary at Key, if that has none or the one that Txn.Claim
	// names. Otherwise it renews a claim with the same Digest, and Result.Item is the encoded claim that it found, and
	// Result.Millis that claim's age. It is Applied if the stored claim has the Digest. With Txn.Force, full disks
	// accept it. It needs VersionTokenClaims, as do the next three.
	ClaimToken
	// RevokeClaim keeps transactions from committing under Txn.Claim at the primary item Key: their Transact or Commit
	// fails with TransactionInProgress. Result.Seq is Aborted, or Committed if a transaction has used Txn.Token there.
	RevokeClaim
	// claimedTransact and claimedCommit are the encodings of a Transact and a Commit that have a Txn.Claim.
	claimedTransact
	claimedCommit
	// EndTask replaces what the partition stores for the Job and Task of its Position by the fact that all writes
	// of that task are decided. It needs VersionPositions, as do the next four.
	EndTask
	// EndJob removes the positions of that Job. Its writes are refused from then on.
	EndJob
	// positionedPut, positionedUpdate and positionedDelete are the encodings of writes that have a Position.
	positionedPut
	positionedUpdate
	positionedDelete
	// inEpoch begins the encoding of a command that has an Epoch. It needs VersionClientEpochs.
	inEpoch
)

// hasKey reports whether a command of the kind is about one item.
func (k Kind) hasKey() bool {
	switch k {
	case Transact, Consumer, Configure, Turn, Trim, Journal, Import, Load, UpdateIndex, Split, Cursor, ImportTokens, PurgeItems,
		EndTask, EndJob:
		return false
	}
	return true
}

// RequestID makes a command exactly-once: a partition remembers the outcome
// for a (Session, Seq) and answers a duplicate with it.
type RequestID struct {
	// Session names the proposer for one of its lives. Zero means that the
	// command is not deduplicated.
	Session uint64
	// Seq numbers the commands of a session, from 1.
	Seq uint64
	// Low is the smallest Seq whose outcome the session still waits for. What
	// is below it may be forgotten, and is refused.
	Low uint64
}

// Return says which image of the item the Result carries.
type Return uint8

// DynamoDB's ReturnValues.
const (
	ReturnNone Return = iota
	ReturnAllOld
	ReturnUpdatedOld
	ReturnAllNew
	ReturnUpdatedNew
)

// ConsumerOp is what a Consumer command does.
type ConsumerOp uint8

// The operations on a consumer.
const (
	// Register begins to keep changes for a consumer, all that follow. It does
	// nothing when the consumer is there already.
	Register ConsumerOp = iota + 1
	// Advance says that the consumer has no need of changes up to Seq, and
	// replaces its State. It is refused when Seq would go backwards.
	Advance
	// Remove ends a consumer. It does nothing when there is none.
	Remove
)

// ConsumerChange is the argument of a Consumer command.
type ConsumerChange struct {
	// Name is the consumer's. A name that begins with "region:" is another
	// region's: while one is registered, deletes leave tombstones.
	Name string
	Op   ConsumerOp
	// Seq is the last change that the consumer is done with. Register ignores it.
	Seq uint64
	// State is the consumer's own, for Register and Advance.
	State []byte
}

// Command is one request to a partition. Which fields matter depends on Kind.
type Command struct {
	Request RequestID
	Kind    Kind
	// Key is the encoded primary key. Transact, Consumer, Configure, Turn, Trim, Journal, Import, Load, Split, Cursor and ImportTokens have none.
	Key []byte
	// Turn is the number of a Turn. For a Merge it is the last that the partition had begun
	// which the state was read at, 0 where that is not known.
	Turn uint64
	// Saw is what a Merge's state has seen, as package machine has it; nil where that is not known.
	Saw []byte
	// Metadata is the merge metadata of a Merge's state, or nil.
	Metadata []byte
	// Item is for Put the whole item, for Update the key attributes, and for
	// Merge the state to take over, nil for a tombstone.
	Item item.Encoded
	// Condition must hold on the stored item, or on an empty one where there is
	// none. nil holds.
	Condition *expr.Condition
	// Update is what an Update does. nil just makes sure that the item exists.
	Update *expr.Update
	Return Return
	// ReturnOnFailure asks for the item that a condition failed on.
	ReturnOnFailure bool
	// Version is the state's, for Merge, and the tombstone's, for Forget.
	Version hlc.Version
	// ExpireUntil keeps a Tend from deleting an item that expires after this time, in Unix
	// milliseconds. 0 is no bound.
	ExpireUntil int64
	// Deadline makes a Put fail in an entry with a later wall time, in Unix milliseconds. 0 is no
	// deadline. An Update or Delete can have one if it has a Position. The Ops of a Transact can have neither.
	Deadline int64
	// Position makes a job's Put, Update or Delete take effect once, and is the argument of EndTask and EndJob.
	Position *Position
	// Epoch is set in a Put, Update, Delete, Check or Transact that a global endpoint serves. That of an op is ignored.
	Epoch *ClientEpoch
	// Ops are the parts of a Transact: Put, Update, Delete or Check, each on
	// another key of this partition.
	Ops []Command
	// Txn is the transaction that the command belongs to, nil for none. A Put, Update,
	// Delete or Check that has one only locks its item, and keeps what is to become of it
	// for Finish. It is of V3.
	Txn      *Txn
	Consumer ConsumerChange
	Settings Settings
	Trim     TrimRequest
	Reset    ResetRequest
	Import   *ImportBatch
	Journal  *JournalRequest
	Load     *LoadBatch
	Index    *IndexUpdate
	Split    *SplitRequest
	Cursor   *CursorRequest
	Tokens   []ImportToken
}

// Result is what a partition answered to a command.
type Result struct {
	// Err says why nothing was changed. nil means success.
	Err *storage.Error
	// Item is the image that Return asked for, nil when there is none.
	Item item.Encoded
	// Existed says that there was an item before.
	Existed bool
	// OldSize and NewSize are the item's size before and after, as DynamoDB
	// counts; 0 where there is no item.
	OldSize, NewSize int
	// WriteSize replaces the greater of the two in WriteUnits, unless it is 0. It is set from
	// V11 on, in tables with vector indexes.
	WriteSize int
	// Version is the item's after the command. It is the old one when the
	// command was not Applied.
	Version hlc.Version
	// Applied says that a Consumer command changed something, that a Transact with a
	// token was carried out now and not before, or that any other command gave the item a
	// new version.
	Applied bool
	// Seq is where the consumer of a Consumer command stands afterwards, the Decision that
	// Commit and Resolve answer with, and the number of the clash that a Merge was, if it was one.
	Seq uint64
	// Millis is the time of a lock, or the commit time that Commit and Resolve answer with. It is 0
	// below V8.
	Millis int64
	// Indexes is what a Put, Update or Delete writes in secondary indexes. It is empty below
	// V8.
	Indexes []IndexWrite
	// Vectors is what it writes in vector indexes.
	Vectors []VectorWrite
	// Results is the answer to each of the Ops of a Transact, also when it was
	// canceled: then the ops that caused it carry an Err.
	Results []Result
}
