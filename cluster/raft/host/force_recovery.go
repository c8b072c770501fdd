package host

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Forced recovery restarts a group that has permanently lost its quorum from a single peer.
// Committed writes may be lost, so Options.Survive must approve it.

// Survivor is a peer from which its group can be force-recovered.
type Survivor struct {
	Group cluster.GroupID
	Peer  cluster.PeerID
	// Table is the table ID. It is empty if Nothing is set.
	Table string
	// Parent is the group whose split created this one, or 0.
	Parent cluster.GroupID
	// Last is the index of the newest entry. Written is the timestamp of the newest entry with
	// commands.
	Last    uint64
	Written time.Time
	// Term is the term of the newest entry.
	Term uint64
	// Uninitialized is set if the peer never received its initial state. Behind is set if it is a
	// non-voter that was still catching up.
	Uninitialized, Behind bool
	// Damaged is set if the peer is quarantined or, except in the catalog, outvoted:
	// items may be missing, outdated or undeleted.
	Damaged bool
	// State is the peer's state at its last checkpoint. It is valid only until Survive returns.
	State *machine.Partition
	// Discard may be set by Survive to destroy the peer, if its group continues from another copy.
	Discard bool
	// Fence may be set by Survive to give the partition machine.RecoveryFence.
	Fence bool

	peer  *prepared
	alone bool
}

// forceRecover makes each peer the only member of its group, if Options.Survive approves. The
// peers must not be running. It returns those to start.
func (st *peerStore) forceRecover(peers []prepared) ([]prepared, error) {
	all, err := readSurvivors(peers)
	if err != nil {
		return nil, err
	}
	if err := st.survive(all); err != nil {
		return nil, err
	}
	var kept []prepared
	for _, s := range all {
		if s.Discard {
			s.State.Close()
			err = st.bury(s.Group, s.Peer)
		} else {
			kept, err = append(kept, *s.peer), errors.Join(st.reinstate(s.Group, s.peer.log), unfence(*s.peer), s.forceSingleMember())
		}
		if err != nil {
			return nil, fmt.Errorf("group %v: %w", s.Group, err)
		}
	}
	for _, s := range all {
		if s.Discard || s.Uninitialized {
			continue
		}
		children, err := st.recoverSplit(&s)
		for _, p := range append(children, *s.peer) {
			if err == nil && s.Fence {
				err = appendRecoveryFence(p)
			}
		}
		if err != nil {
			return nil, fmt.Errorf("group %v: %w", s.Group, err)
		}
		kept = append(kept, children...)
	}
	return kept, nil
}

// recoverSplit applies the rest of a survivor's log. If that splits it, the children become single
// members too: started later, they would wait for the lost voters.
func (st *peerStore) recoverSplit(s *Survivor) ([]prepared, error) {
	before := s.State.Meta()
	for index := before.AppliedIndex + 1; index <= s.Last; index++ {
		var l raft.Log
		if err := s.peer.log.GetLog(index, &l); err != nil {
			return nil, err
		}
		if l.Type != raft.LogCommand && l.Type != raft.LogConfiguration {
			continue
		}
		entry := machine.Entry{Index: l.Index, Term: l.Term, Configuration: l.Type == raft.LogConfiguration, Data: l.Data}
		if _, err := s.State.Apply([]machine.Entry{entry}); err != nil {
			return nil, err
		}
	}
	after := s.State.Meta()
	if before.Retired() || !after.Retired() {
		return nil, nil
	}
	ids := childrenOf(after)
	children, err := st.prepareChildren(slices.DeleteFunc(ids[:], st.hasHardState))
	if err != nil {
		return nil, err
	}
	survivors, err := readSurvivors(children)
	for _, child := range survivors {
		err = errors.Join(err, child.forceSingleMember())
	}
	return children, err
}

// appendRecoveryFence adds machine.RecoveryFence to the log of a single member that has applied all its commands.
// It cannot be proposed: a leader's first entry would already advance the clock, and expire the records that it protects.
func appendRecoveryFence(p prepared) error {
	m := p.partition.Meta()
	if m.Retired() || predatesFences(m) || p.partition.Recovering() {
		return nil
	}
	term, _, err := hardState(p.log)
	if err != nil {
		return err
	}
	last, err := p.log.LastIndex()
	if err != nil {
		return err
	}
	fence := p.partition.BeginRecovery()
	batch := command.Batch{Level: m.ClusterVersion, Time: m.MaxTime, WallMillis: m.WallMillis, Commands: [][]byte{fence.Append(nil)}}
	return p.log.StoreLog(&raft.Log{Index: max(last, m.AppliedIndex) + 1, Term: term, Type: raft.LogCommand, Data: batch.Append(nil)})
}

// hasHardState reports whether the local peer of a group has been created completely.
func (st *peerStore) hasHardState(id cluster.GroupID) bool {
	log, ok := st.log.Lookup(id)
	if !ok {
		return false
	}
	_, begun, _ := hardState(log) // prepare reports the error
	return begun
}

// Survivors describes the running peers. It may fail if a log is truncated meanwhile.
func (h *Host) Survivors() ([]Survivor, error) {
	var peers []prepared
	for _, g := range h.Groups() {
		if log, ok := h.opts.Log.Lookup(g.ID()); ok {
			peers = append(peers, prepared{id: g.ID(), self: g.Peer(), log: log, partition: g.Machine()})
		}
	}
	return readSurvivors(peers)
}

func readSurvivors(peers []prepared) ([]Survivor, error) {
	all := make([]Survivor, len(peers))
	for i := range peers {
		all[i] = Survivor{Group: peers[i].id, Peer: peers[i].self, State: peers[i].partition, peer: &peers[i]}
		if err := all[i].read(); err != nil {
			return nil, fmt.Errorf("group %v: %w", peers[i].id, err)
		}
	}
	return all, nil
}

// read scans the unapplied log for the latest membership and the last entry.
func (s *Survivor) read() error {
	meta := s.State.Meta()
	s.Table, s.Last, s.Uninitialized = meta.Table, meta.AppliedIndex, meta.ConfigIndex == 0
	if s.Uninitialized {
		return nil
	}
	// A damaged catalog prevents a recovery, and one that merely differs is better than none.
	s.Damaged = isQuarantined(s.peer.log) || isOutvoted(s.peer.log) && s.Group != cluster.CatalogGroup
	s.Parent = cluster.GroupID(meta.Parent)
	s.Term, s.Written = meta.AppliedTerm, time.UnixMilli(meta.MaxTime.Millis())
	members := raft.DecodeConfiguration(meta.Config)
	last, err := s.peer.log.LastIndex()
	if err != nil {
		return err
	}
	for s.Last < last {
		var entry raft.Log
		if err := s.peer.log.GetLog(s.Last+1, &entry); err != nil {
			return err
		}
		s.Last, s.Term = s.Last+1, entry.Term
		switch entry.Type {
		case raft.LogConfiguration:
			members = raft.DecodeConfiguration(entry.Data)
		case raft.LogCommand:
			batch, err := command.DecodeBatch(entry.Data)
			if err != nil {
				return fmt.Errorf("entry %d: %w", s.Last, err)
			}
			if len(batch.Commands) > 0 {
				s.Written = time.UnixMilli(batch.Time.Millis())
			}
		}
	}
	s.Behind = true
	for _, server := range members.Servers {
		if server.ID == raft.ServerID(s.Peer.String()) && server.Suffrage == raft.Voter {
			s.Behind, s.alone = false, len(members.Servers) == 1
		}
	}
	return nil
}

// forceSingleMember appends a configuration with this peer as the only member. All earlier entries
// commit once the peer leads. It does nothing if the peer is already alone, so an
// interrupted recovery can be repeated.
func (s *Survivor) forceSingleMember() error {
	if s.alone || s.Uninitialized {
		return nil
	}
	log := s.peer.log
	term, begun, err := hardState(log)
	if err != nil {
		return err
	}
	if !begun {
		return storage.Errorf(storage.Corrupt, "peer %v has no hard state", s.Peer)
	}
	// Use a new term, because no previous leader wrote this entry.
	if err := log.SetUint64(keyCurrentTerm, term+1); err != nil {
		return err
	}
	return log.StoreLog(&raft.Log{
		Index: s.Last + 1, Term: term + 1, Type: raft.LogConfiguration,
		Data: group.EncodeConfiguration([]cluster.PeerID{s.Peer}),
	})
}
