package split

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage"
)

// maxStaleness is how long ago a peer that picks a key may have heard from its leader.
const maxStaleness = 10 * time.Second

// electionWait is how long the start of a split waits for its group to have a leader.
const electionWait = 5 * time.Second

// Begin records the intent to split a group at key or, if key is nil, at the key that halves its data.
// It returns the group's record with the intent.
func (s *Splitter) Begin(ctx context.Context, id cluster.GroupID, key []byte, reason catalog.SplitReason) (*catalog.Partition, error) {
	if key == nil {
		var err error
		if key, err = s.awaitKey(ctx, id, reason); err != nil {
			return nil, err
		}
	}
	now, err := s.opts.Now()
	if err != nil {
		return nil, err
	}
	var parent *catalog.Partition
	err = s.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		if err := t.BeginSplit(id, key, reason, now.UnixMilli()); err != nil {
			return err
		}
		parent = t.WrittenPartition(id)
		return checkQuota(s.opts.Quotas, t.State(), parent)
	})
	if err != nil {
		return nil, err
	}
	return parent, nil
}

// checkQuota returns an error if the owner of a partition may not have another one. quotas may be nil.
func checkQuota(quotas catalog.Quotas, s *catalog.State, p *catalog.Partition) error {
	if table, ok := s.TableByID(p.TableID); ok && quotas != nil {
		return quotas.AdmitPartitions(s, table, 1)
	}
	return nil
}

// Split is Begin followed by Await.
func (s *Splitter) Split(ctx context.Context, id cluster.GroupID, key []byte, reason catalog.SplitReason) (*catalog.Partition, error) {
	parent, err := s.Begin(ctx, id, key, reason)
	if err != nil {
		return nil, err
	}
	return parent, s.Await(ctx, parent)
}

// Await returns nil once this node's catalog has the children of a split that Begin returned.
// The error is storage.Unavailable if the split was canceled, and storage.ResourceNotFound if the table
// was deleted. The split continues if ctx ends.
func (s *Splitter) Await(ctx context.Context, parent *catalog.Partition) error {
	same := func(p *catalog.Partition) bool { return p.Split != nil && p.Split.Left == parent.Split.Left }
	if p := s.opts.Catalog.State().Groups[parent.Group]; p == nil || !same(p) {
		if err := s.opts.Catalog.Refresh(ctx); err != nil { // another node may have begun the split
			return err
		}
	}
	state, err := s.opts.Catalog.Await(ctx, func(state *catalog.State) bool {
		p := state.Groups[parent.Group]
		return state.Revision > 0 && (p == nil || !same(p) || p.Retired())
	})
	if err != nil {
		return fmt.Errorf("wait for the split of partition %v: %w", parent.Group, err)
	}
	p := state.Groups[parent.Group]
	switch {
	case p == nil && state.Groups[parent.Split.Left] == nil:
		return storage.Errorf(storage.ResourceNotFound, "partition %v was deleted during its split", parent.Group)
	case p == nil || same(p):
		return nil
	case p.SplitFailure != "":
		err := storage.Errorf(storage.Unavailable, "the split of partition %v was canceled: %s", parent.Group, p.SplitFailure)
		if strings.Contains(p.SplitFailure, PeersMoving) { // the catalog stores only the text
			return errcode.SplitPeersMoving.Wrap(err)
		}
		return err
	}
	return storage.Errorf(storage.Unavailable, "the split of partition %v was canceled", parent.Group)
}

// awaitKey repeats askForKey for a while, because a group may be electing a leader, as after a restart.
func (s *Splitter) awaitKey(ctx context.Context, id cluster.GroupID, reason catalog.SplitReason) ([]byte, error) {
	for deadline := time.Now().Add(electionWait); ; loop.Sleep(ctx, retryInterval) {
		key, err := s.askForKey(ctx, id, reason)
		if storage.KindOf(err) != storage.Unavailable || ctx.Err() != nil || time.Now().After(deadline) {
			return key, err
		}
	}
}

// askForKey asks the peers of a group in turn, because any of them can estimate the middle.
func (s *Splitter) askForKey(ctx context.Context, id cluster.GroupID, reason catalog.SplitReason) (key []byte, err error) {
	if err := s.opts.Catalog.Refresh(ctx); err != nil {
		return nil, err
	}
	state := s.opts.Catalog.State()
	if err := state.CheckSplit(id); err != nil {
		return nil, err
	}
	if key, err = s.middleKey(id, reason); storage.KindOf(err) != storage.Unavailable {
		return key, err
	}
	for _, peer := range state.Groups[id].Peers {
		key, err = KeyMethod.For(id).Call(ctx, s.opts.Transport, peer.Node, []byte(reason))
		if err == nil || storage.KindOf(err) == storage.Validation {
			break
		}
	}
	return key, err
}

var (
	// KeyMethod sends a catalog.SplitReason, and returns the key.
	KeyMethod = rpc.Method[[]byte, []byte]{Number: transport.SplitKey, Lane: transport.Client, Timeout: stepTimeout}
	// ReadyMethod returns once the node has taken a checkpoint.
	ReadyMethod = rpc.Method[rpc.None, rpc.None]{Number: transport.SplitReady, Lane: transport.Client}
)

// ServeKey answers KeyMethod.
func (s *Splitter) ServeKey(_ cluster.NodeID, id cluster.GroupID, body []byte, reply rpc.Reply[[]byte]) {
	reason := catalog.SplitReason(body)
	s.opts.Go(func(context.Context) { reply(s.middleKey(id, reason)) })
}

// middleKey returns the key that halves the data of the local peer.
func (s *Splitter) middleKey(id cluster.GroupID, reason catalog.SplitReason) ([]byte, error) {
	g, ok := s.opts.Host.Group(id)
	if !ok || !g.Fresh(maxStaleness) {
		return nil, storage.Errorf(storage.Unavailable, "no current peer of partition %v was reached", id)
	}
	key, leftShare, err := g.Machine().SplitKey()
	switch {
	case storage.KindOf(err) == storage.WrongPartition:
		return nil, storage.Errorf(storage.ResourceInUse, "partition %v is already splitting", id)
	case err == nil && reason == catalog.SplitSize && (leftShare == 0 || leftShare == 1):
		return nil, storage.Validationf("The data of partition %v cannot be divided", id)
	}
	return key, err
}

// ServeReady answers ReadyMethod. The checkpoint leaves little for the one that writes wait
// for during the split, and fails on a disk that is too full for it.
func (s *Splitter) ServeReady(_ cluster.NodeID, _ cluster.GroupID, _ rpc.None, reply rpc.Reply[rpc.None]) {
	s.opts.Go(func(ctx context.Context) { reply(rpc.None{}, s.opts.Host.Checkpoint(ctx)) })
}
