package strong

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/cluster/membership/gossip/memnet"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// fleet is three regions on virtual time. Each has room for two nodes.
type fleet struct {
	t              *testing.T
	regions        []string
	prefix         string // of node ids
	clusterVersion command.ClusterVersion
	keys           []seal.Key

	dir    string
	net    *simnet.Network
	gossip *memnet.Network
	hosts  []*fleetHost
}

// fleetHost is one process.
type fleetHost struct {
	*Manager
	f            *fleet
	region, slot int
	regional     *node.Node
	// links is empty unless a test sets it before a boot.
	links map[string]*link.Link
	// opened counts the attempts to open an embedded node, and fatal is the last one's Config.Fatal.
	opened atomic.Int32
	fatal  atomic.Value
	// failure is what would have ended the process.
	failure atomic.Pointer[error]
}

// run starts the first node of each region.
func (f *fleet) run(t *testing.T, test func(t *testing.T, a, b, c *fleetHost)) {
	if f.dir = t.TempDir(); f.regions == nil {
		f.regions = []string{"ap", "eu", "us"}
	}
	synctest.Test(t, func(t *testing.T) {
		f.t, f.net = t, simnet.New(1)
		f.gossip = memnet.New(f.net.Link)
		defer func() {
			f.stop(f.hosts...)
			time.Sleep(time.Minute) // for memberlist's timers
		}()
		test(t, f.add(0, 0), f.add(1, 0), f.add(2, 0))
	})
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) await(what string, ok func() bool) {
	f.t.Helper()
	for start := time.Now(); !ok(); time.Sleep(100 * time.Millisecond) {
		if time.Since(start) > 3*time.Minute {
			f.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func fleetIP(region, slot int) string { return fmt.Sprintf("10.0.%d.%d", region, slot+1) }

func (f *fleet) add(region, slot int) *fleetHost {
	h := &fleetHost{f: f, region: region, slot: slot}
	f.hosts = append(f.hosts, h)
	f.boot(h)
	return h
}

func (f *fleet) boot(hosts ...*fleetHost) {
	var starting sync.WaitGroup
	for _, h := range hosts {
		h.assemble()
		starting.Go(func() {
			if err := h.regional.Start(f.t.Context()); err != nil {
				f.t.Error(err)
			}
		})
	}
	starting.Wait()
}

func (h *fleetHost) dir() string { return filepath.Join(h.f.dir, fleetIP(h.region, h.slot)) }

func (h *fleetHost) dirOf(name string) string {
	return filepath.Join(h.dir(), datadir.EmbeddedDir, name)
}

func (h *fleetHost) hasDir(name string) bool {
	_, err := os.Stat(h.dirOf(name))
	return err == nil
}

func (h *fleetHost) assemble() {
	f, ip := h.f, fleetIP(h.region, h.slot)
	listener, err := f.net.Listen(ip + ":1")
	f.must(err)
	packets, err := f.gossip.Attach(ip, ip+":2")
	f.must(err)
	c := node.Config{
		ID: cluster.NodeID(fmt.Sprint(f.prefix, "n", h.slot)), Region: f.regions[h.region], Dir: h.dir(), Level: f.clusterVersion, Keys: f.keys,
		MemoryBudget: 96 << 20, LogSegmentBytes: 1 << 20, Partitions: 1,
		Listener: listener, Dial: f.net.Dialer(ip), ServerOptions: link.GRPCServerOptions(),
		Gossip: &node.Gossip{Bind: ip + ":2", Transport: packets, Seeds: []string{fleetIP(h.region, 0) + ":2"}}, Expect: 1 + h.slot,
		Logger: slog.New(slog.NewTextHandler(f.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})).With("at", ip),
		Fatal:  func(err error) { h.failure.Store(&err) },
	}
	regional, err := node.New(c)
	f.must(err)
	remotes := map[string][]string{}
	for i, name := range f.regions {
		if i != h.region {
			remotes[name] = []string{fleetIP(i, 0) + ":1", fleetIP(i, 1) + ":1"}
		}
	}
	h.regional, h.Manager = regional, Start(Options{
		Region: c.Region, Regional: regional, RegionalConfig: c, Remotes: remotes, Logger: c.Logger, Update: regional.UpdateTable,
		Dial:   func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
		Link:   func(region string) *link.Link { return h.links[region] },
		Vacant: func(context.Context, string, string) error { return nil },
		Coordinator: func() bool {
			g, ok := regional.Host().Group(cluster.CatalogGroup)
			return ok && g.IsLeader()
		},
		Configure: func(c *node.Config) {
			h.opened.Add(1)
			h.fatal.Store(c.Fatal)
		},
	})
	h.Register(regional.Server())
}

func (f *fleet) stop(hosts ...*fleetHost) {
	for _, h := range hosts {
		if h.regional == nil {
			continue
		}
		if err := h.failure.Swap(nil); err != nil && !node.IsRemoved(*err) {
			f.t.Errorf("a process failed: %v", *err)
		}
		if err := errors.Join(h.Close(), h.regional.Close()); err != nil {
			f.t.Errorf("Close: %v", err)
		}
		h.regional = nil
	}
}

// wipe restarts processes with empty disks.
func (f *fleet) wipe(hosts ...*fleetHost) {
	f.stop(hosts...)
	for _, h := range hosts {
		f.must(os.RemoveAll(h.dir()))
	}
	f.boot(hosts...)
}

func (h *fleetHost) state() *catalog.State { return h.regional.Catalog().State() }

// create creates a regional table.
func (h *fleetHost) create(table string) {
	f, key := h.f, schema.KeyAttribute{Name: "pk", Kind: item.S}
	f.t.Helper()
	_, err := h.regional.CreateTable(f.t.Context(), schema.Table{Name: table, Partition: key, Attributes: []schema.KeyAttribute{key}}, nil)
	f.must(err)
	time.Sleep(3 * time.Second) // until the regions are connected
	f.await("the table", func() bool { return h.state().Tables[table].Status == catalog.Active })
}

// begin creates a table and starts its conversion.
func (h *fleetHost) begin(table string) {
	f := h.f
	f.t.Helper()
	h.create(table)
	f.must(h.Strengthen(f.t.Context(), table, slices.Delete(slices.Clone(f.regions), h.region, h.region+1), ""))
}

// serve waits until the processes write to a strong table in the given generation.
func (f *fleet) serve(table string, number uint64, hosts ...*fleetHost) {
	f.t.Helper()
	for _, h := range hosts {
		f.await("a write to "+table+" at "+fleetIP(h.region, h.slot), func() bool {
			t := h.state().Tables[table]
			if t == nil || t.Strong == nil || t.Status != catalog.Active || h.Clusters().Ready() != nil {
				return false
			}
			it := item.Encode(item.NewItem(item.Attribute{Name: "pk", Value: item.String("k")}))
			key, err := t.EncodeKeyOf(it)
			f.must(err)
			ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Second)
			defer cancel()
			result, err := h.Store().Execute(ctx, t, &command.Command{Kind: command.Put, Key: key, Item: it})
			return err == nil && result.Err == nil
		})
		if got, want := h.state().Tables[table].Strong.Cluster, generation.Name(f.regions, number); got != want {
			f.t.Fatalf("table %s is in %s, want %s", table, got, want)
		}
	}
}

// moveTable deletes the other replicas of a table and waits until it is regional.
func (h *fleetHost) moveTable(table string) {
	h.f.t.Helper()
	h.f.must(h.Weaken(h.f.t.Context(), table))
	h.f.await("the move of "+table, func() bool { return h.state().Tables[table].Strong == nil })
}

// quiet waits until the processes have no embedded node, and exactly the given directories.
func (f *fleet) quiet(dirs []string, hosts ...*fleetHost) {
	f.t.Helper()
	for _, h := range hosts {
		f.await("the end of the embedded node at "+fleetIP(h.region, h.slot), func() bool {
			entries, _ := os.ReadDir(h.dirOf(""))
			return len(h.nodes.All()) == 0 && len(h.state().Unions) == 0 && len(h.state().InactiveUnions) == 1 && h.Clusters().Ready() == nil &&
				slices.EqualFunc(entries, dirs, func(e os.DirEntry, name string) bool { return e.Name() == name })
		})
	}
}
