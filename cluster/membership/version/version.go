// Package version tracks the cluster version, which selects the formats and apply rules that
// leaders may use. It rises once every registered node supports a newer one, unless an operator
// holds it, and never falls.
package version

import (
	"context"
	"log/slog"
	"math"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Options configures a Manager.
type Options struct {
	Identity *datadir.Identity
	Catalog  Catalog
	// Fatal stops the node.
	Fatal  func(error)
	Logger *slog.Logger
}

// Manager holds a node's cluster version.
type Manager struct {
	opts    Options
	current atomic.Uint32
}

// New returns a Manager.
func New(o Options) *Manager {
	vm := &Manager{opts: o}
	vm.current.Store(uint32(Stored(o.Identity)))
	return vm
}

// Stored is the cluster version that a directory's node starts with.
func Stored(id *datadir.Identity) command.ClusterVersion {
	return max(id.Read().ClusterVersion, command.MinVersion)
}

// Current is the version that this node writes entries with.
func (vm *Manager) Current() command.ClusterVersion { return command.ClusterVersion(vm.current.Load()) }

// Adopt takes over the catalog's region id and cluster version. It persists them first, because a
// restarted node handshakes and leads groups before it has read the catalog.
func (vm *Manager) Adopt(r catalog.Region) error {
	f := vm.opts.Identity.Read()
	clusterVersion := r.Level
	if r.Migrating {
		clusterVersion = f.ClusterVersion
	}
	if r.ID == "" || f.RegionID == r.ID && clusterVersion <= f.ClusterVersion {
		return nil
	}
	err := vm.opts.Identity.CheckRegion(r)
	if err == nil {
		err = vm.opts.Identity.Update(func(f *datadir.Record) {
			if f.Recovering == r.ID && !f.Detaching {
				f.Recovering, f.Left, f.InitialMembers, f.Addresses = "", r.LeftStores, nil, nil
				f.Damaged = nil
			}
			f.RegionID, f.ClusterVersion = r.ID, max(clusterVersion, f.ClusterVersion)
		})
	}
	if err != nil {
		vm.opts.Fatal(err)
		return err
	}
	if r.Level > vm.Current() {
		vm.current.Store(uint32(r.Level))
		vm.opts.Logger.Info("cluster version raised; downgrade is no longer possible", "cluster_version", r.Level)
	}
	return nil
}

// Raise sets the cluster version to the highest that all nodes support. It waits for the initial
// members to register.
func (vm *Manager) Raise(ctx context.Context, s *catalog.State) error {
	if Supported(s) <= s.Region.Level || !vm.opts.Identity.BootstrapComplete(s) {
		return nil
	}
	return vm.opts.Catalog.Update(ctx, func(t *catalog.Txn) error {
		r := t.State().Region
		if l := Supported(t.State()); l > r.Level {
			r.Level = l
			t.PutRegion(&r)
		}
		return nil
	})
}

// Check refuses a node whose binary does not support the cluster version.
func Check(region string, id cluster.NodeID, current, supported command.ClusterVersion) error {
	if current <= supported {
		return nil
	}
	return storage.Validationf("region %s is at cluster version %d, but the binary of node %s supports up to version %d: run the release that the other nodes run",
		region, current, id, supported)
}

// Supported is the highest version that all registered nodes offer. Nodes that are down count,
// because they must apply what they missed.
func Supported(s *catalog.State) command.ClusterVersion {
	if len(s.Nodes) == 0 {
		return command.MinVersion
	}
	lowest := command.ClusterVersion(math.MaxUint8)
	for _, node := range s.Nodes {
		lowest = min(lowest, max(node.Level, command.MinVersion))
	}
	return lowest
}
