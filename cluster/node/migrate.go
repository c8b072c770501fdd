package node

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// A node reads every cluster version, but writes none below command.MinVersion. So its first start on an older
// directory cannot be undone, and it cannot work beside older releases. See docs/design/formats.md.

// migratesAtStart reports whether opening the directory migrates it. An embedded node waits for its cluster
// instead, and a recovery changes nothing before the operator agrees.
func (c *Config) migratesAtStart() bool { return !c.InMemory && !c.Lent && c.survive == nil }

// checkMigration refuses a migration that the operator cannot have intended. It writes nothing.
func (n assembler) checkMigration() error {
	c := &n.config
	if !c.migratesAtStart() {
		return nil
	}
	f, err := datadir.ReadRecord(c.Dir)
	if err != nil || !f.Migrating() || f.Node != c.ID || f.Region != c.Region {
		return nil // opening the directory reports any error
	}
	refuse := func(reason, remedy string) error {
		return storage.Validationf("%s is at cluster version %d, and this release would migrate it to %d for good, but %s. The directory is unchanged. "+
			"Either %s, or upgrade the region to 1.0.0 and finalize that first", c.Dir, max(f.ClusterVersion, command.V1), command.MinVersion, reason, remedy)
	}
	if c.HoldVersion {
		return refuse("hold-version is set", "remove that setting")
	}
	if outdated := n.outdatedPeers(f); len(outdated) > 0 {
		return refuse("these nodes still run a release before 1.0.0: "+strings.Join(outdated, ", "), "stop all nodes of the region before you upgrade one")
	}
	return nil
}

// outdatedPeers lists the nodes that answer at their stored addresses with a binary below command.MinVersion.
// The handshake refuses any that this misses.
func (n assembler) outdatedPeers(f datadir.Record) []string {
	t := transport.New(transport.Options{
		Self: f.Node, Dial: n.config.Dial, Peers: n.config.Peers, Instance: n.process,
		Greeting: func() transport.Handshake {
			return transport.Handshake{
				Cluster: n.config.Cluster, Account: f.Account, Region: f.Region, RegionID: f.RegionID,
				Store: f.Store, Boot: f.Boot, ClusterVersion: uint8(n.config.Level),
			}
		},
	})
	defer t.Close()
	found := loop.Map(slices.Sorted(maps.Keys(f.Addresses)), func(id cluster.NodeID) string {
		if id == f.Node {
			return ""
		}
		if clusterVersion, err := t.SupportedVersion(context.Background(), id, f.Addresses[id]); err != nil || clusterVersion >= command.MinVersion {
			return ""
		}
		return fmt.Sprintf("%s at %s", id, f.Addresses[id])
	})
	return slices.DeleteFunc(found, func(s string) bool { return s == "" })
}

// migrate keeps older releases out of the directory, before anything is written that they cannot read. The
// catalog and each partition follow with their next entries.
func (n assembler) migrate() error {
	f := n.identity.Read()
	if !n.config.migratesAtStart() || !f.Migrating() {
		return nil
	}
	if err := n.identity.Update(func(f *datadir.Record) { f.ClusterVersion = command.MinVersion }); err != nil {
		return err
	}
	n.logger.Info("migrated the data directory; releases before 1.0.0 can no longer open it",
		"previous_cluster_version", max(f.ClusterVersion, command.V1), "cluster_version", command.MinVersion)
	return nil
}
