package group

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Timing says when a batch passed each step on its leader. The times are in order. It is zero if they are not known.
type Timing struct {
	// Logged is when the entry was handed to the write-ahead log, and Durable when the log had synced it. Followers
	// receive the entry meanwhile.
	Logged, Durable time.Time
	// Applying is when the entry was committed and the state machine was ready for it.
	Applying, Applied time.Time
}

// timings remembers the times of the entries that a leader has in flight. It allocates nothing per entry.
type timings struct {
	// epoch precedes all times, which are stored as offsets to keep idle peers small.
	epoch time.Time
	// onDurable is the method value of durable, which would otherwise be allocated for each entry.
	onDurable func()

	mu sync.Mutex
	// entries is indexed by the entry's index. It has room for a full pipeline and some changes of members.
	entries [pipelineDepth + 4]entryTimes
}

// entryTimes has 0 for a step that the entry has not passed.
type entryTimes struct {
	index                              uint64
	logged, durable, applying, applied time.Duration
}

func (t *timings) init() {
	t.epoch, t.onDurable = time.Now().Add(-time.Second), t.durable
}

func (t *timings) slot(index uint64) *entryTimes { return &t.entries[index%uint64(len(t.entries))] }

// store appends a leader's entries to a log, and notes when they become durable.
func (t *timings) store(log Log, entries []*raft.Log, ahead bool) error {
	logged := time.Since(t.epoch)
	store := Log.StoreLogs
	if ahead {
		store = Log.StoreLogsAhead
	}
	if err := store(log, entries); err != nil {
		return err
	}
	for _, e := range entries {
		t.mu.Lock()
		*t.slot(e.Index) = entryTimes{index: e.Index, logged: logged}
		t.mu.Unlock()
		if !ahead || log.Durable(e.Index, t.onDurable) {
			t.durable()
		}
	}
	return nil
}

// durable notes that one more entry is durable. Entries become so in order.
func (t *timings) durable() {
	now := time.Since(t.epoch)
	t.mu.Lock()
	defer t.mu.Unlock()
	var oldest *entryTimes
	for i := range t.entries {
		if e := &t.entries[i]; e.logged != 0 && e.durable == 0 && (oldest == nil || e.index < oldest.index) {
			oldest = e
		}
	}
	if oldest != nil {
		oldest.durable = now
	}
}

// applied notes when entries were applied. Those that are applied together share their times.
func (t *timings) applied(logs []*raft.Log, began time.Time, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range logs {
		if e := t.slot(l.Index); e.index == l.Index {
			e.applying = began.Sub(t.epoch)
			e.applied = e.applying + took
		}
	}
}

// of returns the times of an entry that has been applied.
func (t *timings) of(index uint64) Timing {
	t.mu.Lock()
	e := *t.slot(index)
	t.mu.Unlock()
	if e.index != index || e.applied == 0 {
		return Timing{}
	}
	// An entry is durable before it is committed, but the log's callback can lose the race with apply.
	if e.durable == 0 || e.durable > e.applying {
		e.durable = e.applying
	}
	return Timing{Logged: t.epoch.Add(e.logged), Durable: t.epoch.Add(e.durable), Applying: t.epoch.Add(e.applying), Applied: t.epoch.Add(e.applied)}
}
