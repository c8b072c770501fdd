package wal

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/raft/wal/record"
)

// A summary takes about 150 bytes for each group. A log of more than fewGroups writes the next one only
// after a time, or after growth, in proportion to its groups.
const (
	fewGroups             = 64
	summaryPausePerGroup  = 100 * time.Millisecond
	summaryGrowthPerGroup = 16 << 10
)

// summaries decides when a frame begins with a summary.
type summaries struct {
	// wanted asks for one in the next frame. current says that no record has followed the last one.
	wanted, current atomic.Bool

	mu sync.Mutex
	// at and bytes are the time and Stats.BytesWritten of the last request.
	at    time.Time
	bytes uint64
}

// Summarize restates all groups in the log, so that Open can skip damage before this point. Call it after
// a checkpoint. It does not wait, and writes nothing if nothing has changed.
func (l *Log) Summarize() {
	if !l.options.Repair {
		return
	}
	s, groups := &l.summaries, l.Groups()
	current := s.current.Load()
	for _, g := range groups {
		current = current && g.applied() == g.summarized.Load()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	n, bytes := len(groups), l.stats.bytes.Load()
	early := n > fewGroups && time.Since(s.at) < time.Duration(n)*summaryPausePerGroup && bytes-s.bytes < uint64(n)*summaryGrowthPerGroup
	if current || early || s.wanted.Swap(true) {
		return
	}
	s.at, s.bytes = time.Now(), bytes
	_ = l.submitAhead(&request{change: noChange{}, done: make(chan error, 1)}) // Fatal reports a failure
}

// TrackApplied tells the log up to which index the peer could do without its entries, given a checkpoint.
// applied must not block.
func (g *GroupLog) TrackApplied(applied func() uint64) { g.tracker.Store(&applied) }

func (g *GroupLog) applied() uint64 {
	if applied := g.tracker.Load(); applied != nil {
		return (*applied)()
	}
	return g.summarized.Load()
}

// buildHead sets head to the records that restate all groups. With Options.Repair they are a summary.
func (c *committer) buildHead() {
	l := c.log
	c.head = c.head[:0]
	if l.options.Repair {
		c.head = record.AppendSummaryMark(c.head, c.segment.seed, c.lastTruncation)
		for _, g := range l.mu.slots {
			g.summarized.Store(g.applied())
		}
		l.summaries.current.Store(true)
	}
	c.head = l.mu.appendHead(c.head, c.segment.seed)
}

// noChange makes the committer begin a frame.
type noChange struct{}

func (noChange) size() int64         { return 0 }
func (noChange) encode(*frame) error { return nil }
