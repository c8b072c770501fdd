// Package sender ships one partition's states to one other region.
//
// A Sender runs beside the leader of a partition. It is a consumer of the
// partition's change log, named "region:" and the region's name, whose state
// says how far the region has everything. So a sender can stop anywhere and go
// on anywhere: at another leader, after a restart, after weeks.
//
// It begins with a scan of all keys, tombstones included, and follows the
// change log beside it. It ships the newest state of an item, not each of its changes,
// and only states made in this region; what other regions made they ship
// themselves, to everybody, unless it has replaced an unsent write. The cursor moves only past what the other region
// has acknowledged as durable.
//
// The package does not know how states travel, or what the other region does
// with them.
package sender

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/replication/internal/checkpoint"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/change"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Partition is what a sender needs of the partition that this node leads. What
// is read is committed.
type Partition interface {
	// ID is the partition's group.
	ID() uint64
	Meta() layout.Meta
	// Head is the number of the newest change.
	Head() uint64
	// Writes is how many items clients write with the commands that this node has
	// taken for the partition.
	Writes() uint64
	// ScanBytes is about how many bytes a scan of all keys reads.
	ScanBytes() int64
	// Changed returns a channel that is closed after the next change.
	Changed() <-chan struct{}
	// Changes returns at most max changes after one, in order; none when there
	// are none. machine.ErrTrimmed says that they are kept no more.
	Changes(after uint64, max int) ([]change.Change, error)
	Get(key []byte) (layout.Record, error)
	Scan(machine.PageRequest) (machine.Page, error)
	Consumers() (map[string]machine.ConsumerState, error)
	// Propose has a command committed and applied. storage.NotLeader says that
	// this node leads no more.
	Propose(ctx context.Context, cmd *command.Command) (command.Result, error)
	// AdmitScan returns why a scan must wait, such as missing items, or nil.
	AdmitScan() error
}

// Link carries shipments to the other region.
type Link interface {
	Room(source uint64) (bool, <-chan struct{})
	Ship(s *link.Shipment, done func(link.Verdict, error))
	// Reached returns a channel that is closed by the next connection.
	Reached() <-chan struct{}
	// Recall asks how many of some states the region does not hold.
	Recall(ctx context.Context, states *link.Shipment) (missing int, err error)
	// Checkpoint takes a checkpoint of the remote replica, and verifies the previous one.
	Checkpoint(ctx context.Context, replica *link.Shipment, previous checkpoint.Checkpoint) (checkpoint.Checkpoint, checkpoint.Result, error)
	// Window returns the capacity that all tables share at a priority, or always nil if the link has no such limit.
	Window(flow.Priority) *flow.Window
	// Err says why the link is down, if it is.
	Err() error
	// Slowdown says why the link slows backlogs and backfills, if it does.
	Slowdown() string
}

var _ Link = (*link.Link)(nil)

// Options says what a Sender ships and where.
type Options struct {
	Partition Partition
	// Table is the table that the partition belongs to.
	Table *schema.Table
	// Global is its replica set. Both regions are present members. When the
	// members change, the sender is replaced by another.
	Global *catalog.Global
	// Self is this region, Remote the one that the link leads to.
	Self, Remote string
	Link         Link
	// Meter measures. Default: one of its own.
	Meter *Meter
	// MaxBacklog is how many bytes of changes may wait, at the most, before they
	// are given up in favour of a scan, so that a region that is away for long
	// does not fill the disks of the others. Default 1 GiB.
	MaxBacklog int64
	// Forgot is told that the region has lost states that it must hold, before it
	// is shipped everything again. Default: nobody.
	Forgot func(ctx context.Context) error
	// Checkpoints makes the sender guard its cursor with checkpoints of the remote replica.
	Checkpoints bool
	// Now is this node's clock, by which lags are measured. Default time.Now.
	Now func() time.Time
	// Logger hears of trouble. Default: none.
	Logger *slog.Logger
}

const (
	// The cursor is stored at the latest so long after it moved, or after so
	// many changes.
	flushEvery   = time.Second
	flushChanges = 10_000
	// flushTimeout bounds storing it at the end.
	flushTimeout = 2 * time.Second
	// retryEvery is the wait after a failure.
	retryEvery = 500 * time.Millisecond
	// fewChanges is what a sender that is caught up may be behind.
	fewChanges = 1000
)

// Sender ships one partition's states to one region. Its methods are safe for
// concurrent use.
type Sender struct {
	options    Options
	name       string // of the consumer
	membership membership
	set        string
	// keys is the partition's key range.
	keys catalog.Partition
	// windowed says that the link has windows.
	windowed bool
	writer   recordWriter

	cancel context.CancelCauseFunc
	done   chan struct{}
	wake   chan struct{} // verdicts have come, or room in the link's window

	// What follows up to mu belongs to the goroutine of run.

	// durable is what the consumer holds, and acked what the other region has.
	durable, acked position
	guard          guard
	checkpoints    checkpointer
	// The cursors: see cursor.go. otherSamples has the rollback samples of those that have finished.
	changes, recent, scan *cursor
	otherSamples          string
	pending               pendingMark
	// scanRefusal is why the scan waits until scanRetryAt, or empty.
	scanRefusal string
	scanRetryAt time.Time
	// staleSince is since when the region lacks changes that a scan has replaced; zero if it does not.
	staleSince time.Time
	// flushAt is when acked must be stored; zero while it is.
	flushAt time.Time
	// aheadAt is when to store it as record.ahead, if no checkpoint has arrived.
	aheadAt time.Time
	// measured is when the backlog was measured last.
	measured time.Time
	// reached is closed by the next connection. checkAt is when to ask over this
	// one what the region still holds, zero when that is done, and checkBackoff how long
	// to wait after the next time that it does not answer.
	reached      <-chan struct{}
	checkAt      time.Time
	checkBackoff loop.Backoff
	// goal is the change that must be acknowledged for the sender to be caught
	// up: the newest when it began to follow changes.
	goal      uint64
	goalSince time.Time
	caughtUp  bool
	inherited inheritedLog

	mu struct {
		sync.Mutex
		verdicts []verdict
		status   status
		barriers barriers
	}
}

// Start begins to ship. The caller must Stop and Wait.
func Start(o Options) *Sender {
	if o.Meter == nil {
		o.Meter = &Meter{}
	}
	if o.MaxBacklog == 0 {
		o.MaxBacklog = defaultBacklog
	}
	if o.Forgot == nil {
		o.Forgot = func(context.Context) error { return nil }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Logger = o.Logger.With("table", o.Table.Name, "group", o.Partition.ID(), "remote_region", o.Remote)
	ctx, cancel := context.WithCancelCause(context.Background())
	meta := o.Partition.Meta()
	s := &Sender{
		keys:       catalog.Partition{Lo: meta.Lo, Hi: meta.Hi},
		options:    o,
		name:       machine.RegionPrefix + o.Remote,
		membership: membership{self: o.Self, remote: o.Remote, members: o.Global.Members},
		set:        o.Global.ReplicaSetID(),
		writer:     newRecordWriter(),
		cancel:     cancel,
		done:       make(chan struct{}),
		wake:       make(chan struct{}, 1),
	}
	s.windowed = o.Link.Window(flow.Live) != nil
	go func() {
		defer close(s.done)
		s.run(ctx)
		s.writer.lock <- struct{}{} // the record now belongs to the next sender
	}()
	return s
}

// errAbandoned is the cause of a stop at which there is nothing to store.
var errAbandoned = errors.New("sender: no longer the leader")

// Stop asks the sender to end. With flush it stores its cursor first, which
// needs the partition's leader. Wait says when it has ended.
func (s *Sender) Stop(flush bool) {
	if flush {
		s.cancel(context.Canceled)
	} else {
		s.cancel(errAbandoned)
	}
}

// Ended reports whether the sender has ended, by itself if it was not asked to:
// then this node leads the partition no more, or the partition has split.
func (s *Sender) Ended() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// Wait returns when the sender has ended.
func (s *Sender) Wait() { <-s.done }

// run ships until ctx ends or this node leads no more.
func (s *Sender) run(ctx context.Context) {
	for {
		err := s.follow(ctx)
		if ctx.Err() != nil {
			break
		}
		s.fail(err)
		if kind := storage.KindOf(err); kind == storage.NotLeader || kind == storage.WrongPartition {
			return
		}
		s.options.Logger.Warn("sender: replication interrupted, will retry", "error", err)
		if !loop.Sleep(ctx, retryEvery) {
			break
		}
	}
	if errors.Is(context.Cause(ctx), errAbandoned) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
	defer cancel()
	s.takeVerdicts()
	if err := s.flush(ctx); err != nil {
		s.options.Logger.Debug("sender: failed to store the cursor while stopping", "error", err)
	}
}

// follow ships from where the consumer stands, until an error or ctx ends it.
func (s *Sender) follow(ctx context.Context) error {
	s.scheduleRollbackCheck(time.Now())
	if err := s.load(ctx, false); err != nil {
		return err
	}
	defer s.releaseAll()
	defer s.checkpoints.abandon()
	for ctx.Err() == nil {
		// Taken before anything is read, so that no change is slept through.
		changed := s.options.Partition.Changed()
		s.takeVerdicts()
		if s.rollbackCheckDue(time.Now()) {
			s.publish() // until it has answered, nobody may count on what it had
			s.releaseAll()
			if err := s.checkRollback(ctx); err != nil {
				return err
			}
		}
		if err := s.takeCheckpoint(ctx); err != nil {
			return err
		}
		now := time.Now()
		s.notePending(now)
		room, again, err := s.fill(now)
		if err != nil {
			return err
		}
		hopeless, err := s.backlogTooLarge()
		if err != nil {
			return err
		}
		if hopeless {
			s.options.Logger.Warn("sender: backlog is too large; switching to a full scan", "after", s.acked.seq)
			s.noteStale(now.Add(-s.oldestAge(s.inherited, s.acked.seq)))
			if err := s.restart(ctx); err != nil {
				return err
			}
			continue
		}
		s.requestCheckpoint(ctx, time.Now())
		if at := s.nextFlush(now); !at.IsZero() && !at.After(now) {
			if err := s.flush(ctx); err != nil {
				return err
			}
		}
		s.publish()
		if !again {
			s.await(ctx, changed, room, now)
		}
	}
	return nil
}

// await waits for anything that gives the sender work.
func (s *Sender) await(ctx context.Context, changed, room <-chan struct{}, filled time.Time) {
	var due <-chan time.Time
	if at := s.nextTime(filled); !at.IsZero() {
		timer := time.NewTimer(time.Until(at))
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-ctx.Done():
	case <-s.wake:
	case <-changed:
	case <-room:
	case <-s.reached:
	case <-due:
	}
}

// nextTime is when there is something to do if nothing happens before, or zero. Flights that were due
// at the last fill wait for the link.
func (s *Sender) nextTime(filled time.Time) time.Time {
	at := earlier(s.nextFlush(filled), s.nextCheckpoint(filled))
	for _, c := range s.cursors() {
		if c != nil {
			at = earlier(at, c.window.nextRetry(filled))
		}
	}
	if s.scanRetryAt.After(filled) {
		at = earlier(at, s.scanRetryAt)
	}
	if s.samplesPending() {
		at = earlier(at, s.checkAt)
	}
	return at
}

// load finds out where to go on, and registers the consumer if there is none. With rewind, it
// ignores what was acknowledged after the last checkpoint.
func (s *Sender) load(ctx context.Context, rewind bool) error {
	consumer, ok, err := s.consumer()
	if err != nil {
		return err
	}
	if !ok {
		register := command.ConsumerChange{Name: s.name, Op: command.Register, State: s.membership.begin(0).encode()}
		if err := s.propose(ctx, register); err != nil {
			return fmt.Errorf("sender: register: %w", err)
		}
		if consumer, ok, err = s.consumer(); err != nil || !ok {
			return fmt.Errorf("sender: consumer %q is missing after registration: %w", s.name, err)
		}
	}
	stored, err := decodeRecord(consumer.Seq, consumer.State)
	p := stored.position
	if err != nil {
		s.options.Logger.Warn("sender: failed to decode the stored cursor; restarting the backfill", "error", err)
	}
	if p.joined.Newer(s.membership.joined(s.options.Remote)) {
		return storage.Errorf(storage.Unavailable, "sender: region %s rejoined at %v, which this node's catalog does not show yet", s.options.Remote, p.joined)
	}
	if stored.guard.selfJoined.Newer(s.membership.joined(s.options.Self)) {
		return storage.Errorf(storage.Unavailable, "sender: this region rejoined at %v, which this node's catalog does not show yet", stored.guard.selfJoined)
	}
	s.durable = p
	s.loadGuard(stored)
	p, known := s.membership.resume(p)
	if err != nil || !known {
		return s.restart(ctx)
	}
	if meta := s.options.Partition.Meta(); p.seq < meta.InheritedSeq && p.seq+1 < meta.FirstSeq {
		s.options.Logger.Warn("sender: backlog was too large for a split; switching to a full scan", "after", p.seq)
		s.noteStale(time.Now())
		return s.restart(ctx)
	}
	if ahead, ok := s.membership.resume(stored.ahead); ok && !rewind && s.guarded() && ahead.seq >= p.seq {
		p = ahead
	}
	if s.inherited, err = s.readInherited(p.seq); err != nil {
		return err
	}
	p.held = s.ownSamples(p.held)
	s.moveTo(p)
	if age := s.oldestAge(s.inherited, p.seq); age > 0 {
		s.pending = pendingMark{s.inherited.skipForeign(p.seq) + 1, time.Now().Add(-age)}
	}
	if p.phase == Scan && s.membership.members[s.options.Remote].Status == catalog.ReplicaActive {
		s.noteStale(time.Now())
	}
	return nil
}

func (s *Sender) consumer() (machine.ConsumerState, bool, error) {
	consumers, err := s.options.Partition.Consumers()
	if err != nil {
		return machine.ConsumerState{}, false, fmt.Errorf("sender: consumers: %w", err)
	}
	c, ok := consumers[s.name]
	return c, ok, nil
}

// restart begins again with a scan. The consumer stays registered all the
// while: without one, deletes would leave no tombstones.
func (s *Sender) restart(ctx context.Context) error {
	s.moveTo(s.membership.begin(s.options.Partition.Head()))
	if err := s.store(ctx, s.acked); err != nil {
		return fmt.Errorf("sender: restart the backfill: %w", err)
	}
	return nil
}

// noteStale records that the region lacks changes from a time on, which the scan will deliver.
func (s *Sender) noteStale(since time.Time) { s.staleSince = earlier(s.staleSince, since) }

func (s *Sender) setAcked(p position) {
	if p.phase != Feed || s.acked.phase != Feed {
		s.goal, s.goalSince, s.caughtUp = s.options.Partition.Head(), time.Now(), false
	}
	if s.acked = p; p.phase != Scan {
		s.staleSince = time.Time{}
	}
	if p.seq >= s.inherited.last {
		s.inherited = inheritedLog{}
	}
	if s.aheadAt.IsZero() && p != s.durable {
		s.aheadAt = time.Now().Add(2 * s.flushInterval())
	}
	s.scheduleFlush()
}
