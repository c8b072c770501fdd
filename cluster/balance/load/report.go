// Package load measures the size and load of partitions, for automatic splits and the balancer.
//
// Every node has a Reporter, which answers with counters and does no work in between. The leader of
// the catalog polls them with a Tracker, which turns the counters into rates. So a group's history
// survives a change of its leader.
package load

import (
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// unitBytes is how much log data counts as one more write, like DynamoDB's write unit.
	unitBytes = 1024
	// conflictBytes estimates a conflict record, whose size is not counted.
	conflictBytes = 1024
)

// request asks a node for its report.
type request struct {
	// Sample lists the groups whose keys the node samples until the next request.
	Sample []cluster.GroupID `json:"sample,omitempty"`
}

// report is a node's answer.
type report struct {
	Node      Node          `json:"node"`
	Groups    []groupReport `json:"groups,omitempty"`
	Throttled []Throttled   `json:"throttled,omitempty"`
}

// Node is the state of a node's CPU and disk.
type Node struct {
	// CPU is the fraction in use, or 0 if that is unknown.
	CPU        float64           `json:"cpu,omitempty"`
	FreeBytes  int64             `json:"freeBytes,omitempty"`
	SpaceState engine.SpaceState `json:"room,omitempty"`
}

// Size is what a partition holds.
type Size struct {
	Items int64 `json:"items,omitempty"`
	// Bytes counts items and index entries, which a split divides. Retained counts stream and
	// conflict records, which stay with the parent.
	Bytes    int64 `json:"bytes,omitempty"`
	Retained int64 `json:"retained,omitempty"`
}

// State is what a leader says of its group at one moment.
type State struct {
	// Changing is set while the members differ from the catalog's.
	Changing bool `json:"changing,omitempty"`
	// Backfilling is set while an index is built.
	Backfilling bool `json:"backfilling,omitempty"`
	// Backlog is group.Load.Backlog.
	Backlog bool `json:"backlog,omitempty"`
	// Followed is set while the clients of its node keep the leader there.
	Followed bool `json:"followed,omitempty"`
	// Sample has keys written since the previous poll, oldest first, if they were asked for.
	Sample [][]byte `json:"sample,omitempty"`
}

// groupReport describes a group that the node leads. Its counters are comparable within one term.
type groupReport struct {
	ID   cluster.GroupID `json:"id"`
	Term uint64          `json:"term"`
	Size
	State
	Writes   uint64        `json:"writes,omitempty"`
	Requests uint64        `json:"requests,omitempty"`
	Applying time.Duration `json:"applying,omitempty"`
}

// Catalog is the part of catalog.Catalog that this package uses.
type Catalog interface {
	State() *catalog.State
}

// Host is the part of host.Host that this package uses.
type Host interface {
	Groups() []*group.Group
	Space() (engine.Space, engine.SpaceState)
}

// Leaders is the part of rebalance.LeaderBalancer that this package uses.
type Leaders interface {
	Demand(id cluster.GroupID) (requests uint64, followed bool)
}

// Dispatcher is the part of dispatch.Dispatcher that this package uses.
type Dispatcher interface {
	Observe(f func(id cluster.GroupID, cmd []byte))
}

// ReporterOptions configures a Reporter.
type ReporterOptions struct {
	// CPU returns the fraction of the node's CPU that is in use. It may be nil.
	CPU        func() float64
	Catalog    Catalog
	Host       Host
	Leaders    Leaders
	Dispatcher Dispatcher
}

// Reporter describes this node's load. It is safe for concurrent use.
type Reporter struct {
	opts      ReporterOptions
	sampler   sampler
	throttled throttleCounts
}

// NewReporter returns a Reporter.
func NewReporter(o ReporterOptions) *Reporter {
	return &Reporter{opts: o, sampler: sampler{dispatcher: o.Dispatcher}}
}

// Method polls a node. It avoids the control lane, where a report of thousands of groups would delay heartbeats.
var Method = rpc.Method[request, report]{
	Number: transport.Load, Lane: transport.Client, Group: cluster.CatalogGroup,
	Malformed: func(err error) error { return storage.Validationf("malformed load request: %v", err) },
}

// Serve answers another node's poll.
func (r *Reporter) Serve(req request) (report, error) { return r.report(req), nil }

func (r *Reporter) report(req request) report {
	space, spaceState := r.opts.Host.Space()
	out := report{Node: Node{FreeBytes: int64(min(space.Free, 1<<62)), SpaceState: spaceState}, Throttled: r.throttled.take()}
	if r.opts.CPU != nil {
		out.Node.CPU = r.opts.CPU()
	}
	samples, s := r.sampler.restart(req.Sample), r.opts.Catalog.State()
	for _, g := range r.opts.Host.Groups() {
		term, leads := g.Leading()
		p := s.Groups[g.ID()]
		if !leads || p == nil {
			continue
		}
		meta, counters := g.Machine().Meta(), g.Load()
		requests, followed := r.opts.Leaders.Demand(p.Group)
		members, err := g.Configuration()
		out.Groups = append(out.Groups, groupReport{
			ID: p.Group, Term: term, Size: sizeOf(&meta),
			State: State{
				Changing: err != nil || !members.Consists(p.Peers), Backfilling: backfilling(&meta),
				Backlog: counters.Backlog, Followed: followed, Sample: samples[p.Group],
			},
			Writes: counters.Commands + counters.Bytes/unitBytes, Requests: requests, Applying: counters.Applying,
		})
	}
	return out
}

func sizeOf(m *layout.Meta) Size {
	size := Size{Items: m.Items, Bytes: m.Bytes, Retained: m.EventBytes + conflictBytes*int64(m.NextConflict-m.FirstConflict)}
	if m.Counts != nil {
		for _, x := range m.Counts.Indexes {
			if d := m.Index(x.ID); d != nil && !d.Partitioned {
				size.Bytes += x.Bytes
			}
		}
	}
	return size
}

func backfilling(m *layout.Meta) bool {
	if m.Settings == nil {
		return false
	}
	for i := range m.Settings.Indexes {
		if m.Settings.Indexes[i].Building {
			return true
		}
	}
	return false
}
