// Package datadir manages a node's data directory: its lock and permissions, the identity file node.json, the
// encryption key and its rotation, and the record of repairs. It also measures the directory's disk usage by
// kind of data. The WAL and the store in the directory belong to packages wal and engine.
package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// Options describes a data directory and the node that opens it.
type Options struct {
	ID              cluster.NodeID
	Region, Cluster string
	// Account is the account ID, or empty for the default one.
	Account string
	Dir     string
	// InMemory ignores Dir and writes no files.
	InMemory bool
	// Keys encrypt the directory, newest first.
	Keys []seal.Key
	// LogFS holds the log instead of Dir, if it is set.
	LogFS wal.FS
	// Recovering allows an interrupted recovery and a different cluster name, and ignores Account.
	Recovering bool
	Logger     *slog.Logger
}

// Log returns where the log is.
func (c *Options) Log() (_ wal.FS, dir string) {
	if c.LogFS != nil {
		return c.LogFS, LogDir
	}
	return wal.OS(), filepath.Join(c.Dir, LogDir)
}

// Identity is what a node knows before it contacts any other. It is one small file, replaced
// atomically. It is safe for concurrent use.
type Identity struct{ file[Record] }

// Record is the content of the identity file.
type Record struct {
	Node   cluster.NodeID `json:"node"`
	Region string         `json:"region"`
	// Cluster is the name of the deployment, empty until the region's nodes are known
	// to agree on it.
	Cluster string `json:"cluster,omitempty"`
	// Account is the deployment's account ID, or empty for the default one. It is fixed once the node has joined.
	Account string `json:"account,omitempty"`
	// RegionID is empty until the node has joined. Only recovery changes it.
	RegionID string `json:"regionId,omitempty"`
	// Recovering is the new region id while a recovery is in progress.
	Recovering string `json:"recovering,omitempty"`
	// Detaching says that this recovery makes a copy independent. Recovering stays set until all of
	// that is done, so that older releases refuse the directory too.
	Detaching bool `json:"detaching,omitempty"`
	// DetachedBoot is Boot at the end of the last detach, or 0.
	DetachedBoot uint64 `json:"detachedBoot,omitempty"`
	// Damaged lists the damaged peers of that recovery, whose own marks it removes.
	Damaged map[cluster.GroupID]cluster.PeerID `json:"damaged,omitempty"`
	// Recovered is the attempt number of the last plan that ApplyRecovery completed.
	Recovered int `json:"recovered,omitempty"`
	// Left copies the catalog's LeftStores, to refuse those disks before the catalog is read.
	Left []string `json:"left,omitempty"`
	// Store is the disk's id, generated with the directory.
	Store string `json:"store"`
	// Boot counts the node's starts.
	Boot uint64 `json:"boot"`
	// ClusterVersion is the cluster version. 0 means 1.
	ClusterVersion command.ClusterVersion `json:"level,omitempty"`
	// InitialMembers is the only set of nodes that this node will bootstrap with.
	InitialMembers []cluster.NodeID `json:"founders,omitempty"`
	// Proposed is the region id of the last bootstrap proposal that this node accepted.
	Proposed string `json:"proposed,omitempty"`
	// Catalog is the peers of the catalog group, as last known.
	Catalog []cluster.PeerID `json:"catalog,omitempty"`
	// Addresses lets nodes find each other without gossip after all have restarted.
	Addresses map[cluster.NodeID]string `json:"addresses,omitempty"`
	// Seeds let a node without configured seeds rejoin at a new address.
	Seeds Seeds `json:"seeds,omitzero"`
	// Location is where the directory was when it last counted as the node's.
	Location Location `json:"location,omitzero"`
	// MovedAfter is the last Boot at that location, once the directory has been opened at another.
	MovedAfter uint64 `json:"movedAfter,omitempty"`
	// CopyIn is the region ID under which it was found to be a copy. Detaching and recovery change that ID.
	CopyIn string `json:"copyIn,omitempty"`
	// Encrypted tells a lost key file from a directory that never had one.
	Encrypted bool `json:"encrypted,omitempty"`
	// Log is what the log is known to have reached.
	Log wal.Bounds `json:"log,omitzero"`
	// ShortRuns counts the latest starts that led neither to a clean stop nor to a long run.
	ShortRuns int `json:"shortRuns,omitempty"`
	History
}

// HasJoined reports whether the node is a member of a region. The first releases stored no RegionID.
func (f Record) HasJoined() bool { return f.RegionID != "" || len(f.Catalog) > 0 }

// Migrating reports whether releases that write below command.MinVersion could still open the directory.
func (f Record) Migrating() bool { return f.HasJoined() && f.ClusterVersion < command.MinVersion }

// AccountID returns an account ID for a message.
func AccountID(account string) string { return cmp.Or(account, cluster.DefaultAccount) }

const identityFile = "node.json"

// ErrDetaching refuses a directory that may still refer to the deployment that it was copied from.
var ErrDetaching = errors.New("the directory is only partly detached: run roundtable detach again")

// LoadIdentity reads a directory's identity, or creates one. It refuses a directory that belongs to
// another node or cluster.
func LoadIdentity(c *Options) (*Identity, error) {
	f := Record{Node: c.ID, Region: c.Region}
	if c.InMemory {
		return NewIdentity(c, f)
	}
	if stored, err := ReadRecord(c.Dir); err == nil {
		f = stored
	} else if !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return NewIdentity(c, f)
}

// NewIdentity is LoadIdentity with a given record. The first Update stores it.
func NewIdentity(c *Options, f Record) (*Identity, error) {
	if f.Node != c.ID || f.Region != c.Region {
		return nil, fmt.Errorf("%s belongs to node %s of region %s, not to node %s of region %s: give the node its own data directory",
			c.Dir, f.Node, f.Region, c.ID, c.Region)
	}
	if f.Detaching && !c.Recovering {
		return nil, fmt.Errorf("%s: %w", c.Dir, ErrDetaching)
	}
	if f.Cluster != "" && f.Cluster != c.Cluster && !c.Recovering {
		if f.DetachedBoot != 0 {
			return nil, fmt.Errorf("%s was detached, and does not belong to cluster %s: start the node with --cluster %s", c.Dir, c.Cluster, f.Cluster)
		}
		return nil, fmt.Errorf("%s belongs to cluster %s, not to cluster %s: start the node with the name that it has had", c.Dir, f.Cluster, c.Cluster)
	}
	if f.Account != c.Account && !c.Recovering {
		if f.HasJoined() {
			return nil, fmt.Errorf("%s belongs to a deployment with account ID %s, which cannot change to %s: start the node with --account-id %[2]s. "+
				"To let policies and requests use another ID too, add it to --account-id-aliases", c.Dir, AccountID(f.Account), AccountID(c.Account))
		}
		f.Account = c.Account
	}
	if f.Store == "" {
		f.Store = uuid.NewString()
	}
	if !f.HasJoined() {
		f.ClusterVersion = max(f.ClusterVersion, command.MinVersion)
	}
	if f.Recovering != "" && !c.Recovering {
		return nil, fmt.Errorf("the recovery of %s was interrupted: run roundtable recover again", c.Dir)
	}
	id := &Identity{}
	id.init(c, identityFile, f)
	return id, nil
}

// ReadRecord reads the identity file of a directory, whichever node it belongs to. The error matches
// os.ErrNotExist only if the directory has no data.
func ReadRecord(dir string) (Record, error) {
	path := filepath.Join(dir, identityFile)
	f, err := readFile[Record](path)
	if errors.Is(err, os.ErrNotExist) {
		used, failure := exists(filepath.Join(dir, StateDir, checkpointFile))
		if used {
			return f, storage.Damaged(path, errMissing)
		}
		err = cmp.Or(failure, err)
	}
	if err != nil {
		return f, fmt.Errorf("read the node's identity: %w", err)
	}
	return f, nil
}

// CheckRegion refuses a catalog of a different region than the one that the disk belongs to.
func (id *Identity) CheckRegion(r catalog.Region) error {
	f := id.Read()
	if f.RegionID == "" || r.ID == "" || f.RegionID == r.ID || f.Recovering == r.ID {
		return nil
	}
	return storage.Validationf("the data directory of node %s belongs to an earlier region %s, whose id is %s; the region was bootstrapped again with id %s: start the node with an empty directory",
		f.Node, f.Region, f.RegionID, r.ID)
}

// BootstrapComplete reports whether every initial member has registered in the catalog. A node
// that joined later does not know them and reports true.
func (id *Identity) BootstrapComplete(s *catalog.State) bool {
	for _, node := range id.Read().InitialMembers {
		if _, ok := s.Nodes[node]; !ok && !wasMember(s, node) {
			return false
		}
	}
	return true
}

// wasMember reports whether a node has left the cluster.
func wasMember(s *catalog.State, id cluster.NodeID) bool {
	for _, d := range s.Departures {
		if d.Node == id && d.Done {
			return true
		}
	}
	return false
}
