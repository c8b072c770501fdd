package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
)

// identity is what a node knows of itself before it has met anybody. It is a
// small file, replaced as a whole.
type identity struct {
	path string // empty in memory
	// writing is held while the file is replaced. Readers do not wait for that.
	writing sync.Mutex
	current atomic.Pointer[facts]
}

// facts is the content of the file.
type facts struct {
	Node   cluster.NodeID `json:"node"`
	Region string         `json:"region"`
	// Cluster is the name of the deployment, empty until the region's nodes are known
	// to agree on it.
	Cluster string `json:"cluster,omitempty"`
	// RegionID is the id of the region that the node is part of, empty until it has
	// met it. Only recovery changes it.
	RegionID string `json:"regionId,omitempty"`
	// Recovering is the id of the region that is being made of what this disk has, from
	// the moment when that was decided until it is done.
	Recovering string `json:"recovering,omitempty"`
	// Recovered is the attempt number of the last plan that ApplyRecovery completed.
	Recovered int `json:"recovered,omitempty"`
	// Left is LeftStores of the catalog, for the moment before that is read: groups here
	// may still be known to those nodes.
	Left []string `json:"left,omitempty"`
	// Store names the disk. It is made up once, with the directory.
	Store string `json:"store"`
	// Boot counts the node's starts.
	Boot uint64 `json:"boot"`
	// Level is the newest by which this node has written entries. 0 is
	// command.FirstLevel.
	Level command.Level `json:"level,omitempty"`
	// Founders is the set of nodes that this one has agreed to found the region
	// with. It never agrees to another.
	Founders []cluster.NodeID `json:"founders,omitempty"`
	// Catalog is the peers of the catalog group, as last heard.
	Catalog []cluster.PeerID `json:"catalog,omitempty"`
	// Addresses is where nodes were last, so that a region whose nodes all
	// restart finds itself without gossip.
	Addresses map[cluster.NodeID]string `json:"addresses,omitempty"`
	memory
}

const identityFile = "node.json"

// loadIdentity reads the identity of a data directory, or makes one. It refuses
// a directory that belongs to another node.
func loadIdentity(c *Config) (*identity, error) {
	id := &identity{}
	f := facts{Node: c.ID, Region: c.Region}
	if !c.InMemory {
		id.path = filepath.Join(c.Dir, identityFile)
		if err := f.read(id.path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	if f.Node != c.ID || f.Region != c.Region {
		return nil, fmt.Errorf("%s belongs to node %s of region %s, not to node %s of region %s: give the node its own data directory",
			c.Dir, f.Node, f.Region, c.ID, c.Region)
	}
	if f.Cluster != "" && f.Cluster != c.Cluster && c.survive == nil {
		return nil, fmt.Errorf("%s belongs to cluster %s, not to cluster %s: start the node with the name that it has had", c.Dir, f.Cluster, c.Cluster)
	}
	if f.Store == "" {
		f.Store = uuid.NewString()
	}
	if f.Recovering != "" && c.survive == nil {
		return nil, fmt.Errorf("a region was being made of what %s has, and that was interrupted: run roundtable recover again", c.Dir)
	}
	id.current.Store(&f)
	return id, nil
}

// read reads the file over what the facts are.
func (f *facts) read(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read the node's identity: %w", err)
	}
	if err := json.Unmarshal(text, f); err != nil {
		return fmt.Errorf("the node's identity in %s is damaged: %w", path, err)
	}
	return nil
}

// update changes the facts and makes them durable, before anybody reads them.
func (id *identity) update(change func(*facts)) error {
	id.writing.Lock()
	defer id.writing.Unlock()
	next := *id.current.Load()
	change(&next)
	if id.path != "" {
		text, err := json.MarshalIndent(&next, "", "  ")
		if err == nil {
			err = replaceFile(id.path, text)
		}
		if err != nil {
			return fmt.Errorf("write the node's identity: %w", err)
		}
	}
	id.current.Store(&next)
	return nil
}

// read returns the facts. Their slices and maps are shared and never changed in
// place.
func (id *identity) read() facts { return *id.current.Load() }

// replaceFile puts text in the place of a file: a reader, or a crash, finds
// the old content or the new.
func replaceFile(path string, text []byte) error {
	tmp := path + ".new"
	f, err := os.OpenFile(tmp, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
