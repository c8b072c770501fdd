package machine

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// FencePrefix begins the name of a consumer that is a write fence. While one is registered, the
// partition refuses client writes and new transaction locks. It still serves reads, merges
// changes from other regions, and finishes transactions that already hold locks.
//
// A fence is sealed by registering it while no item is locked. Only then does it take the State
// given, and its Seq is at or after the last change that a client can have made. A fence does
// not hold back the trimming of the change log. It requires command.VersionFences.
const FencePrefix = "fence:"

// HandoverFencePrefix begins the name of a fence on a partition that may be destroyed once it is
// sealed. It is not sealed while other partitions still need one of its commit records.
const HandoverFencePrefix = FencePrefix + "handover:"

// moveFencePrefix is like HandoverFencePrefix for a table that moves into its last region. A router
// recognizes its refusals by their kind, ResourceNotFound, and repeats the requests there.
const moveFencePrefix = FencePrefix + "move:"

func isHandover(name string) bool {
	return strings.HasPrefix(name, HandoverFencePrefix) || strings.HasPrefix(name, moveFencePrefix)
}

// RecoveryFence preserves what a partition knows of transactions after a forced recovery, until that has
// been compared with the other partitions. No transaction is aborted and no outcome is deleted meanwhile.
// It requires command.VersionStrongExtensions.
const RecoveryFence = FencePrefix + "recovery"

// Recovering reports whether the partition has the RecoveryFence.
func (p *Partition) Recovering() bool {
	_, ok := (*p.consumers.Load())[RecoveryFence]
	return ok
}

// BeginRecovery returns the command that sets the RecoveryFence. It must be the first after the surviving log.
func (p *Partition) BeginRecovery() command.Command {
	clock := binary.AppendUvarint(nil, uint64(p.CommitClock()))
	return command.Command{Kind: command.Consumer, Consumer: command.ConsumerChange{Op: command.Register, Name: RecoveryFence, State: clock}}
}

func errRecovering() *storage.Error {
	return storage.Errorf(storage.Unavailable, "the table's transactions are being checked after a forced recovery")
}

// ReadFencePrefix begins the name of a fence that also refuses Get, GetAll and Page. It marks a
// partition whose items may have changed elsewhere.
const ReadFencePrefix = FencePrefix + "read:"

// ReadOnlyFencePrefix begins the name of a fence that may stay for good. It refuses only puts, updates
// and deletes, with its State as the message, and is never sealed. The partition can still split, and
// its children inherit the fence.
const ReadOnlyFencePrefix = FencePrefix + "readonly:"

// ReadOnlyFences returns the names of the partition's read-only fences.
func (p *Partition) ReadOnlyFences() (names []string) {
	for name := range *p.consumers.Load() {
		if strings.HasPrefix(name, ReadOnlyFencePrefix) {
			names = append(names, name)
		}
	}
	return names
}

// noteFences derives the effect of the fences from the consumers. A read fence takes effect before
// the commit, for which consistent reads wait.
func (a *applier) noteFences() {
	a.fenced, a.handingOver, a.readOnly = a.meta.Emptied, false, ""
	_, a.recovering = a.consumers[RecoveryFence]
	reads := a.meta.Emptied
	var epochs []command.ClientEpoch
	for name := range a.consumers {
		if least, ok := parseEpochFence(name); ok {
			epochs = append(epochs, least)
		} else if strings.HasPrefix(name, ReadOnlyFencePrefix) {
			a.readOnly = max(a.readOnly, name)
		} else if isFence(name) {
			a.fenced, reads = true, reads || strings.HasPrefix(name, ReadFencePrefix)
			a.handingOver = a.handingOver || isHandover(name)
		}
	}
	a.p.readFenced.Store(reads)
	a.p.leastEpochs.Store(&epochs)
}

// refuseReadOnly returns the error of a command that a read-only fence refuses, or nil.
func (a *applier) refuseReadOnly(c *command.Command) *storage.Error {
	if err := a.p.CheckEpoch(c.Epoch); err != nil {
		return err
	}
	if a.readOnly == "" || c.Kind >= command.Check && !slices.ContainsFunc(c.Ops, func(op command.Command) bool { return op.Kind < command.Check }) {
		return nil
	}
	return &storage.Error{Kind: storage.ReadOnly, Message: string(a.consumers[a.readOnly].State)}
}

// emptiesFenced reports whether c is the leader's own deletion behind a read fence. That fence
// stays while the partition is emptied. Commands of clients always have a session.
func (a *applier) emptiesFenced(c *command.Command) bool {
	return c.Kind == command.Delete && c.Request.Session == 0 && a.p.readFenced.Load()
}

func isFence(name string) bool { return strings.HasPrefix(name, FencePrefix) }

// errFenced is what DynamoDB answers for a table that is being deleted.
func errFenced() *storage.Error {
	return storage.Errorf(storage.ResourceNotFound, "Requested resource not found")
}

// refuseWrite is the error of a fenced write. A table outlives a handover, so clients may retry.
func (a *applier) refuseWrite() *storage.Error {
	if a.recovering {
		return errRecovering()
	}
	for name := range a.consumers {
		if strings.HasPrefix(name, HandoverFencePrefix) {
			return storage.Errorf(storage.Unavailable, "the table is moving to other partitions")
		}
	}
	return errFenced()
}

// fence registers a fence, and seals it if no item is locked.
func (a *applier) fence(c *command.ConsumerChange, res *command.Result) ConsumerState {
	clusterVersion, readOnly := command.VersionFences, strings.HasPrefix(c.Name, ReadOnlyFencePrefix)
	if readOnly {
		clusterVersion = command.VersionReadOnlyFences
	}
	if a.level < clusterVersion {
		res.Err = storage.Errorf(storage.Unavailable, "a write fence requires cluster version %d", clusterVersion)
		return ConsumerState{}
	}
	fence := ConsumerState{Seq: a.meta.NextSeq - 1}
	if readOnly || c.Name == RecoveryFence || len(a.locks.items) == 0 && (len(a.locks.commitRecords) == 0 || !isHandover(c.Name)) {
		fence.State = slices.Clone(c.State)
	}
	a.setConsumer(c.Name, fence, res)
	return fence
}
