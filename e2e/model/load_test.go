package model

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// A three-region deployment takes every hazard under client load, keeps serving and
// loses nothing.
func TestHazardsUnderLoad(t *testing.T) {
	t.Parallel()
	skipped, variables := rare, ""
	if os.Getenv("MODEL_DURATION") != "" {
		skipped, variables = 0, "MODEL_DURATION=1s "
	}
	r := newRun(t, 0, command(t, variables))
	r.deployment = deploy(t, topology{nodes: 3, partitions: []int{2, 1, 3}})
	r.step("create", func() {
		r.begin(r.plainTable(global))
		r.openStream(r.node())
	})
	r.table.loaded = true
	clients := each(r.Nodes(), r.startClient)
	for _, a := range selected(t, global, skipped) {
		if !a.isHazard() {
			continue
		}
		r.step(a.name, func() {
			r.prune()
			a.do(r)
			before := each(clients, func(c *client) int64 { return c.rounds.Load() })
			r.checkTable()
			for i, c := range clients {
				r.await("progress at "+c.node.Name(), func() error { return equal(c.rounds.Load() > before[i], true) })
			}
		})
	}
	r.step("stop the clients", func() {
		for _, c := range clients {
			close(c.stop)
			<-c.done
			r.table.put(c.written...)
			r.note("%d items at %s", len(c.written), c.node.Name())
		}
		r.table.loaded = false
	})
	r.finish()
}

// loadAttribute marks the items of background clients.
const loadAttribute = "load"

// client writes, reads and deletes its own keys at one node. Any error aborts the run.
type client struct {
	node       *local.Node
	stop, done chan struct{}
	rounds     atomic.Int64
	written    []item // acknowledged and not deleted; read it after done is closed
}

func (r *run) startClient(n *local.Node) *client {
	c := &client{node: n, stop: make(chan struct{}), done: make(chan struct{})}
	d, t := r.deployment, r.table
	period := 40 * time.Millisecond
	if testing.Short() {
		period *= 5
	}
	d.routines.Go(func() {
		defer close(c.done)
		tick := time.NewTicker(period)
		defer tick.Stop()
		for {
			select {
			case <-c.stop:
				return
			case <-tick.C:
			}
			if err := c.round(d, t); err != nil {
				d.abort(fmt.Errorf("background client at %s: %w", n.Name(), err))
				return
			}
		}
	})
	return c
}

func (c *client) round(d *deployment, t *table) error {
	round := int(c.rounds.Load())
	defer c.rounds.Add(1)
	it := item{"pk": str(fmt.Sprint(round)), "sk": str(c.node.Name()), loadAttribute: number(round)}
	if _, err := d.send(c.node, t.putItem(it)); err != nil {
		return err
	}
	res, err := d.send(c.node, t.request("GetItem", object{"Key": t.key(it), "ConsistentRead": true}))
	if err != nil {
		return err
	}
	if err := it.compare(res.Item); err != nil {
		return err
	}
	if round%3 == 0 {
		_, err = d.send(c.node, t.deleteItem(it))
		return err
	}
	c.written = append(c.written, it)
	return nil
}
