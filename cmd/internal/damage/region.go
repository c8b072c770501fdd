package damage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/local"
)

const (
	clients = 3
	// burst is how many requests each client makes at full speed after the damage. They reach most
	// blocks of an SSTable, but leave some damage for the scrub to find.
	burst = 50
	// thinkTime separates a client's requests at other times.
	thinkTime = 100 * time.Millisecond
	// maxStarts is how often a node may start after the damage: once to find it, once to repair it,
	// and once more if it was started by the test.
	maxStarts = 3
)

// Region takes the nodes of a local region through one case after the other. A successful Begin
// must be followed by End. After an error the Region is unusable.
type Region struct {
	region  *local.Region
	clients []*client

	// The rest describes the current case.
	current Case
	index   int
	victim  *local.Node
	since   time.Time
	starts  int
	outcome Outcome
	// load is the clients' background work, which ends when stop is closed.
	load *errgroup.Group
	stop chan struct{}
	// failed is done once a client has failed.
	failed context.Context
}

// Outcome is what became of a case.
type Outcome struct {
	Result
	// FoundBy says what revealed the damage. It is empty if the node overwrote the damaged part or
	// never needed it.
	FoundBy string
	// Exits counts how often the process ended by itself.
	Exits int
	// Checked counts correct responses, and Retried retryable errors.
	Checked, Retried int
}

func (o Outcome) String() string {
	found := "without effect"
	if o.FoundBy != "" {
		found = "found by " + o.FoundBy + " and repaired"
	}
	return fmt.Sprintf("%s; %s; %d exits, %d correct responses, %d retryable errors", o.Description, found, o.Exits, o.Checked, o.Retried)
}

// NewRegion prepares cases in a region that accepts any credentials. The first case creates a table.
func NewRegion(r *local.Region) *Region { return &Region{region: r} }

// Begin starts the clients, damages a file of the node with the given index, and has the clients read
// and write through that node. ctx must last until End returns.
func (r *Region) Begin(ctx context.Context, c Case, index int) error {
	r.current, r.index, r.victim = c, index, r.region.Nodes[index]
	r.since, r.starts, r.outcome = time.Now(), 0, Outcome{}
	if r.clients == nil {
		if err := r.createTable(ctx); err != nil {
			return err
		}
	}
	r.startLoad(ctx)
	err := r.prepare(r.failed)
	if err == nil {
		r.outcome.Result, err = c.Apply(r.victim.Dir)
	}
	if err == nil && c.State != Running {
		r.starts++
		if err = r.victim.Start(); err == nil {
			err = r.awaitHealthy(r.failed, "the start")
		}
	}
	if err == nil {
		err = r.each(func(c *client) (err error) {
			for i := 0; i < burst && err == nil; i++ {
				err = c.step(r.failed, index)
			}
			return err
		})
	}
	if err != nil {
		return r.finish(err)
	}
	return nil
}

// End has the node find what is left of the damage, and waits for its repair. It then checks that
// the region is intact, and stops the clients.
func (r *Region) End() (Outcome, error) {
	err := r.reveal(r.failed)
	if err == nil {
		err = r.checkIntact(r.failed)
	}
	err = r.finish(err)
	return r.outcome, err
}

func (r *Region) createTable(ctx context.Context) error {
	if err := sdk.CreateTable(ctx, sdk.Client(r.region), table); err != nil {
		return err
	}
	for _, n := range r.region.Nodes {
		if err := sdk.AwaitActive(ctx, sdk.NodeClient(n), table, 0); err != nil {
			return err
		}
	}
	for id := range clients {
		r.clients = append(r.clients, newClient(r.region, id, r.current.Seed))
	}
	return r.each(func(c *client) error { return c.rewrite(ctx, r.index) })
}

func (r *Region) startLoad(ctx context.Context) {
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
				err = c.step(r.failed, r.index)
				c.mu.Unlock()
			}
			return err
		})
	}
}

// finish stops the clients, and adds their error and the case to err.
func (r *Region) finish(err error) error {
	close(r.stop)
	err = errors.Join(r.load.Wait(), err)
	for _, c := range r.clients {
		r.outcome.Checked += c.checked
		r.outcome.Retried += c.retried
		c.checked, c.retried = 0, 0
		for _, conn := range c.conns {
			conn.Close()
		}
	}
	if err != nil {
		return fmt.Errorf("%s (%s): %w", r.victim.Name(), r.outcome.Description, err)
	}
	return nil
}

// each interrupts the background work of all clients with a task.
func (r *Region) each(task func(*client) error) error {
	return errors.Join(duty.Map(r.clients, func(c *client) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		return task(c)
	})...)
}

// prepare leaves the node in the case's state, with empty caches and two generations of every item
// in different SSTables. A graceful stop writes an SSTable.
func (r *Region) prepare(ctx context.Context) error {
	restart := func() error {
		if err := r.victim.Process().Terminate(ctx); err != nil {
			return err
		}
		return r.victim.Restart(ctx)
	}
	if tables, _ := SSTableData.list(r.victim.Dir); len(tables) == 0 {
		if err := restart(); err != nil {
			return err
		}
	}
	err := r.each(func(c *client) error {
		return errors.Join(c.rewrite(ctx, r.index), c.scan(ctx, r.index))
	})
	if err != nil {
		return err
	}
	if r.current.State == Stopped {
		return r.victim.Process().Terminate(ctx)
	}
	// A restart would leave the memtable empty.
	if r.current.File == Memtable {
		err = r.awaitCheckpoint(ctx)
	} else {
		err = restart()
	}
	if err == nil && r.current.State == Killed {
		return r.victim.Process().Kill()
	}
	return err
}

// awaitCheckpoint returns once the node has flushed its recent writes to the memtable.
func (r *Region) awaitCheckpoint(ctx context.Context) error {
	begin := time.Now()
	return local.Until(ctx, "a checkpoint", func(context.Context) (bool, error) {
		info, err := os.Stat(filepath.Join(r.victim.Dir, patterns[Checkpoint]))
		return err == nil && info.ModTime().After(begin), err
	})
}

// reveal leaves no latent damage behind, which the next case would turn into two damaged nodes.
func (r *Region) reveal(ctx context.Context) error {
	if err := r.awaitHealthy(ctx, "a request"); err != nil || r.outcome.FoundBy != "" {
		return err
	}
	if _, err := r.verify(ctx, false); err != nil {
		return err
	}
	if err := r.awaitHealthy(ctx, "verify"); err != nil || r.outcome.FoundBy != "" {
		return err
	}
	// Every byte of an SSTable has a checksum, and the file never changes.
	if _, err := os.Stat(r.outcome.Path); err == nil && filepath.Ext(r.outcome.Path) == ".sst" {
		return errors.New("verify has not found the damage")
	}
	if r.current.State != Running {
		return nil
	}
	// Some files are read only at startup.
	r.starts++
	if err := errors.Join(r.victim.Process().Kill(), r.victim.Start()); err != nil {
		return err
	}
	return r.awaitHealthy(ctx, "the next start")
}

// awaitHealthy waits until the node is ready and no repair is in progress. It restarts a process that
// exits, as a service manager would. If this is the first sight of a finding, it credits the cause.
func (r *Region) awaitHealthy(ctx context.Context, cause string) error {
	return local.Until(ctx, r.victim.Name()+" to be healthy after "+cause, func(ctx context.Context) (bool, error) {
		if !r.victim.Running() {
			return false, r.restart(ctx)
		}
		findings, err := r.health(ctx)
		if err != nil {
			duty.Sleep(ctx, 100*time.Millisecond) // a status is costly
			return false, err
		}
		if findings > 0 && r.outcome.FoundBy == "" {
			r.outcome.FoundBy = cause
		}
		return true, nil
	})
}

func (r *Region) restart(ctx context.Context) error {
	p := r.victim.Process()
	exit := p.Wait(ctx)
	r.outcome.Exits++
	if r.current.State == Running && r.current.Kind == Truncation {
		p.ExpectCrash() // access to a mapped file beyond its end raises SIGBUS
	}
	if r.starts++; r.starts > maxStarts {
		return &local.GiveUp{Reason: fmt.Sprintf("the node is in a crash loop (%v):\n%s", exit, p.Tail(10))}
	}
	return r.victim.Start()
}

// health returns an error unless all nodes are ready and have all their peers. It counts the findings
// of this case.
func (r *Region) health(ctx context.Context) (findings int, _ error) {
	if _, err := r.victim.Ask(ctx, "/readyz"); err != nil {
		return 0, err
	}
	status, err := r.victim.Status(ctx)
	if err != nil {
		return 0, err
	}
	if len(status.Nodes) != len(r.region.Nodes) || len(status.NotReady) > 0 {
		return 0, fmt.Errorf("the status lists %d nodes, of which these are not ready: %v", len(status.Nodes), status.NotReady)
	}
	for _, n := range status.Nodes {
		if !n.Reachable || len(n.Peers) < n.Assigned {
			return 0, fmt.Errorf("node %s reports %d of its %d peers", n.ID, len(n.Peers), n.Assigned)
		}
		for _, p := range n.Peers {
			if p.Changing || p.Leader == "" {
				return 0, fmt.Errorf("%v is changing its members or has no leader", p.Group)
			}
		}
		for _, f := range n.Integrity.Findings {
			switch {
			case f.Time.Before(r.since):
			case f.Kind != node.DamagedFile || string(n.ID) != r.victim.ID:
				return 0, &local.GiveUp{Reason: fmt.Sprintf("the damage has spread: node %s reports %+v", n.ID, f)}
			case f.State != node.Repaired:
				return 0, fmt.Errorf("the repair is incomplete: %+v", f)
			default:
				findings++
			}
		}
	}
	return findings, nil
}

// checkIntact checks that all files are intact, that all peers are equal, and that they match the model.
func (r *Region) checkIntact(ctx context.Context) error {
	v, err := r.verify(ctx, true)
	if err != nil {
		return err
	}
	if len(v.Findings) > 0 {
		return fmt.Errorf("after the repair, verify finds %+v", v.Findings)
	}
	return r.each(func(c *client) error { return c.scan(ctx, r.index) })
}

// verify runs `roundtable verify` through a healthy node until it has a finding or has checked
// everything. Unless the run must be complete, it also ends when the damaged node has exited.
func (r *Region) verify(ctx context.Context, complete bool) (v node.Verification, _ error) {
	through := r.region.Nodes[(r.index+1)%len(r.region.Nodes)]
	err := local.Until(ctx, "a complete run of verify", func(ctx context.Context) (bool, error) {
		out, exit := exec.CommandContext(ctx, through.Binary, "verify", "--json", "--endpoint", "http://"+through.Operations).Output()
		v = node.Verification{}
		if err := json.Unmarshal(out, &v); err != nil {
			if failed, ok := errors.AsType[*exec.ExitError](exit); ok {
				out = failed.Stderr
			}
			return false, &local.GiveUp{Reason: fmt.Sprintf("roundtable verify: %v: %s", errors.Join(exit, err), out)}
		}
		clean := len(v.Findings) == 0 && len(v.Unchecked) == 0
		if clean != (exit == nil) || clean && (v.NodesScrubbed < len(r.region.Nodes) || v.GroupsCompared == 0) {
			return false, &local.GiveUp{Reason: fmt.Sprintf("roundtable verify ended with %v after %s", exit, out)}
		}
		return clean || len(v.Findings) > 0 || !complete && !r.victim.Running(), fmt.Errorf("not checked: %v", v.Unchecked)
	})
	return v, err
}
