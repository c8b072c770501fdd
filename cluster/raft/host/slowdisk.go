package host

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage"
)

// A commit waits for the leader's disk, but not for that of a slow follower. A node with a slow
// disk therefore gives up its leaderships (see package rebalance) and accepts no transfer. It sets
// Status.SlowDisk, which every transfer asks for first, so no other message is needed.

// slowTTL is how long another node's report of a slow disk is remembered.
const slowTTL = 10 * time.Second

// ErrSlowDisk is why a peer is not made the leader.
var ErrSlowDisk error = storage.Errorf(storage.Unavailable, "host: the peer's disk is slow")

// watchLatency probes the log's disk and logs changes. It has its own goroutine because a probe
// takes as long as the disk does.
func (s *diskMonitor) watchLatency() {
	log, logger := s.host.opts.Log, s.host.opts.Logger
	var slow, failing bool
	for range loop.Ticks(s.ctx, diskCheckInterval) {
		if err := log.Probe(); err != nil && !failing {
			failing = true
			logger.Warn("failed to measure the latency of the disk; only writes will show whether it is slow", "error", err)
		}
		now := log.Latency()
		if now.Slow && !slow {
			logger.Warn("the disk is slow: moving leaderships to nodes with healthy disks", "fsync", now.Last)
		} else if slow && !now.Slow {
			logger.Info("the disk is no longer slow", "fsync", now.Last)
		}
		slow = now.Slow
	}
}

// DiskLatency describes the recent syncs of this node's log.
func (h *Host) DiskLatency() wal.Latency { return h.opts.Log.Latency() }

// SlowNode reports whether this node's disk is slow, or another node has recently set Status.SlowDisk.
func (h *Host) SlowNode(node cluster.NodeID) bool {
	if node == h.opts.Node {
		return h.DiskLatency().Slow
	}
	h.space.mu.Lock()
	defer h.space.mu.Unlock()
	return time.Since(h.space.mu.slow[node]) < slowTTL
}

func (s *diskMonitor) noteSlow(node cluster.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.slow[node] = time.Now()
}

// refuseIfSlow turns down a leadership transfer to a slow disk.
func (h *Host) refuseIfSlow(request any, self cluster.PeerID) error {
	if r, ok := request.(*raft.TimeoutNowRequest); ok && string(r.ID) != self.String() && h.DiskLatency().Slow {
		return ErrSlowDisk
	}
	return nil
}
