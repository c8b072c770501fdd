package feed

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// MaxStateBytes bounds the state that a sink commits with its cursor.
const MaxStateBytes = limits.MaxJournalStateBytes

// Gap says that changes with a commit time in (AfterMillis, UntilMillis] may be missing. After a
// rollback, changes delivered earlier may also have been undone. After the clock was set back to
// UntilMillis, they may have later times than the changes that follow.
type Gap struct {
	AfterMillis int64             `json:"AfterMillis"`
	UntilMillis int64             `json:"UntilMillis"`
	Reason      command.GapReason `json:"Reason"`
}

// Batch is the next part of one partition's journal. All times are commit times in Unix milliseconds.
type Batch struct {
	// Records is in sequence order, and may be empty. Times never decrease for one key, but may
	// across keys, and may exceed ResolvedMillis.
	Records []journal.Record
	// After is the cursor of the previous batch, and End the cursor once this one is committed.
	After, End journal.Position
	// SinceMillis is when the consumer was registered. Every later change is delivered or in a gap.
	SinceMillis int64
	// ResolvedMillis promises that no record after End has this time or an earlier one.
	ResolvedMillis int64
	// Gap, if set, precedes Records.
	Gap *Gap
	// State is what the sink returned for the batch that ended at After, or else Registration.State. That
	// batch is committed, unless it had a CommitInterval.
	State []byte
	// Inherited marks the first batch of a partition that got the consumer from its parent. The
	// final batches of all ancestors are committed, and State is the one that the parent had at the split.
	Inherited bool
	// Final marks the last batch of a partition that has split. Its children continue from there.
	Final bool
	// NextWithin may be set by the sink, to get its next batch that soon even if no record waits.
	NextWithin time.Duration
	// Repeat may be set by the sink, to commit only its state and get the records again at once. No
	// batch that another node has begun can be committed afterwards. It does not end a series of failures.
	Repeat bool
	// CommitInterval may be set by a sink to which repeated records do no harm, but not with Repeat. The cursor is then
	// committed only that long after its last commit, or when a split, a Flush or a full batch needs it. After
	// an error or a failover, the batches since the last commit are delivered again.
	CommitInterval time.Duration
}

// Sink receives the journal of one partition for one consumer, one batch at a time. If it is an
// io.Closer, it is closed when the node stops delivering the partition.
type Sink interface {
	// Deliver processes a batch and returns the state to commit with the cursor. It must not retain
	// the batch. A batch is committed only if nothing else has moved the cursor, so its records may
	// come again, in a batch of another length, or concurrently on another node. Errors are retried.
	Deliver(ctx context.Context, b *Batch) (state []byte, err error)
	// Prepare does slow work that needs no batch, such as connecting. It precedes the delivery of a backlog, and
	// the wait for its memory. The state of the next batch has been read by then. Deliver must report a failure.
	Prepare(ctx context.Context)
}

// Source names what a sink receives.
type Source struct {
	// Consumer is the name of the registration.
	Consumer string
	// Table is the region's record of the table. Stored is the record in the cluster that holds
	// Partition. They differ for a strong table.
	Table, Stored *catalog.Table
	// Partition has the range and the parent. The catalog may not list it in Stored yet.
	Partition *catalog.Partition
	// Node is this process's member of the cluster that holds Partition.
	Node *node.Node
}

// Charge accounts for a slice of a sink's background work, in the class of jobs. It returns how long
// the next slice must wait.
func (s Source) Charge(work time.Duration) time.Duration {
	return s.Node.BackgroundBudget().Charge(background.Jobs, min(work, background.LocalSlice), 0)
}

// Handler serves the consumers of one kind. A consumer's kind is its name up to the first slash.
type Handler struct {
	// Open returns a sink when this node starts to deliver a partition. Errors are retried.
	Open func(ctx context.Context, src Source) (Sink, error)
	// Wanted is asked every 30 seconds. A registration is removed after two consecutive answers of
	// false. An error keeps it.
	Wanted func(ctx context.Context, src Source) (bool, error)
	// A batch is delivered every Interval (default 15 s), or once BatchBytes (default 16 MiB) wait.
	Interval   time.Duration
	BatchBytes int64
	// Linger, if set, delivers any record once that much time has passed since the previous batch.
	// Such a sink measures its own lag, because Interval then only says how often it idles.
	Linger time.Duration
	// Aligned ends the Linger at the next multiple of it instead, so that all partitions deliver together.
	Aligned bool
	// MemoryBytes, if set, is a budget of the kind's own, so that slow sinks of other kinds cannot
	// delay it. Its number of concurrent deliveries is not limited.
	MemoryBytes int64
	// MemberBytes, if set, is how much of MemoryBytes one member account may use. A larger batch counts as that much.
	MemberBytes int64
	// KeepDrained keeps a retired partition's registration after its final batch, so that the owner
	// can read the sink's last state. The partition is not deleted until Client.RemoveDrained or
	// Client.Remove is called, or the consumer is no longer wanted.
	KeepDrained bool
}
