// Package events keeps a node's recent events in memory, and serves those of the region at GET /events.
package events

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/region/auth/opsguard"
	"github.com/roundtabledb/roundtable/region/service"
)

// perClass is how many events of a class a node keeps, and a response has.
const perClass = 100

// class groups the events that displace each other. The failure of a node causes an election in
// each partition that it led, and as many transfers when it returns. Neither may hide anything else.
type class struct {
	kind    cluster.EventKind
	routine bool
}

// Event is an entry of the log.
type Event struct {
	// Time is by the node's own clock, like the time of its log lines.
	Time    time.Time         `json:"time"`
	Node    cluster.NodeID    `json:"node"`
	Kind    cluster.EventKind `json:"kind"`
	Table   string            `json:"table,omitempty"`
	Message string            `json:"message"`
	Routine bool              `json:"routine,omitempty"`
	// Change is set for a NodeEvent.
	Change NodeChange `json:"change,omitzero"`
}

// Response is the body of GET /events.
type Response struct {
	// Events has the newest first.
	Events      []Event          `json:"events"`
	Unreachable []cluster.NodeID `json:"unreachable"`
}

// Log holds the events of a process. The zero value is ready to use, and is safe for concurrent use.
type Log struct {
	mu     sync.Mutex
	events []Event // oldest first
	counts map[class]int
}

// Add implements cluster.EventFunc.
func (l *Log) Add(e cluster.Event) {
	l.add(Event{Kind: e.Kind, Table: e.Table, Message: e.Message, Routine: e.Routine})
}

func (l *Log) add(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counts == nil {
		l.counts = map[class]int{}
	}
	if c := (class{e.Kind, e.Routine}); l.counts[c] < perClass {
		l.counts[c]++
	} else {
		oldest := slices.IndexFunc(l.events, func(old Event) bool { return c == class{old.Kind, old.Routine} })
		l.events = slices.Delete(l.events, oldest, oldest+1)
	}
	e.Time = time.Now().UTC()
	l.events = append(l.events, e)
}

// List returns this node's events, oldest first.
func (l *Log) List() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.events)
}

var method = rpc.Method[rpc.None, []Event]{Number: transport.EventLog, Lane: transport.Client}

// Feature adds the route, and watches the nodes.
func (l *Log) Feature(env *service.Env) (service.Service, error) {
	method.HandleFunc(env.Node().Transport(), func(rpc.None) ([]Event, error) { return l.List(), nil })
	route := service.GatherRoute(env, "GET /events", "ListEvents", method, l.List, merge)
	run := func(ctx context.Context) { l.watchNodes(ctx, env.Node()) }
	return service.Service{Run: run, Routes: []opsguard.Route{route}}, nil
}

func merge(reports []rpc.Result[[]Event], unreachable []cluster.NodeID) any {
	var all []Event
	for _, r := range reports {
		for _, e := range slices.Backward(r.Value) {
			e.Node = r.Node
			all = append(all, e)
		}
	}
	slices.SortStableFunc(all, func(a, b Event) int { return b.Time.Compare(a.Time) })
	var unique []Event
	isFirst := firstReports()
	for _, e := range slices.Backward(all) {
		if isFirst(e) {
			unique = append(unique, e)
		}
	}
	response, counts := Response{Events: []Event{}, Unreachable: unreachable}, map[class]int{}
	for _, e := range slices.Backward(unique) {
		if c := (class{e.Kind, e.Routine}); counts[c] < perClass {
			counts[c]++
			response.Events = append(response.Events, e)
		}
	}
	return response
}
