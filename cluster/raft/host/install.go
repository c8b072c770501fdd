package host

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A peer that lags behind its leader's log gets the leader's state. Raft would
// receive it on its main loop, and end up in an endless loop where the peer's
// log diverges (hashicorp/raft #697), so the state travels beside raft and the
// peer's raft is started anew on it:
//
//  1. The receiver fills a new keyspace while its raft runs on as a follower.
//     An interrupted transfer continues in the same keyspace.
//  2. It stops raft, and looks again whether the snapshot is still needed.
//  3. It makes the leader's term durable, for the state holds its entries.
//  4. One commit swaps the keyspaces and marks the peer as Installed; a
//     checkpoint makes that durable.
//  5. The log is reset to continue the state, the mark is cleared, a checkpoint
//     makes that durable, and raft starts.
//
// A crash before the checkpoint of step 4 leaves the old peer, and one after it
// a marked peer, for which load repeats step 5. Nothing that the peer has
// acknowledged is lost: either its log has no entry where the snapshot ends, or
// another leader's entry, and then nothing from there on was ever committed. Only a
// peer that has surrendered (divergence.go) gives up what it had.

// offer is the header of a snapshot, with numbers as unsigned varints. Versions 2 to 4 are
// resumable. Only a node of 1.0.0 that has yet to learn of its region's migration sends version 1.
//
//	version 1 | group | replica of the receiver | term of the leader | the machine's header
//	version 2 | group | replica of the receiver | term of the leader | first chunk | the machine's header
//	version 3 | group | replica of the receiver | term of the leader | first chunk | term history | journal bytes | the machine's header
//	version 4 | as version 3, with the saved percentage after the journal bytes
type offer struct {
	group     cluster.GroupID
	replica   uint64
	term      uint64
	resumable bool
	// first is the number of the first chunk that follows. If the receiver expects another, it
	// answers with that number.
	first   uint32
	history group.TermHistory
	// journalBytes is the part of the snapshot that the machine's header does not count.
	journalBytes uint64
	// savedPercent is how much disk space compression saves in the sender's store.
	savedPercent uint64
	machine      []byte
}

// size estimates the snapshot with the given metadata.
func (o *offer) size(meta layout.Meta) uint64 { return meta.EstimatedSize() + o.journalBytes }

const (
	offerVersion   = 1
	offerResumable = 2
	offerHistory   = 3
	offerSavings   = 4
	// askPosition is an offer.first that no receiver expects.
	askPosition = math.MaxUint32
	// checkpointBytes is after how much of a snapshot the receiver requests a checkpoint. It bounds
	// what is sent again after a crash.
	checkpointBytes = 128 << 20
)

func (o *offer) append(dst []byte) []byte {
	version := byte(offerVersion)
	if o.resumable {
		version = offerResumable
	}
	if len(o.history) > 0 || o.journalBytes > 0 {
		version = offerHistory
	}
	if o.savedPercent > 0 {
		version = offerSavings
	}
	dst = append(dst, version)
	dst = binary.AppendUvarint(dst, uint64(o.group))
	dst = binary.AppendUvarint(dst, o.replica)
	dst = binary.AppendUvarint(dst, o.term)
	if o.resumable {
		dst = binary.AppendUvarint(dst, uint64(o.first))
	}
	if version >= offerHistory {
		dst = binary.AppendUvarint(o.history.Append(dst), o.journalBytes)
	}
	if version >= offerSavings {
		dst = binary.AppendUvarint(dst, o.savedPercent)
	}
	return append(dst, o.machine...)
}

func decodeOffer(b []byte) (offer, error) {
	if len(b) == 0 || b[0] < offerVersion || b[0] > offerSavings {
		return offer{}, storage.Errorf(storage.Corrupt, "host: unknown snapshot format")
	}
	r := codec.Reader{Rest: b[1:]}
	o := offer{group: cluster.GroupID(r.Uvarint()), replica: r.Uvarint(), term: r.Uvarint(), resumable: b[0] >= offerResumable}
	if o.resumable {
		o.first = uint32(r.Uvarint())
	}
	if b[0] >= offerHistory {
		o.history = group.ReadTermHistory(&r)
		o.journalBytes = r.Uvarint()
	}
	if b[0] >= offerSavings {
		o.savedPercent = min(r.Uvarint(), 99)
	}
	o.machine = r.Rest
	return o, r.Err(message)
}

// installReply is the answer to a snapshot: the receiver's term, and 1 for success. If a resumable
// offer starts at the wrong chunk, the number of the expected one follows.
type installReply struct {
	raft.InstallSnapshotResponse
	incomplete bool
	next       uint32
}

func appendInstallReply(term uint64, success bool) []byte {
	b := binary.AppendUvarint(nil, term)
	if success {
		return append(b, 1)
	}
	return append(b, 0)
}

func decodeInstallReply(b []byte) (installReply, error) {
	r := codec.Reader{Rest: b}
	var reply installReply
	reply.Term, reply.Success = r.Uvarint(), r.Uvarint() == 1
	if reply.incomplete = len(r.Rest) > 0; reply.incomplete {
		reply.next = uint32(r.Uvarint())
	}
	return reply, r.Err(message)
}

// snapshotReceiver decides whether a peer needs a snapshot, and stores its chunks (step 1).
type snapshotReceiver struct {
	peers       *peerSet
	guards      *guardSet
	engine      *engine.Engine
	log         *wal.Log
	registry    *machine.Registry
	checkpoints *checkpointer
	sweeps      *sweeper
	bandwidth   *Bandwidth
	// space is Host.Space, and replace is Host.replace, which does the other steps.
	space   func() (engine.Space, engine.SpaceState)
	replace func(offer, *group.Group, *wal.GroupLog, *keyspace.Installer) ([]byte, error)
	logger  *slog.Logger

	slots    snapshotSlots
	partials *partials
	// These are the values of SnapshotStats.
	received, resumed, installed atomic.Uint64
	// refusedAt maps a cluster.GroupID to the time at which its snapshot was last refused for lack of space.
	refusedAt sync.Map
}

// receiveSnapshot is the transport's SnapshotHandler.
func (r *snapshotReceiver) receiveSnapshot(ctx context.Context, from cluster.NodeID, header []byte, next func() ([]byte, error)) ([]byte, error) {
	o, err := decodeOffer(header)
	if err != nil {
		return nil, err
	}
	meta, err := keyspace.DecodeHeader(o.machine)
	if err != nil {
		return nil, err
	}
	slots := r.slots.of(o.group, o.size(meta))
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	default:
		return nil, storage.Errorf(storage.Unavailable, "host: too many concurrent incoming snapshots")
	}
	s, err := r.peers.slot(o.group)
	if err != nil {
		return nil, err
	}
	if !s.install.TryLock() {
		return nil, storage.Errorf(storage.Unavailable, "host: already receiving a snapshot of group %v", o.group)
	}
	defer s.install.Unlock()

	g, ok := r.peers.get(o.group)
	if !ok || g.Peer().Replica != o.replica {
		return nil, storage.Errorf(storage.Unavailable, "host: peer %d of group %v is not running here", o.replica, o.group)
	}
	answer, err := r.receive(ctx, o, s, g, next)
	if errors.Is(err, keyspace.ErrSenderDamaged) && s.damagedSender.Swap(&from) == nil {
		r.logger.Error("refusing the leader's snapshots", "group", o.group, "peer_node", from, "error", err)
	}
	if err != nil {
		return nil, fmt.Errorf("host: receive snapshot of group %v: %w", o.group, err)
	}
	return answer, nil
}

// receive fills an installer and puts it in place of g. The caller holds s.install.
func (r *snapshotReceiver) receive(ctx context.Context, o offer, s *slot, g *group.Group, next func() ([]byte, error)) ([]byte, error) {
	log, ok := r.log.Lookup(o.group)
	if !ok {
		return nil, storage.Errorf(storage.Internal, "no log")
	}
	if time.Since(s.outOfSpace) < noSpacePause {
		return nil, r.refuseForSpace(o.group, "the previous attempt ran out of it")
	}
	if s.outOfSpaceAgain && time.Since(s.outOfSpace) < savingsDoubt {
		o.savedPercent = 0
	}
	if _, room := r.space(); room == engine.Full {
		return nil, r.refuseForSpace(o.group, "the disk is full")
	}
	// A deposed leader must not displace the incomplete snapshot of its successor.
	if term, err := log.GetUint64(keyCurrentTerm); err == nil && o.term < term {
		return appendInstallReply(term, false), nil
	}
	installer, err := r.installer(o)
	if err != nil {
		return nil, err
	}
	defer r.sweeps.wake() // for what was replaced or, after Abort, what came
	defer installer.Abort()
	needed, answer, err := r.judge(o, installer.Meta(), g, log)
	if err != nil || !needed {
		return answer, err
	}
	if err := r.checkSpace(o, installer); err != nil {
		return nil, err
	}
	r.refusedAt.Delete(o.group)
	if o.first != installer.Next() {
		answer = binary.AppendUvarint(appendInstallReply(o.term, false), uint64(installer.Next()))
		r.partials.suspend(o.group, installer)
		return answer, nil
	}
	if o.first > 0 {
		r.resumed.Add(1)
		r.logger.Info("resuming a snapshot", "group", o.group, "receivedMiB", installer.Received()>>20)
	}
	s.filling.Store(true)
	defer s.filling.Store(false)
	if err := r.fill(ctx, o, s, installer, next); err != nil {
		return nil, err
	}
	leave, err := r.peers.enter(o.group)
	if err != nil {
		return nil, err
	}
	defer leave()
	answer, err = r.replace(o, g, log, installer)
	if err == nil {
		s.damagedSender.Store(nil)
		r.installed.Add(1)
		r.logger.Info("installed a snapshot to catch up past the compacted log",
			"group", o.group, "index", installer.Meta().AppliedIndex)
	}
	return answer, err
}

func (r *snapshotReceiver) installer(o offer) (*keyspace.Installer, error) {
	if o.resumable {
		return r.registry.Resume(uint64(o.group), o.term, o.machine)
	}
	return r.registry.Install(uint64(o.group), o.machine)
}

// fill adds the incoming chunks. It suspends the installer if the stream breaks.
func (r *snapshotReceiver) fill(ctx context.Context, o offer, s *slot, installer *keyspace.Installer, next func() ([]byte, error)) error {
	s.spoiled.Store(false) // Quarantine sets it again if it was meant for this installation
	for checkpointed := installer.Received(); ; {
		if s.spoiled.Load() {
			return storage.Errorf(storage.Unavailable, "a damaged file holds a part of the incomplete snapshot")
		}
		chunk, err := next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = r.bandwidth.in.wait(ctx, len(chunk))
		}
		if err != nil {
			_ = installer.Flush() // otherwise the next attempt starts at an earlier chunk
			r.partials.suspend(o.group, installer)
			return err
		}
		r.received.Add(uint64(len(chunk)))
		if err := installer.Add(chunk); err != nil {
			return err
		}
		if err := r.checkSpace(o, installer); err != nil {
			s.outOfSpace, s.outOfSpaceAgain = time.Now(), time.Since(s.outOfSpace) < savingsDoubt
			r.logger.Warn("discarded an incomplete snapshot", "group", o.group, "reason", err, "receivedMiB", installer.Received()>>20)
			return err
		}
		if installer.Received()-checkpointed >= checkpointBytes {
			checkpointed = installer.Received()
			r.checkpoints.request()
		}
	}
}

// hardLog is what judge needs of a peer's log.
type hardLog interface {
	raft.LogStore
	GetUint64(key []byte) (uint64, error)
}

// judge decides whether a snapshot is needed by a peer.
func (r *snapshotReceiver) judge(o offer, snapshot layout.Meta, g *group.Group, log hardLog) (needed bool, answer []byte, err error) {
	if g.Withheld() {
		return r.judgeAsOutvoted(o, snapshot, g.Machine().Meta(), log)
	}
	stage := notDiverged
	if p := r.guards.of(o.group); p != nil {
		stage = p.stage.Load()
	}
	if stage == diverged {
		return false, nil, errDiverged // what the peer holds is still to be given back
	}
	if index, lost := o.contradicts(snapshot, g); lost && stage == notDiverged {
		r.guards.markDiverged(o.group, index)
		return false, nil, errDiverged
	}
	needed, answer, err = judge(o, snapshot, g.Machine().Meta(), log, stage == awaitingSnapshot)
	if errors.Is(err, errDiverged) {
		r.guards.markDiverged(o.group, snapshot.AppliedIndex)
	}
	return needed, answer, err
}

// judge decides whether a snapshot is needed by a peer with this state and log,
// and if not, how to answer. The peer needs none that is from an older term, or
// that ends with an entry which it has applied or has in its log. The latter is
// reported as success: whatever the leader has from there on may follow. A peer that
// has applied another entry there holds what its group has lost. One that has
// surrendered needs any.
func judge(o offer, snapshot, own layout.Meta, log hardLog, surrendered bool) (needed bool, answer []byte, err error) {
	term, err := log.GetUint64(keyCurrentTerm)
	if err != nil {
		return false, nil, fmt.Errorf("read the current term: %w", err)
	}
	if o.term < term || surrendered {
		return o.term >= term, appendInstallReply(term, false), nil
	}
	applied := snapshot.AppliedIndex <= own.AppliedIndex
	has, known, err := termAt(snapshot.AppliedIndex, own, log)
	switch {
	case err != nil:
		return false, nil, err
	case applied && known && has != snapshot.AppliedTerm:
		return false, nil, errDiverged
	case applied || known && has == snapshot.AppliedTerm:
		return false, appendInstallReply(term, true), nil
	}
	return true, nil, nil
}

// termAt is the term of a peer's entry, and whether it is known.
func termAt(index uint64, own layout.Meta, log hardLog) (term uint64, known bool, err error) {
	if index == own.AppliedIndex {
		return own.AppliedTerm, true, nil
	}
	var entry raft.Log
	switch err := log.GetLog(index, &entry); err {
	case nil:
		return entry.Term, true, nil
	case raft.ErrLogNotFound:
		return 0, false, nil
	default:
		return 0, false, fmt.Errorf("read entry %d: %w", index, err)
	}
}
