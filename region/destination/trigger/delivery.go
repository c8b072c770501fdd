package trigger

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/region/destination/trigger/eventfilter"
)

// delivery is one mapping on this node. All its workers share it.
type delivery struct {
	config atomic.Pointer[config]
	memory memory
	// readers has a slot for each lane that has, or is next for, one of Service.readers.
	readers chan struct{}

	invocations, failures      atomic.Uint64
	delivered, discarded, lost atomic.Uint64
	// warned is when a failure was last logged.
	warned        atomic.Pointer[time.Time]
	interruptions interruptions

	// These belong to the watcher. stored is the newest record that it has seen, and the counts
	// are those that it has added to the record.
	stored                          *record
	reportedLost, reportedDiscarded uint64
}

func newDelivery() *delivery { return &delivery{readers: make(chan struct{}, maxMappingReaders)} }

// config is one version of a mapping. It is immutable.
type config struct {
	*record
	filter *eventfilter.Filter
	// generation counts the changes of the parallelization factor.
	generation int
	// replaced is closed when there is a newer version.
	replaced chan struct{}
}

// update adopts a record that was just read.
func (d *delivery) update(r *record) error {
	d.stored = r
	old := d.config.Load()
	if old != nil && old.Version == r.Version && old.LastModified.Equal(r.LastModified) {
		return nil
	}
	filter, err := eventfilter.Compile(r.Filters)
	if err != nil {
		return err
	}
	c := &config{record: r, filter: filter, replaced: make(chan struct{})}
	if old != nil {
		defer close(old.replaced)
		if c.generation = old.generation; old.ParallelizationFactor != r.ParallelizationFactor {
			c.generation++
		}
	}
	d.config.Store(c)
	return nil
}

// memory is a mapping's share of the node's budget. Mappings never wait for each other's share, so a
// function that hangs delays only its own.
type memory struct {
	mu          sync.Mutex
	limit, used int64
	// freed, if set, is closed when there may be memory again.
	freed chan struct{}
}

// exhausted returns nil if a batch may be started, or else a channel to wait for.
func (m *memory) exhausted() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.used < m.limit {
		return nil
	}
	if m.freed == nil {
		m.freed = make(chan struct{})
	}
	return m.freed
}

// take reserves bytes if they fit, or if force is set.
func (m *memory) take(bytes int64, force bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !force && m.used+bytes > m.limit {
		return false
	}
	m.used += bytes
	return true
}

func (m *memory) release(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.used -= bytes
	m.signalLocked()
}

func (m *memory) setLimit(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.limit = bytes
	m.signalLocked()
}

func (m *memory) signalLocked() {
	if m.freed != nil && m.used < m.limit {
		close(m.freed)
		m.freed = nil
	}
}
