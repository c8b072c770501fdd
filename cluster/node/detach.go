package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/storage"
)

// ErrDetached is the result of Detach for a directory that has not been opened since it was detached.
var ErrDetached = errors.New("the directory is detached already")

// DetachSteps are the caller's parts of Detach, in order. An error from any of them ends it.
type DetachSteps struct {
	// Confirm sees the new cluster name and the data of the last checkpoint, before anything changes.
	Confirm func(clusterName string, r *recovery.Assessment) error
	// Check sees all data, before the missing partitions are replaced with empty ones.
	Check func(*recovery.Assessment) error
	// Rewrite gets the node once it leads every group, and runs no jobs. It must be idempotent.
	Rewrite func(context.Context, *Node) error
}

// Detach makes the copy of a disk in c.Dir the only node of a new region, which is no successor of
// the original. c.Cluster is its new cluster name, and is generated if empty. Detach opens no
// connection. If it fails after Confirm, it must be repeated before the node can start.
func Detach(ctx context.Context, c Config, steps DetachSteps) error {
	f, err := datadir.ReadRecord(c.Dir)
	if err != nil {
		return err
	}
	if c.Cluster, err = detachedName(f, c.Cluster); err != nil {
		return err
	}
	c.ID, c.Region, c.Address = f.Node, f.Region, "unknown"
	c.isolate()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c.Fatal = fail

	var assessor *recovery.Assessor
	var refusal error
	c.survive = func(n *Node, survivors []host.Survivor) error {
		if err := checkCatalogIntact(c.Dir, survivors); err != nil {
			return err
		}
		assessor = recovery.NewAssessor(recovery.AssessorOptions{ID: c.ID, Region: c.Region, Cluster: c.Cluster, Identity: n.identity, Detach: true})
		refusal = assessor.Confirm(ctx, survivors, func(r *recovery.Assessment) error { return cmp.Or(steps.Confirm(c.Cluster, r), ctx.Err()) })
		return refusal
	}
	n, err := New(c)
	switch {
	case refusal != nil && f.Detaching:
		return fmt.Errorf("%w; %w", refusal, datadir.ErrDetaching)
	case refusal != nil:
		return refusal
	case storage.AsDamage(err) != nil:
		return fmt.Errorf("%w: copy the directory again, from a snapshot or from a stopped node whose files are intact", err)
	case err != nil:
		return err
	}
	if err = n.detach(ctx, assessor, steps); err != nil {
		err = fmt.Errorf("%w; %w", cmp.Or(context.Cause(ctx), err), datadir.ErrDetaching)
	}
	return errors.Join(err, n.Close())
}

// KeepKey moves the key that opens the data directory to the front of Keys, so that opening it
// rotates no key. If there is none, opening it reports why.
func (c *Config) KeepKey() {
	for i := range c.Keys {
		key := c.Keys[i : i+1]
		if _, _, err := datadir.ReadSealer(&datadir.Options{Dir: c.Dir, Keys: key}); err == nil {
			c.Keys = slices.Concat(key, c.Keys[:i], c.Keys[i+1:])
			return
		}
	}
}

// detachedName checks that a directory can be detached, and returns its new cluster name.
func detachedName(f datadir.Record, wanted string) (string, error) {
	unchanged := wanted == "" || wanted == f.Cluster
	switch {
	case f.Detaching && unchanged:
		return f.Cluster, nil
	case f.Detaching: // the original's name is no longer known, and must not come back
		return "", storage.Validationf("an interrupted run has named the deployment %s: run the command again with that name", f.Cluster)
	case f.Recovering != "":
		return "", storage.Validationf("the directory was copied during a recovery: finish that, and copy it again")
	case f.DetachedBoot != 0 && unchanged && f.DetachedBoot == f.Boot:
		return "", ErrDetached
	case f.DetachedBoot != 0 && unchanged:
		return "", storage.Validationf("the directory was detached as deployment %s and has been used since, so nothing was changed: "+
			"to detach a copy of that deployment, give it another name with --cluster", f.Cluster)
	case wanted == "":
		return "copy-" + uuid.NewString()[:8], nil
	case wanted == cmp.Or(f.Cluster, defaultCluster):
		return "", storage.Validationf("%s is the name of the original deployment: give the copy another with --cluster", wanted)
	case !name.MatchString(wanted):
		return "", storage.Validationf("deployment name %q: use 1 to 63 letters, digits, '.', '_' and '-'", wanted)
	}
	return wanted, nil
}

func (n *Node) detach(ctx context.Context, assessor *recovery.Assessor, steps DetachSteps) error {
	rebuilder := n.newRebuilder()
	if err := rebuilder.Load(ctx, assessor); err != nil {
		return err
	}
	if err := steps.Check(n.remains(assessor)); err != nil {
		return err
	}
	if err := rebuilder.FromDisk(ctx, assessor); err != nil {
		return err
	}
	if err := steps.Rewrite(ctx, n); err != nil {
		return err
	}
	return rebuilder.FinishDetach(ctx)
}
