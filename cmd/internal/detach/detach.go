// Package detach turns a copy of a node's data directory into an independent deployment. It works
// offline. Package node gives the copy its identity; this package removes what the layers above
// have stored about other regions, the object store and destinations.
package detach

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/strong"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Options describes one run.
type Options struct {
	// Node has the copy's Dir and Keys, and may have its new Cluster.
	Node node.Config
	// AcceptMissing allows a Report with Missing data.
	AcceptMissing bool
	// Confirm sees the last checkpoint before anything changes, and aborts by returning an error.
	Confirm func(*Report) error
}

// Run detaches a directory. See node.Detach for failures and repeated runs.
func Run(ctx context.Context, o Options) (*Report, error) {
	if err := refuseLinks(o.Node.Dir); err != nil {
		return nil, err
	}
	o.Node.KeepKey() // the original may not have a newer key, and must start after a refusal
	var report *Report
	err := node.Detach(ctx, o.Node, node.DetachSteps{
		Confirm: func(deployment string, r *recovery.Assessment) (err error) {
			if report, err = o.check(deployment, r); err != nil {
				return err
			}
			return o.Confirm(report)
		},
		// After a crash or in a snapshot, the ends of the logs may add a table.
		Check: func(r *recovery.Assessment) (err error) {
			report, err = o.check(report.Deployment, r)
			return err
		},
		Rewrite: func(ctx context.Context, n *node.Node) error { return rewrite(ctx, o.Node, n, report) },
	})
	return report, err
}

// check describes a disk, and refuses missing data unless the operator has accepted that.
func (o Options) check(deployment string, disk *recovery.Assessment) (*Report, error) {
	r, err := describe(o.Node, deployment, disk)
	if err == nil && len(r.Missing) > 0 && !o.AcceptMissing {
		err = fmt.Errorf("this copy is incomplete:\n  %s\nadd --accept-missing to continue without that data", strings.Join(r.Missing, "\n  "))
	}
	return r, err
}

// refuseLinks refuses a copy that may share files with the original. The directory, its log and its
// state can be symbolic links to other disks, which most tools copy as links.
func refuseLinks(dir string) error {
	if target, err := os.Readlink(filepath.Clean(dir)); err == nil {
		return fmt.Errorf("%s is a link to %s, which may be the original: copy the files themselves, as cp -RL does, or specify the copy's real path", dir, target)
	}
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		top, _, _ := strings.Cut(name, "/")
		if !slices.Contains([]string{".", "log", "state", datadir.EmbeddedDir}, top) || filepath.Base(name) == "lost+found" {
			return nil
		}
		if err != nil {
			return err
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil // a node is running, which the lock reports
		} else if err != nil {
			return err
		}
		// The log is written in place, so it must not have hard links either.
		stat, ok := info.Sys().(*syscall.Stat_t)
		if e.Type() == fs.ModeSymlink || ok && top == "log" && !e.IsDir() && stat.Nlink > 1 {
			return fmt.Errorf("%s is a link, and may share files with the original: copy the files themselves, as cp -RL does, or mount their copy there",
				filepath.Join(dir, name))
		}
		return nil
	})
}

func rewrite(ctx context.Context, c node.Config, n *node.Node, report *Report) error {
	if err := unlinkRegions(ctx, n.Catalog()); err != nil {
		return fmt.Errorf("unlink the other regions: %w", err)
	}
	s := n.Catalog().State()
	for _, t := range slices.AppendSeq(slices.Collect(maps.Values(s.Tables)), maps.Values(s.Past)) {
		if err := detachTable(ctx, n, t); err != nil {
			return fmt.Errorf("detach table %s: %w", t.Name, err)
		}
	}
	if err := strong.Detach(ctx, c, n); err != nil {
		return err
	}
	if err := disableIdentities(ctx, n.Catalog()); err != nil {
		return fmt.Errorf("disable the stored users: %w", err)
	}
	system := systable.New(n)
	if err := clearSystem(ctx, system); err != nil {
		return fmt.Errorf("forget backups and jobs: %w", err)
	}
	for _, d := range new(process.Destinations).Drivers() {
		if d.Detach == nil {
			continue
		}
		disabled, err := d.Detach(ctx, system)
		if err != nil {
			return fmt.Errorf("disable %s: %w", d.Space, err)
		}
		report.Disabled = append(report.Disabled, disabled...)
	}
	return nil
}

// disableIdentities keeps the original's keys from working in the copy, which learns of no revocation.
func disableIdentities(ctx context.Context, c *catalog.Catalog) error {
	if c.State().IdentityStore == nil {
		return nil
	}
	return c.Update(ctx, func(txn *catalog.Txn) error {
		return txn.PutIdentityStore(catalog.IdentityStore{Name: catalog.NewIdentityStoreName(), Disabled: true})
	})
}

// unlinkRegions keeps only the names of the other regions, so that nodes ignore them in --remotes.
// It also ends all evacuations, and takes back the clients of the global endpoint.
func unlinkRegions(ctx context.Context, c *catalog.Catalog) error {
	s := c.State()
	for _, region := range otherRegions(s) {
		err := c.Update(ctx, func(txn *catalog.Txn) error {
			txn.DeleteRemote(region)
			txn.PutLink(&catalog.Link{Region: region, Unlinked: true})
			return nil
		})
		if err != nil {
			return err
		}
	}
	for region := range s.Assignments {
		if err := c.Update(ctx, func(txn *catalog.Txn) error { txn.DeleteAssignment(region); return nil }); err != nil {
			return err
		}
	}
	for _, e := range s.Evacuations {
		if err := c.Update(ctx, func(txn *catalog.Txn) error { txn.DeleteEvacuation(e); return nil }); err != nil {
			return err
		}
	}
	return nil
}

func otherRegions(s *catalog.State) []string {
	regions := slices.AppendSeq(slices.AppendSeq([]string{}, maps.Keys(s.Remotes)), maps.Keys(s.Links))
	slices.Sort(regions)
	return slices.Compact(regions)
}

// detachTable rewrites the record of a table, which may be a deleted one.
func detachTable(ctx context.Context, n *node.Node, old *catalog.Table) error {
	_, delivers := old.LiveKinesis()
	if !delivers && len(old.Kafka) == 0 && !old.Held() && old.Global == nil && old.Loading == nil {
		return nil
	}
	t := old.Clone()
	t.PITR, t.Holds = nil, nil
	if delivers {
		t.Kinesis = slices.Clone(t.Kinesis)
		t.Kinesis[len(t.Kinesis)-1].Status = catalog.KinesisDisabled
	}
	t.Kafka = slices.Clone(t.Kafka)
	for i := range t.Kafka {
		t.Kafka[i].Status = catalog.KinesisDisabled
	}
	if t.Loading != nil {
		t.Status = catalog.Deleting
	}
	if t.Global != nil {
		globaltable.Detach(t, n.Region(), n.Now().UnixMilli())
	}
	err := n.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		if named := txn.State().Tables[t.Name]; named != nil && named.ID == t.ID {
			txn.PutTable(t)
		} else {
			txn.RetireTable(t)
		}
		return nil
	})
	if err != nil || t.Global == nil || t.Status == catalog.Deleting {
		return err
	}
	return removeFences(ctx, n, t)
}

// removeFences lets a former replica take writes as soon as the node starts.
func removeFences(ctx context.Context, n *node.Node, t *catalog.Table) error {
	for _, p := range t.Partitions {
		g, ok := n.Host().Group(p.Group)
		if !ok {
			return fmt.Errorf("group %v has stopped", p.Group)
		}
		for name := range g.Machine().Consumers() {
			if !strings.HasPrefix(name, machine.FencePrefix) {
				continue
			}
			remove := command.ConsumerChange{Op: command.Remove, Name: name}
			result, err := n.GroupClient(p.Group).Execute(ctx, &command.Command{Kind: command.Consumer, Consumer: remove})
			if err != nil {
				return err
			}
			if result.Err != nil {
				return result.Err
			}
		}
	}
	return nil
}

// keptSpaces lists the spaces of the system table that a copy keeps, up to their first slash. Any
// other, including that of a later feature, may name objects or jobs of the original. A drill's
// record only deletes its temporary table.
func keptSpaces() []string {
	kept := []string{"autoscaling", "drills", "identities", "metrics"}
	for _, d := range new(process.Destinations).Drivers() {
		if d.Detach != nil {
			kept = append(kept, d.Space)
		}
	}
	return kept
}

func clearSystem(ctx context.Context, system *systable.Table) error {
	spaces, err := system.Spaces(ctx)
	if err != nil {
		return err
	}
	for _, space := range spaces {
		if feature, _, _ := strings.Cut(space, "/"); slices.Contains(keptSpaces(), feature) {
			continue
		}
		var keys []string
		for r, err := range system.All(ctx, space, systable.Range{}) {
			if err != nil {
				return err
			}
			keys = append(keys, r.Key)
		}
		if err := system.Delete(ctx, space, keys...); err != nil {
			return err
		}
	}
	return nil
}
