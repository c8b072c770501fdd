package machine

import (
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
// not hold back the trimming of the change log. It requires command.SeventhLevel.
const FencePrefix = "fence:"

// HandoverFencePrefix begins the name of a fence on a partition that may be destroyed once it is
// sealed. It is not sealed while other partitions still need one of its commit records.
const HandoverFencePrefix = FencePrefix + "handover:"

// ReadFencePrefix begins the name of a fence that also refuses Get, GetAll and Page. It marks a
// partition whose items may have changed elsewhere.
const ReadFencePrefix = FencePrefix + "read:"

// emptiesFenced reports whether c is the leader's own deletion behind a read fence. That fence
// stays while the partition is emptied. Commands of clients always have a session.
func (a *applier) emptiesFenced(c *command.Command) bool {
	return c.Kind == command.Delete && c.Request.Session == 0 && a.p.readFenced.Load()
}

func hasReadFence(consumers map[string]ConsumerState) bool {
	for name := range consumers {
		if strings.HasPrefix(name, ReadFencePrefix) {
			return true
		}
	}
	return false
}

func isFence(name string) bool { return strings.HasPrefix(name, FencePrefix) }

// errFenced is what DynamoDB answers for a table that is being deleted.
func errFenced() *storage.Error {
	return storage.Errorf(storage.ResourceNotFound, "Requested resource not found")
}

// refuseWrite is the error of a fenced write. A table outlives a handover, so clients may retry.
func (a *applier) refuseWrite() *storage.Error {
	for name := range a.consumers {
		if strings.HasPrefix(name, HandoverFencePrefix) {
			return storage.Errorf(storage.Unavailable, "the table is moving to other partitions")
		}
	}
	return errFenced()
}

// fence registers a fence, and seals it if no item is locked.
func (a *applier) fence(c *command.ConsumerChange, res *command.Result) ConsumerState {
	if a.level < command.SeventhLevel {
		res.Err = storage.Errorf(storage.Unavailable, "a write fence requires cluster version %d", command.SeventhLevel)
		return ConsumerState{}
	}
	fence := ConsumerState{Seq: a.meta.NextSeq - 1}
	if len(a.locks.items) == 0 && (len(a.locks.commitRecords) == 0 || !strings.HasPrefix(c.Name, HandoverFencePrefix)) {
		fence.State = slices.Clone(c.State)
	}
	a.setConsumer(c.Name, fence, res)
	return fence
}

// hasFence reports whether one of the consumers is a fence.
func hasFence(consumers map[string]ConsumerState) bool {
	for name := range consumers {
		if isFence(name) {
			return true
		}
	}
	return false
}
