package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

const (
	// Padding makes a write expensive for admission control, but cheap to simulate. A burst offers
	// twice what a node with the highest storage debt admits.
	burstWrites, burstPause, burstPadding = 100, 30 * time.Millisecond, 96 << 10
	// burstOpening is how many of them are sent at once, which makes the node measure its load.
	burstOpening = 20
	// A quarter of them give up after burstTimeout. The others are rejected if they wait for admissionWait.
	burstTimeout, admissionWait = 200 * time.Millisecond, 700 * time.Millisecond
)

// overload makes the first region's nodes report a saturated CPU and storage debt, and sends one a burst of writes.
// Its admission control then also delays and rejects the API clients of other workloads.
var overload = &workloadKind{
	name: "admission control", percent: 25,
	build: func(s *simulation) workload {
		var writes outcomeLog
		var rejected int
		return workload{
			run: func(ctx context.Context) {
				if loop.Sleep(ctx, upTo(randomFor(s.plan.Seed, "burst"), s.plan.Storm*2/3)) {
					rejected = s.sendBurst(ctx, &writes)
				}
			},
			check: func(ctx context.Context) error {
				stored, err := s.scan(ctx, source{0, s.plan.sharedTable()})
				if err := cmp.Or(err, checkThrottled(writes.all(), stored)); !errors.Is(err, errIdle) {
					return err
				}
				return nil // the node may have been down
			},
			report: func() int { return rejected },
		}
	},
}

// load is the machine's simulated CPU use and storage debt.
func (n *Node) load() float64 {
	if n.overloaded.Load() {
		return 1
	}
	return 0
}

// sendBurst returns how many writes admission control has rejected.
func (s *simulation) sendBurst(ctx context.Context, writes *outcomeLog) int {
	r := s.Regions[0]
	p := r.anyProcess()
	if p == nil {
		return 0
	}
	s.log.Notef("%s is overloaded", p.node.host)
	for _, n := range r.Nodes { // the debt of one follower would slow no writes
		n.overloaded.Store(true)
		defer n.overloaded.Store(false)
	}
	var clients sync.WaitGroup
	var rejected atomic.Int64
	padding := strings.Repeat(" ", burstPadding)
	for i := 0; i < burstOpening || i < burstWrites && loop.Sleep(ctx, burstPause); i++ {
		clients.Go(func() {
			name, timeout := fmt.Sprint("burst ", i), burstTimeout
			if i%4 != 0 {
				timeout = clientTimeout
			}
			ctx, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			outcome, err := r.attemptAt(ctx, p, "PutItem", fmt.Sprintf(`{"TableName": %q, "Item": {%s}}`, s.plan.sharedTable(), s.key(name))+padding, nil)
			writes.add(name, outcome)
			if isException(err, "ThrottlingException") && strings.Contains(err.Error(), "server is overloaded") {
				rejected.Add(1)
			}
		})
	}
	clients.Wait()
	return int(rejected.Load())
}
