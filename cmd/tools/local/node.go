package local

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// Node is one `roundtable serve`, which may be stopped and started again. Its
// methods are for one goroutine at a time.
type Node struct {
	// Region and ID name the node, Dir is its data directory.
	Region, ID, Dir string
	// API, Operations, Peer and Gossip are where it listens.
	API, Operations, Peer, Gossip string
	// GlobalEndpoint is empty without Options.GlobalEndpoint.
	GlobalEndpoint string
	// Args is what it is started with, after "serve".
	Args []string
	// Binary is the program that it runs.
	Binary string

	logs      string
	processes []*Process // of all its starts

	trial      string // the file with the conditions, or none
	conditions Conditions
}

// Name names the node among those of all regions.
func (n *Node) Name() string { return n.Region + "/" + n.ID }

// Endpoint is the node's own DynamoDB endpoint.
func (n *Node) Endpoint() string { return "http://" + n.API }

// Start starts the node's process. It does not wait: see Ready.
func (n *Node) Start() error {
	if n.Running() {
		return fmt.Errorf("%s is already running", n.Name())
	}
	start := len(n.processes) + 1
	log := filepath.Join(n.logs, fmt.Sprintf("%s-%s-%d.log", n.Region, n.ID, start))
	p, err := Start(fmt.Sprintf("%s, start %d,", n.Name(), start), log, n.Binary, append([]string{"serve"}, n.Args...)...)
	if err != nil {
		return err
	}
	n.processes = append(n.processes, p)
	return nil
}

// Running reports whether the process has not ended. A paused one runs.
func (n *Node) Running() bool {
	p := n.Process()
	return p != nil && !p.ended()
}

// Process is the node's last process, nil before the first.
func (n *Node) Process() *Process {
	if len(n.processes) == 0 {
		return nil
	}
	return n.processes[len(n.processes)-1]
}

// shownLines is how much of its output a process shows that has failed.
const shownLines = 40

// Ready waits until the node says that it can serve. It fails at once when the
// process ends.
func (n *Node) Ready(ctx context.Context) error {
	return Until(ctx, n.Name()+" to be ready", func(ctx context.Context) (bool, error) {
		if !n.Running() {
			return false, &GiveUp{fmt.Sprintf("the process exited (%v):\n%s", n.Process().exit(), n.Process().Tail(shownLines))}
		}
		_, err := n.Ask(ctx, "/readyz")
		return err == nil, err
	})
}

// Restart starts the node and waits until it is ready.
func (n *Node) Restart(ctx context.Context) error {
	if err := n.Start(); err != nil {
		return err
	}
	return n.Ready(ctx)
}

// Try has the node's clock be ahead, and the disk of its log take longer. The deployment
// must be one that is tried.
func (n *Node) Try(ahead, sync time.Duration) error {
	n.conditions.Ahead, n.conditions.Sync = ahead, sync
	return n.conditions.Write(n.trial)
}

// Status is what the node says of its region.
func (n *Node) Status(ctx context.Context) (status.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	s, err := operations.Status(ctx, n.Operations)
	if err != nil {
		return s, fmt.Errorf("status of %s: %w", n.Name(), err)
	}
	return s, nil
}

// patience bounds one request to a node's operations port.
const patience = 5 * time.Second

// Ask asks the node's operations port. An answer other than 200 is an error.
func (n *Node) Ask(ctx context.Context, path string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return operations.Call(ctx, http.MethodGet, n.Operations, path)
}
