package group

import (
	"context"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Tuning holds the times and sizes of a group. The zero value means the
// defaults.
type Tuning struct {
	// HeartbeatTimeout is how long a follower waits for its leader before it
	// campaigns, and how long an election may take. Heartbeats queue behind a
	// follower's disk, so it must be well above a slow sync. The default is
	// 1.5 s. Groups stray from it by up to a fifth, so that the groups of a
	// lost node do not all campaign at once.
	HeartbeatTimeout time.Duration
	// HeartbeatInterval is how long a leader that has nothing else to say waits
	// between two heartbeats: so long if Beat is called as often, else once or twice
	// over. The default is a third of HeartbeatTimeout: with Beat a leader may miss
	// one, without it be late.
	HeartbeatInterval time.Duration
	// LeaderLease is how long a leader goes on without contact to a quorum. The
	// default is nine tenths of HeartbeatTimeout.
	LeaderLease time.Duration
	// CommitTimeout is how long, once or twice over, an idle follower may lag
	// behind the commit index if it misses Announce, and a deposed leader may
	// not know. The default is two thirds of HeartbeatTimeout.
	CommitTimeout time.Duration
	// HibernateAfter is how long a group must go without writes before it hibernates. The
	// default is 5 minutes; less than 0 is never.
	HibernateAfter time.Duration

	// SnapshotInterval is how often the log is looked at, to cut it. The default
	// is 30 s. It is also cut when it has grown by TrailingBytes.
	SnapshotInterval time.Duration
	// SnapshotThreshold is how many entries must have come since the last time.
	// The default is 2048.
	SnapshotThreshold uint64
	// TrailingLogs is how many entries are kept for followers that lag. One that
	// lags more gets a snapshot. The default is 8192. Unless this or TrailingBytes is set,
	// package host keeps more for a peer that needs them, within the WAL's budget.
	TrailingLogs uint64
	// TrailingBytes bounds what these entries may come to, as far as recent ones
	// are like the next. The default is 64 MiB.
	TrailingBytes int

	// BatchCommands and BatchBytes bound one log entry. One command always
	// fits. The defaults are 1024 and 1 MiB.
	BatchCommands, BatchBytes int
	// QueueCommands and QueueBytes bound what waits for the batch in flight;
	// more is refused as Unavailable. The defaults are 16384 and 64 MiB.
	QueueCommands, QueueBytes int

	// CrossRegion is for groups whose peers are in different regions. The leader pipelines
	// batches (pipeline.go), and followers coordinate their elections (failover.go).
	CrossRegion bool

	// AlwaysPriors has a leader look up what every command will find, instead of only
	// while items have to be read from the disk. Tests use it: they have few items.
	AlwaysPriors bool
}

func (t *Tuning) ensureDefaults() {
	setDefault(&t.HeartbeatTimeout, 1500*time.Millisecond)
	setDefault(&t.HeartbeatInterval, t.HeartbeatTimeout/3)
	setDefault(&t.LeaderLease, t.HeartbeatTimeout*9/10)
	setDefault(&t.CommitTimeout, t.HeartbeatTimeout*2/3)
	setDefault(&t.HibernateAfter, 5*time.Minute)
	setDefault(&t.SnapshotInterval, 30*time.Second)
	setDefault(&t.SnapshotThreshold, 2048)
	setDefault(&t.TrailingLogs, 8192)
	setDefault(&t.TrailingBytes, 64<<20)
	setDefault(&t.BatchCommands, 1024)
	setDefault(&t.BatchBytes, 1<<20)
	setDefault(&t.QueueCommands, 16384)
	setDefault(&t.QueueBytes, 64<<20)
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// WithDefaults returns t with every field set.
func (t Tuning) WithDefaults() Tuning {
	t.ensureDefaults()
	return t
}

// HeartbeatTimeoutOf returns the heartbeat timeout of a group: the one
// configured, give or take a fifth, the same on every peer.
func (t Tuning) HeartbeatTimeoutOf(id cluster.GroupID) time.Duration {
	t.ensureDefaults()
	const steps = 256
	step := uint64(id) * 0x9E3779B97F4A7C15 >> 56 // Fibonacci hashing to 8 bits
	fifth := t.HeartbeatTimeout / 5
	return t.HeartbeatTimeout - fifth + 2*fifth*time.Duration(step)/steps
}

func (o *Options) ensureDefaults() {
	o.Tuning.ensureDefaults()
	if o.Now == nil {
		o.Now = func() (time.Time, error) { return time.Now(), nil }
	}
	if o.Level == nil {
		o.Level = func() command.ClusterVersion { return command.MinVersion }
	}
	if o.Rounds == nil || o.Tuning.CrossRegion {
		o.Rounds = new(Rounds) // a group by itself has no rounds
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Logger = o.Logger.With("group", o.ID, "peer", o.Peer)
	if o.LogLimiter == nil {
		o.LogLimiter = new(LogLimiter)
	}
	if o.Deposed == nil {
		o.Deposed = func(uint64) {}
	}
	if o.Removed == nil {
		o.Removed = func(cluster.PeerID) {}
	}
	if o.Contradicted == nil {
		o.Contradicted = func(uint64) {}
	}
	if o.OnLeader == nil {
		o.OnLeader = func(bool, uint64) {}
	}
	if o.OnElected == nil {
		o.OnElected = func(Election) {}
	}
	if o.OnCommit == nil {
		o.OnCommit = func(time.Duration) {}
	}
	if o.Fatal == nil {
		o.Fatal = func(error) {}
	}
	if o.Checkpoint == nil {
		o.Checkpoint = func(ctx context.Context) error { return errNoCheckpoint }
	}
}

// maxAppendEntries bounds an AppendEntries request, and a batch for the state machine. Raft allocates room for that
// many for each entry, however few there are. At 64, its queue of 128 batches still holds the default TrailingLogs, so
// a follower that catches up counts towards a quorum before it has applied them. Across regions, round trips cost more.
func (t Tuning) maxAppendEntries() int {
	if t.CrossRegion {
		return 256
	}
	return 64
}

// raftConfig is what makes raft safe to use here; the package comment and the
// comments below say why.
func (o *Options) raftConfig() *raft.Config {
	heartbeat := o.Tuning.HeartbeatTimeoutOf(o.ID)
	return &raft.Config{
		ProtocolVersion:    raft.ProtocolVersionMax,
		LocalID:            raft.ServerID(o.Peer.String()),
		HeartbeatTimeout:   heartbeat,
		ElectionTimeout:    heartbeat,
		LeaderLeaseTimeout: min(o.Tuning.LeaderLease, heartbeat),
		CommitTimeout:      o.Tuning.CommitTimeout,
		MaxAppendEntries:   o.Tuning.maxAppendEntries(),
		SnapshotInterval:   o.Tuning.SnapshotInterval,
		SnapshotThreshold:  o.Tuning.SnapshotThreshold,
		TrailingLogs:       o.Tuning.TrailingLogs,
		Logger:             raftLogger(o.Logger, o.LogLimiter),

		// The machine's state is durable by itself.
		NoSnapshotRestoreOnStart: true,
		// It hangs with many entries and loses configurations (v1.8.0).
		RestoreCommittedLogs: false,
		// An entry that waits in the buffer when raft stops is never answered.
		// The proposer batches commands itself, so a buffer has no use either.
		BatchApplyCh: false,
		// A removed peer is destroyed by its host, not by itself.
		ShutdownOnRemove:  false,
		NoLegacyTelemetry: true,
	}
}
