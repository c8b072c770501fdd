package failover

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
)

// A fence would refuse only a part of a running batch, which could then not be passed on. So a handover
// lets the batches finish first, unless that takes long.
const batchTime = 400 * time.Millisecond

// runningBatches asks whether a node may still run batches for the clients of some regions.
var runningBatches = rpc.Method[[]string, bool]{Number: transport.RunningBatches, Lane: transport.Control}

// batches counts this node's batch writes at the global endpoint, by the region of their clients.
type batches struct {
	mu      sync.Mutex
	running map[string]int
}

// BeginBatch counts a batch write until end is called. Call it before Assignment.
func (cl *Clients) BeginBatch(region string) (end func()) {
	add := func(n int) {
		cl.batches.mu.Lock()
		defer cl.batches.mu.Unlock()
		if cl.batches.running[region] += n; cl.batches.running[region] == 0 {
			delete(cl.batches.running, region)
		}
	}
	add(1)
	return func() { add(-1) }
}

func (cl *Clients) mayRunBatches(regions []string) (bool, error) {
	return slices.ContainsFunc(regions, func(region string) bool {
		if a := cl.Assignment(region); a != nil && a.Server == cl.env.Region && a.To == "" {
			return true
		}
		cl.batches.mu.Lock()
		defer cl.batches.mu.Unlock()
		return cl.batches.running[region] > 0
	}), nil
}

func (cl *Clients) awaitBatches(ctx context.Context, planned moves) {
	ctx, cancel := context.WithTimeout(ctx, batchTime)
	defer cancel()
	regions := slices.Collect(maps.Keys(planned))
	method := runningBatches.WithLocal(cl.node.ID(), func() bool { running, _ := cl.mayRunBatches(regions); return running })
	_ = await(ctx, time.Now().Add(batchTime), func() (pending []string, _ error) {
		for _, r := range method.Gather(ctx, cl.node.Transport(), cl.state().NodeIDs(), regions) {
			if r.Value {
				pending = append(pending, string(r.Node))
			}
		}
		return pending, nil
	})
}
