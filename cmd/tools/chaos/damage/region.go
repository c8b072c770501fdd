package damage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

const (
	clients = 3
	// burst is how many requests each client makes at full speed after the damage. They reach most
	// blocks of an SSTable, but leave some damage for the scrub to find.
	burst = 50
	// thinkTime separates a client's requests at other times.
	thinkTime = 100 * time.Millisecond
)

// Region takes the nodes of a local region through one case after the other. A successful Begin
// must be followed by End. After an error the Region is unusable.
type Region struct {
	region  *local.Region
	tables  int
	clients []*client

	// The rest describes the current case.
	victims       []*victim
	since, polled time.Time
	// recovered is set once the region has needed an operator.
	recovered bool
	// load is the clients' background work, which ends when stop is closed.
	load *errgroup.Group
	stop chan struct{}
	// failed is done once a client or the case has failed.
	failed context.Context
	cancel context.CancelFunc
}

// NewRegion prepares cases in a region that accepts any credentials. The first case creates the
// tables, of which there may be up to three.
func NewRegion(r *local.Region, tables int) *Region { return &Region{region: r, tables: tables} }

// Run is Begin and End. A region of one node can run only one case, which must name a table.
func (r *Region) Run(ctx context.Context, index int, cases ...Case) (class, summary string, err error) {
	if len(r.region.Nodes) > 1 {
		if err := r.Begin(ctx, index, cases...); err != nil {
			return "", "", err
		}
		return r.End()
	}
	if err = r.reset(ctx, index, cases); err == nil {
		err = r.runAlone(ctx)
	}
	_, summary, err = r.outcome(err)
	return "blocked until the table was deleted", summary, err
}

// Begin starts the clients, damages a file of the node with the given index, and has the clients read
// and write through that node. A second case damages the next node at the same time. ctx must last
// until End returns.
func (r *Region) Begin(ctx context.Context, index int, cases ...Case) error {
	if err := r.reset(ctx, index, cases); err != nil {
		return err
	}
	r.startLoad(ctx)
	err := r.inject(r.failed)
	if err == nil {
		err = r.burst(r.failed)
	}
	if err != nil {
		_, _, err = r.outcome(r.stopLoad(err))
	}
	return err
}

// End has the nodes find what is left of the damage, and waits for their repair. It then checks that
// the region is intact, and stops the clients. class says what the damage has cost.
func (r *Region) End() (class, summary string, err error) {
	if err = r.reveal(r.failed); err == nil {
		err = r.checkIntact(r.failed)
	}
	return r.outcome(r.stopLoad(err))
}

func (r *Region) reset(ctx context.Context, index int, cases []Case) error {
	r.victims, r.since, r.polled, r.recovered = nil, time.Now(), time.Now(), false
	for i, c := range cases {
		at := (index + i) % len(r.region.Nodes)
		r.victims = append(r.victims, &victim{Node: r.region.Nodes[at], Case: c, index: at})
	}
	if r.clients != nil {
		return nil
	}
	for id := range clients {
		r.clients = append(r.clients, newClient(r.region, tableNames[id%r.tables], id, cases[0].Seed))
	}
	for _, table := range tableNames[:r.tables] {
		if err := sdk.CreateTable(ctx, sdk.Client(r.region), table); err != nil {
			return err
		}
		for _, n := range r.region.Nodes {
			if err := sdk.AwaitActive(ctx, sdk.NodeClient(n), table, 0); err != nil {
				return err
			}
		}
	}
	return r.each(func(c *client) error { return c.rewrite(ctx, index) })
}

// undamaged returns a node that is no victim, unless there is none.
func (r *Region) undamaged() *local.Node {
	return r.region.Nodes[(r.victims[0].index+len(r.victims))%len(r.region.Nodes)]
}

func (r *Region) startLoad(ctx context.Context) {
	ctx, r.cancel = context.WithCancel(ctx)
	r.load, r.failed = errgroup.WithContext(ctx)
	r.stop = make(chan struct{})
	for _, c := range r.clients {
		r.load.Go(func() (err error) {
			for err == nil {
				select {
				case <-r.stop:
					return nil
				case <-time.After(thinkTime):
				}
				c.mu.Lock()
				err = c.step(r.failed, r.victims[c.random.IntN(len(r.victims))].index)
				c.mu.Unlock()
			}
			return err
		})
	}
}

// stopLoad stops the clients, and adds their error to err.
func (r *Region) stopLoad(err error) error {
	defer r.cancel()
	close(r.stop)
	if err != nil {
		r.cancel() // the region may never respond again
	}
	return errors.Join(err, r.load.Wait())
}

// outcome sums up a case that has ended with err.
func (r *Region) outcome(err error) (class, summary string, _ error) {
	var checked, retried int
	for _, c := range r.clients {
		checked, retried = checked+c.checked, retried+c.retried
		c.checked, c.retried = 0, 0
		for _, conn := range c.conns {
			conn.Close()
		}
	}
	var costs []string
	for _, v := range r.victims {
		summary += v.String() + "; "
		if err == nil && !r.recovered {
			class, err = v.cost()
			costs = append(costs, class)
		}
	}
	summary += fmt.Sprintf("%d correct responses, %d retryable errors", checked, retried)
	switch {
	case err != nil:
		return "", "", fmt.Errorf("%s: %w", summary, err)
	case r.recovered && (r.victims[0].contained || r.victims[1].contained):
		return "blocked until roundtable recover, although one node had only damaged items", summary, nil
	case r.recovered:
		return "blocked until roundtable recover", summary, nil
	}
	slices.Sort(costs)
	return strings.Join(costs, " + "), summary, nil
}

// each interrupts the background work of all clients with a task.
func (r *Region) each(task func(*client) error) error {
	return errors.Join(loop.Map(r.clients, func(c *client) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		return task(c)
	})...)
}

// scan checks all items through each victim.
func (r *Region) scan(ctx context.Context) error {
	return r.each(func(c *client) (err error) {
		for _, v := range r.victims {
			err = errors.Join(err, c.scan(ctx, v.index))
		}
		return err
	})
}

// prepare gives the victims empty caches, and two generations of every item in different SSTables.
func (r *Region) prepare(ctx context.Context) error {
	for _, v := range r.victims {
		if tables, _ := SSTableData.list(v.Dir); len(tables) == 0 {
			if err := v.flush(ctx); err != nil {
				return err
			}
		}
	}
	err := r.each(func(c *client) error { return c.rewrite(ctx, r.victims[0].index) })
	if err == nil {
		err = r.scan(ctx)
	}
	for _, v := range r.victims {
		switch {
		case err != nil, v.State == Stopped: // the stop writes an SSTable
		case v.File == Memtable: // a restart would leave it empty
			err = v.awaitCheckpoint(ctx)
		default:
			err = v.flush(ctx)
		}
	}
	return err
}

// inject damages the victims, and returns with all of them started.
func (r *Region) inject(ctx context.Context) error {
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if err := r.stopAndDamage(ctx); err != nil {
		return err
	}
	started := false
	for _, v := range r.victims {
		if v.State != Running {
			started = true
			if err := v.start(); err != nil {
				return err
			}
		}
	}
	if !started {
		return nil
	}
	return r.awaitHealthy(ctx, "the start")
}

func (r *Region) stopAndDamage(ctx context.Context) (err error) {
	if len(r.victims) > 1 {
		// No remedy could bring back a write that only the two victims have.
		for _, c := range r.clients {
			c.mu.Lock()
			defer c.mu.Unlock()
		}
		err = r.awaitCaughtUp(ctx)
	}
	for _, v := range r.victims {
		switch {
		case err != nil:
		case v.State == Stopped:
			err = v.Process().Terminate(ctx)
		case v.State == Killed:
			err = v.Process().Kill()
		}
	}
	for _, v := range r.victims {
		if err == nil {
			err = v.damage()
		}
	}
	return err
}

// burst has the clients use the victims at full speed. Two victims may need help before that can end.
func (r *Region) burst(ctx context.Context) error {
	var failed, unhelped error
	done := make(chan struct{})
	go func() {
		defer close(done)
		failed = r.each(func(c *client) (err error) {
			for _, v := range r.victims {
				if err == nil {
					err = c.burst(ctx, v.index)
				}
			}
			return err
		})
	}()
	for unhelped == nil {
		select {
		case <-done:
			return failed
		case <-time.After(time.Second):
			unhelped = r.supervise(ctx)
		}
	}
	r.cancel()
	<-done
	return errors.Join(unhelped, failed)
}

// latent returns the victims that may still have damage which they have not found.
func (r *Region) latent() []*victim {
	return slices.DeleteFunc(slices.Clone(r.victims), func(v *victim) bool { return v.foundBy != "" || r.recovered })
}

// reveal leaves no latent damage behind for the next case.
func (r *Region) reveal(ctx context.Context) error {
	if err := r.awaitHealthy(ctx, "a request"); err != nil {
		return err
	}
	// A run of verify may end at the first damaged node.
	for clean := false; !clean && len(r.latent()) > 0; {
		v, err := r.verify(ctx, false)
		if err != nil {
			return err
		}
		clean = len(v.Findings)+len(v.Unchecked) == 0
		if err := r.awaitHealthy(ctx, "verify"); err != nil {
			return err
		}
	}
	for _, v := range r.latent() {
		// Every byte of an SSTable has a checksum, and the file never changes.
		if _, err := os.Stat(v.Path); err == nil && filepath.Ext(v.Path) == ".sst" {
			return errors.New("verify has not found the damage")
		}
		if v.State != Running {
			continue
		}
		// Some files are read only at startup.
		if err := errors.Join(v.Process().Kill(), v.start()); err != nil {
			return err
		}
		if err := r.awaitHealthy(ctx, "the next start"); err != nil {
			return err
		}
	}
	return nil
}
