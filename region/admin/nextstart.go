package admin

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	"github.com/roundtabledb/roundtable/region/service"
)

const (
	// maxNextStartChecks bounds the checks that wait for a slow file system, and nextStartTimeout the wait for a response.
	maxNextStartChecks = 4
	nextStartTimeout   = 5 * time.Second
)

// nextStartResponse is a wire format. It lacks the error, which may quote a secret.
type nextStartResponse struct {
	Fails bool `json:"fails,omitempty"`
}

var nextStartMethod = rpc.Method[rpc.None, nextStartResponse]{Number: transport.NextStart, Lane: transport.Client}

// NextStartChecker asks a node whether it could start again with its current settings and files.
type NextStartChecker struct {
	env   *service.Env
	check func(encryption string) error

	// Each check has a goroutine, because Service.Run does not start until the node has joined its region.
	mu      sync.Mutex
	running errgroup.Group
	closed  bool
}

// NextStartFeature exports a *NextStartChecker. check takes the encryption of the node's disk, and returns
// the error with which the node would fail to start. It may be nil.
func NextStartFeature(check func(encryption string) error) service.Feature {
	return func(env *service.Env) (service.Service, error) {
		c := &NextStartChecker{env: env, check: check}
		c.running.SetLimit(maxNextStartChecks)
		nextStartMethod.Handle(env.Node().Transport(), func(_ cluster.NodeID, _ cluster.GroupID, _ rpc.None, reply rpc.Reply[nextStartResponse]) {
			c.serve(reply)
		})
		return service.Service{Close: c.close, Exports: []any{c}}, nil
	}
}

// serve does not block.
func (c *NextStartChecker) serve(reply rpc.Reply[nextStartResponse]) {
	c.mu.Lock()
	started := !c.closed && c.running.TryGo(func() error {
		reply(nextStartResponse{Fails: c.fails()}, nil)
		return nil
	})
	c.mu.Unlock()
	if !started {
		reply(nextStartResponse{}, errors.New("the node is stopping, or still busy with earlier checks"))
	}
}

func (c *NextStartChecker) fails() bool {
	if c.check == nil {
		return false
	}
	err := c.check(c.env.Node().Encryption())
	if err != nil {
		c.env.Logger.Error("the node could not start again with its current settings and files", "error", err)
	}
	return err != nil
}

func (c *NextStartChecker) close() error {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	return c.running.Wait()
}

// Fails reports whether a running node would fail to start again.
func (c *NextStartChecker) Fails(ctx context.Context, id cluster.NodeID) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, nextStartTimeout)
	defer cancel()
	if n := c.env.Node(); id != n.ID() {
		r, err := nextStartMethod.Call(ctx, n.Transport(), id, rpc.None{})
		return r.Fails, err
	}
	done := make(chan rpc.Result[nextStartResponse], 1)
	c.serve(func(r nextStartResponse, err error) { done <- rpc.Result[nextStartResponse]{Value: r, Err: err} })
	select {
	case r := <-done:
		return r.Value.Fails, r.Err
	case <-ctx.Done():
		return false, ctx.Err()
	}
}
