package group

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// VoterSpace describes the free space on the disks of a group's voters.
type VoterSpace struct {
	// Tight means that no quorum has enough free space. As leader, this peer accepts commands that free space and
	// refuses those that add data.
	Tight bool
	// Waiting means that a quorum may have free space but cannot be used yet: one of its peers does not respond, or
	// this peer is full and has not transferred leadership. It acts like Tight, with a retryable error. Tight takes
	// precedence.
	Waiting bool
	// LocalFull means that this peer's disk is full and a quorum of other peers has free space. This peer accepts no
	// more entries, and catches up once space is freed.
	LocalFull bool
	// NoClaims is Tight for the system table, which refuses only the token claims of transactions that add data.
	NoClaims bool
}

// SetVoterSpace updates the group's write limits for the free space that r describes.
func (g *Group) SetVoterSpace(r VoterSpace) {
	switch {
	case r.Tight:
		g.queue.refuseGrowth(errNoSpace)
	case r.Waiting:
		g.queue.refuseGrowth(errWaitingForSpace)
	default:
		g.queue.refuseGrowth(nil)
	}
	g.queue.noClaims.Store(r.NoClaims)
	g.log.away.Store(r.LocalFull)
}

// AcceptsGrowth reports whether this peer, as leader, accepts commands that add data.
func (g *Group) AcceptsGrowth() bool {
	g.queue.mu.Lock()
	defer g.queue.mu.Unlock()
	return g.queue.mu.noGrowth == nil
}

// OutOfSpace reports whether growth is refused until space is freed, and not merely until a peer
// with free space is available.
func (g *Group) OutOfSpace() bool {
	g.queue.mu.Lock()
	defer g.queue.mu.Unlock()
	return g.queue.mu.noGrowth == errNoSpace
}

// errNoSpace is the error for commands that add data while the disks are full.
var errNoSpace = storage.Errorf(storage.Full,
	"The disks that hold this item are nearly full: reads and deletes still work, and writes resume when space is freed. An operator can free the space of stream records with roundtable purge")

// errWaitingForSpace is the error for VoterSpace.Waiting.
var errWaitingForSpace = storage.Errorf(storage.Unavailable,
	"a disk of this partition is nearly full, and a quorum of nodes with free space is not available yet")

// grows reports whether an encoded command may make the state larger. Whether an item
// is replaced by a smaller one would only be known after it was evaluated.
func grows(cmd []byte) bool {
	c, err := command.Decode(cmd)
	return err == nil && makesLarger(c)
}

func makesLarger(c *command.Command) bool {
	switch c.Kind {
	case command.Put, command.Update:
		return true
	case command.Merge:
		return c.Item != nil
	case command.CancelToken:
		// Otherwise each refused transaction would add a record. One with an ID has had its locks admitted.
		return c.Txn.ID == command.TxnID{}
	case command.ClaimToken:
		return !c.Txn.Force
	case command.Import:
		return c.Import.Next.Step > 0 && !c.Import.Urgent
	case command.Load:
		return !c.Load.End
	case command.UpdateIndex:
		return c.Index.Backfills() // the table has already accepted the other changes
	case command.Transact:
		for i := range c.Ops {
			if makesLarger(&c.Ops[i]) {
				return true
			}
		}
	}
	return false
}

// errAway is the error that Raft gets while this peer refuses entries. The leader retries every few seconds.
var errAway = errors.New("the disk of this node is full: Raft entries are refused until space is freed")

// AdmitAppend fails a leader's request with entries while the disk refuses them. If Raft rejected
// it instead, the leader would go back by one entry with each retry, until it needed a snapshot,
// which a full disk refuses too. It does not block.
func (g *Group) AdmitAppend(req *raft.AppendEntriesRequest) error {
	if len(req.Entries) > 0 && g.refusesEntries() {
		return storage.Errorf(storage.Full, "%w", errAway)
	}
	return nil
}

// refusesEntries reports whether this peer currently refuses a leader's entries. Raft's main loop calls it. The
// check uses Raft's current state, so it applies as soon as a leader becomes a follower.
func (g *Group) refusesEntries() bool {
	if !g.log.away.Load() {
		return false
	}
	select {
	case <-g.started:
		return g.raft.State() == raft.Follower
	default:
		return false
	}
}
