package sender

import (
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// defaultBacklog is the default of Options.MaxBacklog. A backlog below minBacklog is not
	// worth replacing with a scan.
	defaultBacklog = 1 << 30
	minBacklog     = 16 << 20
	// changeBytes is the change log's overhead per record.
	changeBytes = 32
	// The backlog is estimated from its first measureChanges changes, at most once per measureEvery.
	measureEvery   = time.Second
	measureChanges = 256
)

// backlogTooLarge reports whether the backlog is larger than a full scan, or the changes that are
// kept exceed Options.MaxBacklog. Only the latter makes a scan that has begun start over.
func (s *Sender) backlogTooLarge() (bool, error) {
	kept := int64(s.options.Partition.Head() - s.acked.seq)
	unsent, scan := kept-int64(s.recentAcked()), max(minBacklog, s.options.Partition.ScanBytes())
	from := s.acked.seq
	if s.checkpoints.failure != "" { // the stored cursor cannot follow, and keeps the log
		from = s.durable.seq
		kept += int64(s.acked.seq - from)
	}
	exceeds := func(perChange int64) bool {
		return kept*perChange > s.options.MaxBacklog || s.acked.after == "" && unsent*perChange > scan
	}
	now := time.Now()
	if !exceeds(command.MaxKeySize) || now.Sub(s.measured) < measureEvery {
		return false, nil
	}
	s.measured = now
	first, err := s.options.Partition.Changes(from, measureChanges)
	if err != nil {
		return false, fmt.Errorf("sender: measure the backlog: %w", err)
	}
	bytes := 0
	for i := range first {
		bytes += len(first[i].Append(nil)) + changeBytes
	}
	return exceeds(int64(bytes / max(len(first), 1))), nil
}

// recentAcked counts the changes that have passed the backlog and are acknowledged.
func (s *Sender) recentAcked() uint64 {
	if s.recent == nil {
		return 0
	}
	return s.recent.acked.seq - s.changes.end
}
