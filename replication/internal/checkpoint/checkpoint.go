// Package checkpoint helps to detect that a region was restored from older disks. It describes the state of a
// replica by log positions, so that another region can later ask whether the replica still has it. It knows
// neither items nor clocks, and does no I/O. docs/design/replica-lifecycle.md has the protocol.
package checkpoint

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// Checkpoint has the last mark of every partition of a replica. Only the replica's region reads it.
//
//	leaders  u64  identifies the set of processes that led the partitions
//	for each partition, in key order:
//	  start  u32  hash of the start of its key range
//	  mark
type Checkpoint string

// Result compares a replica with an earlier checkpoint. The numbers are sent between regions.
type Result uint32

const (
	// Unsupported says that the region takes no checkpoints.
	Unsupported Result = 0
	// Intact says that the replica has lost nothing, before the checkpoint or since.
	Intact Result = 1
	// Interrupted says that it has everything up to the checkpoint. Other processes lead it now, so it
	// may have been restored from a later snapshot.
	Interrupted Result = 2
	// TooOld says that a partition's history no longer reaches back to the checkpoint.
	TooOld Result = 3
	// RolledBack says that a partition has lost a committed entry.
	RolledBack Result = 4
)

// Partition is the report of a partition's confirmed leader.
type Partition struct {
	Lo []byte `json:"Lo"`
	Hi []byte `json:"Hi"`
	// Process is a random ID that the leader's process has only in memory.
	Process uint64  `json:"Process"`
	History History `json:"History"`
}

func (p Partition) start() uint32 { return uint32(xxhash.Sum64(p.Lo)) }

// Replica lists partitions that cover all keys, in key order.
type Replica []Partition

// Assemble orders reports, or returns false if a key range is missing. It does not use the catalog,
// which learns of a split late.
func Assemble(reports []Partition) (Replica, bool) {
	byStart := make(map[string]Partition, len(reports))
	for _, p := range reports {
		byStart[string(p.Lo)] = p
	}
	var replica Replica
	for p, ok := byStart[""]; ok && len(replica) < len(reports); p, ok = byStart[string(p.Hi)] {
		if replica = append(replica, p); len(p.Hi) == 0 {
			return replica, true
		}
	}
	return nil, false
}

func (r Replica) leaders() (sum uint64) {
	seen := map[uint64]bool{}
	for _, p := range r {
		if !seen[p.Process] {
			seen[p.Process], sum = true, sum+p.Process
		}
	}
	return sum
}

// Checkpoint returns the replica's current checkpoint.
func (r Replica) Checkpoint() Checkpoint {
	b := binary.BigEndian.AppendUint64(nil, r.leaders())
	for _, p := range r {
		b = p.History.last().append(binary.BigEndian.AppendUint32(b, p.start()))
	}
	return Checkpoint(b)
}

// Verify compares the replica with a checkpoint that was complete before the reports were requested.
// The empty checkpoint is always Intact.
func (r Replica) Verify(c Checkpoint) (Result, error) {
	if c == "" {
		return Intact, nil
	}
	type entry struct {
		start uint32
		mark  Mark
	}
	var entries []entry
	in := codec.Reader{Rest: []byte(c)}
	leaders := in.Uint64()
	for len(in.Rest) > 0 && !in.Failed() {
		entries = append(entries, entry{readUint32(&in), readMark(&in)})
	}
	if err := in.Err("replica checkpoint"); err != nil {
		return 0, err
	}
	result := Intact
	if leaders != r.leaders() {
		result = Interrupted
	}
	var mark Mark
	for _, p := range r {
		// A partition without an entry has the same ancestor as the one before it.
		if len(entries) > 0 && entries[0].start == p.start() {
			mark, entries = entries[0].mark, entries[1:]
		}
		result = max(result, p.History.find(mark))
	}
	if len(entries) > 0 {
		return RolledBack, nil // partitions are never merged, so a split was lost
	}
	return result, nil
}
