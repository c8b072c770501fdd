// Package partial injects partial network failures, and checks that a deployment routes around them.
//
// While a connected quorum exists, requests at every node that passes its traffic check must recover within Limit.
// So must replication between regions that still have a direct link. Well-connected nodes must pass the check,
// leadership must then stay put, and no acknowledged write may be lost.
//
// The package reaches nodes and the network only through its caller, so it runs on real and on virtual time.
package partial

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
)

// Limit is how long recovery may take.
const Limit = 15 * time.Second

const (
	// warmUp is how long busy clients work before the fault.
	warmUp = 2 * time.Second
	// compareTimeout bounds one comparison of a table's replicas. It reads every partition in every region, in turn.
	compareTimeout = 30 * time.Second
	// settleTimeout bounds the wait for a deployment without a fault.
	settleTimeout = 2 * time.Minute
)

// Node is one node under test.
type Node struct {
	// Name is unique in the deployment.
	Name, Region string
	// Call makes one attempt at a DynamoDB operation, and decodes the JSON response into out unless that is nil.
	// The text of an error includes the name of its exception.
	Call func(ctx context.Context, operation, body string, out any) error
	// Serving is the traffic check: that of a load balancer.
	Serving func(context.Context) error
}

// Table is a table whose only key attribute is the string Key. Its partitions have equal ranges.
type Table struct {
	Name, Key  string
	Partitions int
	// Regions have a replica.
	Regions []string
	Strong  bool
	// Filled says that the table has other items, so that it is not scanned.
	Filled bool
}

// Partition names a region's partition with an index, in key order.
func (t Table) Partition(region string, index int) string {
	if t.Strong {
		return fmt.Sprintf("partition %d of %s", index, t.Name)
	}
	return fmt.Sprintf("partition %d of %s in %s", index, t.Name, region)
}

// Leader is a node's name, and the term in which it leads.
type Leader struct {
	Node string
	Term uint64
}

// Test runs one fault at a time against a deployment.
type Test struct {
	Nodes   []*Node
	Tables  []Table
	Network Network
	// Leaders returns the leaders that some nodes know, by Table.Partition. It may include other groups.
	Leaders func(ctx context.Context, observers []*Node) map[string]Leader
	// Timeout is the latency from which a request counts as failed, and the lag from which replication counts as stalled.
	Timeout time.Duration

	rounds  int
	writers []*writer
}

// Node returns the node with a name, or nil.
func (t *Test) Node(name string) *Node {
	if i := slices.IndexFunc(t.Nodes, func(n *Node) bool { return n.Name == name }); i >= 0 {
		return t.Nodes[i]
	}
	return nil
}

// Prepare writes new items through every node, and waits until they are replicated. It must precede each Run.
func (t *Test) Prepare(ctx context.Context) error {
	t.rounds++
	if err := t.replaceWriters(ctx); err != nil {
		return err
	}
	if err := t.settle(ctx); err != nil {
		return fmt.Errorf("before the fault: %w", err)
	}
	return nil
}

// Run injects a fault, heals it and checks the outcome. If ctx ends, it heals early and checks what it has seen.
func (t *Test) Run(ctx context.Context, f Fault) (Recovery, error) {
	h := &history{fault: f, nodes: t.Nodes, begin: time.Now().Add(warmUp), leaders: map[string][]election{}, lastLed: map[string]time.Duration{}}
	injectIn, startIn := warmUp, time.Duration(0)
	if f.Idle {
		h.begin, injectIn, startIn = time.Now().Add(f.Delay), 0, f.Delay
	}
	during, stop := context.WithDeadline(ctx, h.begin.Add(f.Duration()))
	defer stop()
	var clients sync.WaitGroup
	clients.Go(func() { t.watchLeaders(during, h) })
	clients.Go(func() {
		loop.Sleep(during, startIn)
		t.runClients(during, h)
	})
	links := f.links(t.Nodes)
	loop.Sleep(during, injectIn)
	err := f.inject(during, t.Network, links)
	h.end = h.now()
	stop()
	clients.Wait()
	if err = errors.Join(err, t.Network.Restore(links)); err != nil {
		return Recovery{}, fmt.Errorf("change the network: %w", err)
	}
	recovery, err := h.judge()
	if unsettled := t.settle(context.WithoutCancel(ctx)); unsettled != nil {
		err = errors.Join(err, fmt.Errorf("after healing: %w", unsettled))
	}
	recovery.Healing = h.now() - h.end
	return recovery, err
}

// settle waits until every node gets traffic and accepts writes, and all replicas have all acknowledged writes.
func (t *Test) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for i, err := range loop.Map(t.writers, func(w *writer) error {
		if err := t.retry(ctx, w.node.Serving); err != nil {
			return fmt.Errorf("traffic check: %w", err)
		}
		return t.retry(ctx, w.write)
	}) {
		if err != nil {
			return fmt.Errorf("%v: %w", t.writers[i], err)
		}
	}
	return errors.Join(loop.Map(t.Tables, func(table Table) error {
		return retryWithin(ctx, compareTimeout, func(ctx context.Context) error { return t.converged(ctx, table) })
	})...)
}

// retry repeats an attempt until it succeeds or ctx ends.
func (t *Test) retry(ctx context.Context, do func(context.Context) error) error {
	return retryWithin(ctx, t.Timeout, do)
}

// retryWithin is retry with another limit for each attempt.
func retryWithin(ctx context.Context, timeout time.Duration, do func(context.Context) error) error {
	err := attempt(ctx, timeout, do)
	for err != nil && loop.Sleep(ctx, time.Second) {
		if next := attempt(ctx, timeout, do); next == nil || ctx.Err() == nil { // the deadline must not hide the reason
			err = next
		}
	}
	return err
}

func attempt(ctx context.Context, timeout time.Duration, do func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return do(ctx)
}
