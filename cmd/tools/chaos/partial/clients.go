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

const (
	// Clients repeat their requests at interval. After the first seconds of a fault, those that succeed use slowInterval, which saves CPU time.
	interval, slowInterval = time.Second, 4 * time.Second
	// hotInterval is that of the client that attracts a leader.
	hotInterval = 30 * time.Millisecond
)

// client makes one attempt, records it, and reports whether it may slow down.
type client func(context.Context) bool

// runClients returns when ctx ends.
func (t *Test) runClients(ctx context.Context, h *history) {
	var running sync.WaitGroup
	defer running.Wait()
	var clients []client
	for _, table := range t.Tables {
		for _, n := range t.nodesIn(table.Regions...) {
			clients = append(clients, t.clientsAt(h, table, n)...)
		}
		if !table.Strong && len(table.Regions) > 1 {
			for _, region := range table.Regions {
				clients = append(clients, t.replicationTo(h, table, region))
			}
		}
	}
	for _, w := range t.writers {
		if h.fault.Hot && w.node == h.fault.Node && w.partition == 0 && !w.large {
			running.Go(func() { t.attractLeader(ctx, w) })
		}
	}
	for i, c := range clients {
		running.Go(func() {
			for wait := interval * time.Duration(i+1) / time.Duration(len(clients)); loop.Sleep(ctx, wait); {
				began, every := h.now(), interval
				if c(ctx) && began > slowInterval {
					every = slowInterval
				}
				wait = max(time.Millisecond, began+every-h.now())
			}
		})
	}
}

// clientsAt returns a node's traffic check, and its writers and readers of each partition.
func (t *Test) clientsAt(h *history, table Table, n *Node) []client {
	checks := h.add(&series{kind: trafficChecks, node: n, name: fmt.Sprintf("the traffic check of %s for %s", n.Name, table.Name)})
	check := t.recorded(h, checks, n.Serving)
	clients := []client{func(ctx context.Context) bool { return check(ctx) && !h.fault.singlesOut(n) }}
	// Reading another node's items exposes stale reads.
	neighbors := t.nodesIn(n.Region)
	if table.Strong {
		neighbors = t.nodesIn(table.Regions...)
	}
	neighbor := neighbors[(slices.Index(neighbors, n)+1)%len(neighbors)]
	for _, w := range t.writersOf(table) {
		add := func(operation string, do func(context.Context) error) {
			s := &series{kind: requests, node: n, checks: checks, name: operation + " at " + n.Name, partitions: []string{table.Partition(n.Region, w.partition)}}
			clients = append(clients, t.recorded(h, h.add(s), do))
		}
		if w.node == n {
			add(w.operation(), w.write)
			if h.fault.Burst {
				clients[len(clients)-1] = untilSuccess(clients[len(clients)-1])
			}
		}
		if w.node == neighbor && !w.large {
			add("consistent reads", func(ctx context.Context) error { return w.readAt(ctx, n) })
		}
	}
	return clients
}

func untilSuccess(c client) client {
	done := false
	return func(ctx context.Context) bool {
		done = done || c(ctx)
		return done
	}
}

func (t *Test) recorded(h *history, s *series, do func(context.Context) error) client {
	return func(ctx context.Context) bool {
		began := h.now()
		err := attempt(ctx, t.Timeout, do)
		h.record(ctx, s, began, err)
		return err == nil
	}
}

// replicationTo returns a client that looks in one region for the writes of the others.
func (t *Test) replicationTo(h *history, table Table, region string) client {
	observer := t.observer(h.fault, region)
	sources := map[string]*series{}
	writers := slices.DeleteFunc(t.writersOf(table), func(w *writer) bool { return w.node.Region == region || h.fault.separates(w.node.Region, region) })
	for _, w := range writers {
		if from := table.Partition(w.node.Region, w.partition); sources[from] == nil {
			sources[from] = h.add(&series{
				kind: replication, name: fmt.Sprintf("replication from %s to %s", w.node.Region, region),
				partitions: []string{from},
			})
			for i := range table.Partitions {
				sources[from].partitions = append(sources[from].partitions, table.Partition(region, i))
			}
		}
	}
	return func(ctx context.Context) bool {
		var items map[string]storedItem
		began := h.now()
		unread := attempt(ctx, t.Timeout, func(ctx context.Context) (err error) {
			items, err = t.itemsAt(ctx, table, observer)
			return err
		})
		var failures error
		for from, s := range sources {
			err := unread
			for _, w := range writers {
				if err == nil && table.Partition(w.node.Region, w.partition) == from {
					err = w.containedIn(items[w.key], h.begin.Add(began-t.Timeout))
				}
			}
			h.record(ctx, s, began, err)
			failures = errors.Join(failures, err)
		}
		return failures == nil
	}
}

// observer returns one of the best-connected nodes of a region.
func (t *Test) observer(f Fault, region string) *Node {
	nodes := t.nodesIn(region)
	return nodes[max(0, slices.IndexFunc(nodes, func(n *Node) bool { return !f.singlesOut(n) }))]
}

func (t *Test) watchLeaders(ctx context.Context, h *history) {
	for _, w := range t.writers {
		h.lastLed[w.table.Partition(w.node.Region, w.partition)] = 0
	}
	observers := slices.DeleteFunc(slices.Clone(t.Nodes), func(n *Node) bool { return n != t.observer(h.fault, n.Region) })
	for ok := true; ok; ok = loop.Sleep(ctx, interval) {
		at := h.now()
		for group, l := range t.Leaders(ctx, observers) {
			h.lastLed[group] = at
			if seen := h.leaders[group]; len(seen) == 0 || l.Term > seen[len(seen)-1].Term {
				h.leaders[group] = append(seen, election{l, at})
			}
		}
	}
}

// attractLeader sends empty updates of a writer's item at a steady rate. The other clients judge that node's requests.
func (t *Test) attractLeader(ctx context.Context, w *writer) {
	var running sync.WaitGroup
	defer running.Wait()
	body := w.table.request(w.key, "")
	for range loop.Ticks(ctx, hotInterval) {
		running.Go(func() {
			_ = attempt(ctx, t.Timeout, func(ctx context.Context) error { return w.node.Call(ctx, "UpdateItem", body, nil) })
		})
	}
}
