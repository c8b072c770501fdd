package destination

import (
	"cmp"
	"maps"
	"sync"
	"time"
)

// retryWindow is longer than the pause before a failed batch is retried. A sink that has not come
// back by then has ended.
const retryWindow = 30 * time.Second

// attempts tracks the batches that this node's sinks are trying to send. The zero value
// is ready, and safe for concurrent use.
type attempts struct {
	mu      sync.Mutex
	batches map[*Sink]attempt
}

type attempt struct {
	oldestMillis int64
	// failed is zero during an attempt. err is the error of the one before.
	failed time.Time
	err    error
}

// Progress is this node's share of the progress of a destination.
type Progress struct {
	// Lag is the age of the oldest change that is being sent.
	Lag time.Duration
	// Err is why a batch is being retried.
	Err error
}

// begin notes an attempt to send changes.
func (a *attempts) begin(sink *Sink, oldestMillis int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.batches == nil {
		a.batches = map[*Sink]attempt{}
	}
	a.batches[sink] = attempt{oldestMillis: oldestMillis, err: a.batches[sink].err}
}

// wait notes that a sink has changes to send, which it cannot read yet. The lag of a retry is kept.
func (a *attempts) wait(sink *Sink, now time.Time) {
	a.mu.Lock()
	oldest := cmp.Or(a.batches[sink].oldestMillis, now.UnixMilli())
	a.mu.Unlock()
	a.begin(sink, oldest)
}

// end notes the result of the attempt.
func (a *attempts) end(sink *Sink, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil {
		delete(a.batches, sink)
		return
	}
	a.batches[sink] = attempt{a.batches[sink].oldestMillis, time.Now(), err}
	a.pruneLocked()
}

func (a *attempts) pruneLocked() {
	maps.DeleteFunc(a.batches, func(_ *Sink, b attempt) bool { return !b.failed.IsZero() && time.Since(b.failed) > retryWindow })
}

// byConsumer returns the worst progress of each consumer that has an unsent batch.
func (a *attempts) byConsumer(now time.Time) map[string]Progress {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pruneLocked()
	all := map[string]Progress{}
	for sink, b := range a.batches {
		worst := all[sink.Source.Consumer]
		if worst.Lag = max(worst.Lag, time.Duration(now.UnixMilli()-b.oldestMillis)*time.Millisecond); b.err != nil {
			worst.Err = b.err
		}
		all[sink.Source.Consumer] = worst
	}
	return all
}
