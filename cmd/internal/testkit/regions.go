package testkit

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cmd/tools/inprocess"
	"github.com/roundtabledb/roundtable/cmd/tools/wan"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication/strong"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// logBytes is the size of the log's files, of which a first start fills one with zeros, and of
	// its cache: there is no other node that could need more.
	logBytes     = 4 << 20
	startTimeout = time.Minute
	anyLocalPort = "127.0.0.1:0"
	// IdentityStore names the store of the IAM API, which linked regions share.
	IdentityStore = "dev"
	// maxDeletedTables bounds the memory that the streams of a test suite's tables take.
	maxDeletedTables = 250
)

// ConfigureNode applies the settings of a development node that is alone in its region. An empty dir keeps the
// data in memory. The caller must set the node's Region, Listener and Fatal.
func ConfigureNode(c *process.Config, dir string) {
	c.OperationsOnAPI, c.Console, c.Prompt, c.PretendKeys, c.RequestMemory = true, true, true, true, 256<<20
	n := &c.Node
	n.ID, n.Expect, n.Partitions, n.SearchAwaitsWrites = "dev", 1, 1, true
	n.Dir, n.InMemory = dir, dir == ""
	n.MemoryBudget, n.LogSegmentBytes, n.LogCacheBytes, n.MaxDeletedTables = 48<<20, logBytes, logBytes, maxDeletedTables
	// The only peer of a group has nobody to wait for. The groups of strong tables do, across regions.
	n.Group = group.Tuning{HeartbeatTimeout: 40 * time.Millisecond}
	c.Tuning.Strong = func(o *strong.Options) { o.RegionalConfig.Group = group.Tuning{} }
}

// Regions are linked regions of one node each, which has the name of its region. They are safe for concurrent use.
type Regions struct {
	*inprocess.Deployment
	names        []string
	dir, cluster string
	configure    func(*process.Config) error
	wan          *wan.Network
}

// StartRegions returns once global and strong tables can be created. Each region's data is in a
// folder of dir, or in memory if dir is empty. configure follows ConfigureNode before each start.
func StartRegions(ctx context.Context, names []string, dir string, configure func(*process.Config) error) (_ *Regions, err error) {
	r := &Regions{names: names, dir: dir, configure: configure, wan: wan.New(0)}
	if len(names) > 1 {
		// A free port may just have been another deployment's, with regions of the same names.
		r.cluster = "dev-" + rand.Text()[:8]
	}
	o := inprocess.Options{WAN: r.wan}
	for _, name := range names {
		o.Nodes = append(o.Nodes, inprocess.Node{Name: name, Region: name})
	}
	if r.Deployment, err = inprocess.New(o); err != nil {
		r.wan.Close()
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err = errors.Join(loop.Map(names, func(name string) error { return r.Start(ctx, name) })...); err == nil {
		err = await(ctx, "the regions to start", r.notReady)
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// Start starts a region, from its disk if it has run before.
func (r *Regions) Start(ctx context.Context, region string) error {
	dir := r.dir
	if dir != "" {
		dir = filepath.Join(dir, region)
	}
	return r.Deployment.Start(ctx, region, func(c *process.Config) error {
		ConfigureNode(c, dir)
		c.Cluster = r.cluster
		return r.configure(c)
	})
}

func (r *Regions) notReady() (pending []string) {
	for name, p := range r.Processes() {
		if err := p.Node().Ready(); err != nil {
			pending = append(pending, fmt.Sprintf("%s: %v", name, err))
		}
		if len(r.names) > 1 && p.Node().Catalog().State().Region.Level < command.NewestVersion {
			pending = append(pending, name+": the cluster version is not the newest yet")
		}
		for _, l := range p.Replicator().Links() {
			if err := l.Err(); err != nil {
				pending = append(pending, fmt.Sprintf("%s: %v", name, err))
			}
		}
	}
	return pending
}

// Close stops all regions.
func (r *Regions) Close() error {
	defer r.wan.Close()
	return r.Deployment.Close()
}
