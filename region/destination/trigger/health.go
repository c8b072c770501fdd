package trigger

import (
	"fmt"
	"sync"
	"time"
)

// interruptionWindow is longer than a failover, and than the pause between two failures of a worker
// whose requests time out.
const interruptionWindow = 2 * requestTimeout

// interruptions notices workers that keep failing outside their lanes, such as those that cannot
// reach a parent partition. A failed worker is replaced, so it cannot report that itself.
type interruptions struct {
	mu          sync.Mutex
	first, last time.Time
	cause       error
}

func (i *interruptions) add(cause error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if time.Since(i.last) > interruptionWindow {
		i.first = time.Now()
	}
	i.last, i.cause = time.Now(), cause
}

// problem is empty unless the failures have lasted, and continue.
func (i *interruptions) problem() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.last.Sub(i.first) < interruptionWindow || time.Since(i.last) > interruptionWindow {
		return ""
	}
	return fmt.Sprintf("delivery is interrupted: %.300s", i.cause)
}

// problem returns one of the mapping's failures on this node, and the same one each time.
func (d *delivery) problem(workers []*worker) string {
	text := d.interruptions.problem()
	for _, w := range workers {
		problem, _ := w.health()
		text = max(text, problem)
	}
	return text
}
