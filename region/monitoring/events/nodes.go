package events

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
)

// NodeEvent is the kind of the failures and restarts of nodes. Every node records those that it
// sees, so they need neither a leader nor a quorum, and merge keeps the first report of each.
const NodeEvent cluster.EventKind = "node"

// discoveryTime is how long gossip may take to find a node, after this one's start or that one's join.
const discoveryTime = 30 * time.Second

// The states of a NodeChange.
const (
	down      = "down"
	reachable = "reachable"
	restarted = "restarted"
)

// Process identifies one start of a node from one disk.
type Process struct {
	Node  cluster.NodeID `json:"node"`
	Store string         `json:"store"`
	Boot  uint64         `json:"boot"`
}

// NodeChange is what a NodeEvent reports.
type NodeChange struct {
	Process
	State string `json:"state"`
}

// nodeWatcher turns the changes of gossip's list into events.
type nodeWatcher struct {
	self cluster.NodeID
	log  *Log
	// listed is when each node was first seen in the catalog.
	listed map[cluster.NodeID]time.Time
	last   map[cluster.NodeID]NodeChange
}

func (l *Log) watchNodes(ctx context.Context, n *node.Node) {
	w := nodeWatcher{self: n.ID(), log: l, listed: map[cluster.NodeID]time.Time{}, last: map[cluster.NodeID]NodeChange{}}
	for running := true; running; running = loop.Sleep(ctx, time.Second) {
		state, live := n.Catalog().State(), n.LiveProcesses()
		for id := range w.listed {
			if state.Nodes[id] == nil {
				delete(w.listed, id)
				delete(w.last, id)
			}
		}
		for _, id := range state.NodeIDs() {
			w.observe(state.Nodes[id], live)
		}
	}
}

func (w *nodeWatcher) observe(record *catalog.Node, live map[cluster.NodeID]transport.Incarnation) {
	id := record.ID
	if w.listed[id].IsZero() {
		w.listed[id] = time.Now()
	}
	last, known := w.last[id]
	liveness, up := live[id]
	now := Process{id, liveness.Store, liveness.Boot}
	// Gossip may notice the end of a process later than that of its successor.
	up = up && (now.Store != last.Store || now.Boot >= last.Boot)
	switch {
	case up && known && now != last.Process, !known && id == w.self && now.Boot > 1:
		w.emit(now, restarted, fmt.Sprintf("Node %s has restarted.", id))
	case up && !known:
		w.last[id] = NodeChange{now, reachable}
	case up && last.State == down:
		w.emit(now, reachable, fmt.Sprintf("Node %s can be reached again, and has not restarted.", id))
	case !up && last.State != down && (known || time.Since(w.listed[id]) >= discoveryTime):
		if !known {
			last.Process = Process{id, record.Store, record.Boot}
		}
		w.emit(last.Process, down, fmt.Sprintf("Node %s is down, or cut off from %s.", id, w.self))
	}
}

func (w *nodeWatcher) emit(p Process, state, message string) {
	w.last[p.Node] = NodeChange{p, state}
	w.log.add(Event{Kind: NodeEvent, Message: message, Change: w.last[p.Node]})
}

// firstReports returns a filter for events in the order of their times. It rejects a change that
// another node has already reported.
func firstReports() func(Event) bool {
	isDown, hasStarted := map[Process]bool{}, map[Process]bool{}
	return func(e Event) bool {
		switch p := e.Change.Process; e.Change.State {
		case restarted:
			first := !hasStarted[p]
			hasStarted[p] = true
			return first
		case down, reachable:
			was, known := isDown[p]
			isDown[p] = e.Change.State == down
			return !known || was != isDown[p]
		}
		return true
	}
}
