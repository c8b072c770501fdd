package bugreport

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
)

const (
	// maxFileBytes bounds a compressed file.
	maxFileBytes = 4 << 20
	// fileTimeout bounds the wait for a file, beyond the duration of a profile.
	fileTimeout = 10 * time.Second
	maxProfile  = 30 * time.Second
)

// request is a wire format.
type request struct {
	File     string        `json:"file"`
	Duration time.Duration `json:"duration,omitempty"`
}

// collector makes this node's files, with at most one goroutine for each but the settings. A file that
// hangs, as the status may in a deadlock, does not hold up the others.
type collector struct {
	write   func(context.Context, request, io.Writer) error
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu   sync.Mutex
	busy map[string]bool
}

func newCollector(write func(context.Context, request, io.Writer) error) *collector {
	c := &collector{write: write, busy: map[string]bool{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

func (c *collector) handle(_ cluster.NodeID, _ cluster.GroupID, r request, reply rpc.Reply[[]byte]) {
	if err := c.start(r, reply); err != nil {
		reply(nil, err)
	}
}

func (c *collector) start(r request, reply rpc.Reply[[]byte]) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.ctx.Err() != nil:
		return errors.New("the node is shutting down")
	case c.busy[r.File] && r.File != settingsFile: // it cannot hang, and a report leaves out a node that refuses it
		return errors.New("the node is still collecting this file for another report")
	}
	c.busy[r.File] = true
	c.running.Go(func() {
		file, err := c.collect(r)
		c.mu.Lock()
		delete(c.busy, r.File)
		c.mu.Unlock()
		reply(file, err)
	})
	return nil
}

func (c *collector) collect(r request) (_ []byte, err error) {
	// A report is taken when something is already wrong, and must not end the node.
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %s", describePanic(cause))
		}
	}()
	ctx, cancel := context.WithTimeout(c.ctx, min(r.Duration, maxProfile)+fileTimeout)
	defer cancel()
	var file limitedBuffer
	compressed := gzip.NewWriter(&file)
	if err := c.write(ctx, r, compressed); err != nil {
		return nil, err
	}
	if err := compressed.Close(); err != nil { // also that of any earlier write
		return nil, err
	}
	return file, nil
}

func (c *collector) close() error {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.running.Wait()
	return nil
}

type limitedBuffer []byte

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if len(*b)+len(p) > maxFileBytes {
		return 0, fmt.Errorf("the file exceeds %d MiB when compressed", maxFileBytes>>20)
	}
	*b = append(*b, p...)
	return len(p), nil
}
