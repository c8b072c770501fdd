package damage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// blockedPoll is how often two damaged nodes are asked whether they need an operator.
const blockedPoll = 5 * time.Second

// unblock follows the manual once two damaged nodes both report that their repair is blocked.
func (r *Region) unblock(ctx context.Context) error {
	if len(r.victims) < 2 || r.recovered || time.Since(r.polled) < blockedPoll {
		return nil
	}
	r.polled = time.Now()
	for _, v := range r.victims {
		switch remedy := v.remedy(ctx); {
		case remedy == "":
			return nil
		case r.victims[0].contained && r.victims[1].contained:
			return giveUp("the damage must heal without an operator, but %s is blocked: %s", v.Name(), remedy)
		}
	}
	r.recovered = true
	if err := r.recoverQuorum(ctx); err != nil {
		return giveUp("the remedy for two damaged nodes has failed: %v", err)
	}
	return nil
}

// recoverQuorum recovers the region on the undamaged node, and starts the others with empty directories.
func (r *Region) recoverQuorum(ctx context.Context) error {
	for _, n := range r.region.Nodes {
		if err := n.Process().Terminate(ctx); err != nil {
			return fmt.Errorf("stop %s: %w", n.Name(), err)
		}
	}
	n := r.undamaged()
	args := []string{"recover", "--yes", "--data-dir", n.Dir}
	if i := slices.Index(n.Args, "--encryption-key-file"); i >= 0 {
		args = append(args, n.Args[i:i+2]...)
	}
	if out, err := exec.CommandContext(ctx, n.Binary, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("roundtable recover: %w: %s", err, out)
	}
	err := n.Restart(ctx)
	for _, v := range r.victims {
		err = errors.Join(err, os.RemoveAll(v.Dir), v.Start())
	}
	return err
}

// runAlone damages an item of a single node. The node must report that, keep serving its other
// tables, and be intact once the damaged table is deleted.
func (r *Region) runAlone(ctx context.Context) error {
	v := r.victims[0]
	if v.Table == 0 || v.State != Running {
		return errors.New("a single node needs a case with a table and a running node")
	}
	if err := r.prepare(ctx); err != nil {
		return err
	}
	if err := v.damage(); err != nil {
		return err
	}
	if _, err := r.verify(ctx, false); err != nil {
		return err
	}
	v.foundBy = "verify"
	err := until(ctx, "the repair to be blocked", func(ctx context.Context) error {
		if v.remedy(ctx) == "" {
			return errors.New("the status has no blocked finding with a remedy")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if _, err := v.Ask(ctx, "/readyz"); err != nil {
		return fmt.Errorf("the node is not ready: %w", err)
	}
	lost := r.clients[v.Table-1]
	r.clients = slices.DeleteFunc(r.clients, func(c *client) bool { return c.table == lost.table })
	err = r.each(func(c *client) error { return errors.Join(c.scan(ctx, 0), c.burst(ctx, 0)) })
	if err = errors.Join(err, lost.expectUnavailable(ctx)); err != nil {
		return err
	}
	if err := sdk.DropTable(ctx, []*local.Region{r.region}, lost.table); err != nil {
		return err
	}
	if err := r.awaitHealthy(ctx, "the deletion of the table"); err != nil {
		return err
	}
	return r.checkIntact(ctx)
}

// expectUnavailable checks that a scan of a single node's damaged table ends with a server error.
func (c *client) expectUnavailable(ctx context.Context) error {
	c.conns[0].Close() // the node has restarted since the last request
	defer c.conns[0].Close()
	response, err := c.conns[0].Call(ctx, "Scan", fmt.Appendf(nil, `{"TableName":%q,"Select":"COUNT"}`, c.table))
	if status, ok := errors.AsType[*wire.StatusError](err); !ok || status.Status < 500 {
		return wrong("a scan of the damaged table returned %q, %v", response, err)
	}
	return nil
}
