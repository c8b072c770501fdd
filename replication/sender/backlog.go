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

// backlogTooLarge reports whether the backlog is larger than a full scan or than
// Options.MaxBacklog. A scan that is making progress is never restarted.
func (s *Sender) backlogTooLarge(stuck bool) (bool, error) {
	if s.acked.phase != Feed && !(stuck && s.window.empty()) {
		return false, nil
	}
	waiting := int64(s.options.Partition.Head() - s.acked.seq)
	limit := min(s.options.MaxBacklog, max(minBacklog, s.options.Partition.ScanBytes()))
	now := time.Now()
	if waiting*command.MaxKeySize <= limit || now.Sub(s.measured) < measureEvery {
		return false, nil
	}
	s.measured = now
	first, err := s.options.Partition.Changes(s.acked.seq, measureChanges)
	if err != nil {
		return false, fmt.Errorf("sender: measure the backlog: %w", err)
	}
	bytes := 0
	for i := range first {
		bytes += len(first[i].Append(nil)) + changeBytes
	}
	return waiting*int64(bytes) > limit*int64(len(first)), nil
}
