package sim

import (
	"maps"
	"sync"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// outcomeLog has what clients were told about their writes, by item. It is safe for concurrent use.
type outcomeLog struct {
	mu       sync.Mutex
	outcomes map[string]check.Outcome
}

func (l *outcomeLog) add(name string, outcome check.Outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.outcomes == nil {
		l.outcomes = map[string]check.Outcome{}
	}
	l.outcomes[name] = outcome
}

func (l *outcomeLog) all() map[string]check.Outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.outcomes)
}

func (l *outcomeLog) count(wanted check.Outcome) (n int) {
	for _, outcome := range l.all() {
		if outcome == wanted {
			n++
		}
	}
	return n
}
