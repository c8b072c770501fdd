package job

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
)

const (
	// probeInterval is the time between probes of all nodes while jobs are active.
	probeInterval = 250 * time.Millisecond
	// pollInterval is how long a worker holds a poll of an attempt that is still running.
	pollInterval = 500 * time.Millisecond
	// lease is how long an attempt continues without a poll.
	lease = 5 * time.Second
)

// assignment identifies one attempt at a task.
type assignment struct {
	Job   string `json:"job"`
	Index int    `json:"index"`
	Epoch uint64 `json:"epoch"`
}

// request is a notification if Changed is set, a poll if Task is set, and otherwise a probe.
type request struct {
	// Changed is a job that was submitted or canceled.
	Changed string `json:"changed,omitempty"`
	// Task is the attempt to start or continue. Yield ends it after its step, and Stop at once.
	Task  assignment `json:"task,omitzero"`
	Yield bool       `json:"yield,omitempty"`
	Stop  bool       `json:"stop,omitempty"`
	// Busy says that some node is serving clients.
	Busy bool `json:"busy,omitempty"`
}

type response struct {
	// Slots and Busy answer a probe.
	Slots int  `json:"slots,omitempty"`
	Busy  bool `json:"busy,omitempty"`

	// Ended refers to the attempt, and Done to the task. Progress is valid if Steps is positive.
	Ended     bool          `json:"ended,omitempty"`
	Done      bool          `json:"done,omitempty"`
	Steps     int           `json:"steps,omitempty"`
	Progress  Progress      `json:"progress,omitzero"`
	Silence   time.Duration `json:"silence,omitempty"`
	Error     string        `json:"error,omitempty"`
	Permanent bool          `json:"permanent,omitempty"`
	Waiting   bool          `json:"waiting,omitempty"`
	Code      string        `json:"code,omitempty"`
}

func (r *response) err() error {
	switch {
	case r.Permanent:
		return Fail(r.Code, errors.New(r.Error))
	case r.Waiting:
		return Waiting(errors.New(r.Error))
	case r.Error != "":
		return errors.New(r.Error)
	}
	return nil
}

var method = rpc.Method[request, response]{Number: transport.Job, Lane: transport.Client, Timeout: lease}

// serve answers method, and must not block.
func (m *Manager) serve(_ cluster.NodeID, _ cluster.GroupID, req request, reply rpc.Reply[response]) {
	respond := func(r response) { reply(r, nil) }
	switch {
	case req.Changed != "":
		if c := m.coordinator.Load(); c != nil {
			c.changed(req.Changed)
		}
		respond(response{})
	case req.Task.Job != "":
		m.worker.poll(req, respond)
	default:
		respond(response{Slots: m.worker.slots(), Busy: m.budget.observe(req.Busy)})
	}
}

func (m *Manager) call(ctx context.Context, to cluster.NodeID, req request) (response, error) {
	return method.Call(ctx, m.opts.Node.Transport(), to, req)
}

// notify tells the coordinator about a change. Its periodic scan covers a lost message.
func (m *Manager) notify(id string) {
	if p := m.partition(); p != nil {
		for _, to := range p.Nodes() {
			method.Send(m.opts.Node.Transport(), to, request{Changed: id}, nil)
		}
	}
}
