package strong

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	noderecovery "github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/rpc"
	pb "github.com/roundtabledb/roundtable/proto/union"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
	"github.com/roundtabledb/roundtable/replication/strong/internal/tunnel"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	inventoryTimeout = 20 * time.Second
	// probeTimeout leaves time to try several addresses of a region.
	probeTimeout = 3*tunnel.AddressTimeout + time.Second
	// stopFor is how long a stopped embedded node waits for a plan. If the recovery is interrupted
	// before its commit point, the node then restarts unchanged.
	stopFor = recoverTimeout + 15*time.Second
)

var inventoryMethod = rpc.Method[inventoryRequest, *inventory]{
	Number: transport.RecoveryInventory, Lane: transport.Control,
	Malformed: func(err error) error { return storage.Validationf("malformed inventory request: %v", err) },
}

type inventoryRequest struct {
	Cluster string `json:"cluster"`
	// Stop closes the embedded node first.
	Stop bool `json:"stop,omitempty"`
}

// inventory is one node's response to an inventoryRequest.
type inventory struct {
	noderecovery.Inventory
	// Tables is listTables of the node's catalog peer.
	Tables map[string]string `json:"tables,omitempty"`
	// Alive names another region that is not lost. Lost is as in RecoveryReport.
	Alive string            `json:"alive,omitempty"`
	Lost  map[string]string `json:"lost,omitempty"`
	// Serving means that the embedded node has joined and that its groups have leaders.
	Serving bool   `json:"serving,omitempty"`
	Failure string `json:"failure,omitempty"`
	// Fenced means that a partition still has machine.RecoveryFence.
	Fenced bool `json:"fenced,omitempty"`
}

// inspector is a node's part in forced recovery: it lists its copies and probes the lost regions.
type inspector struct {
	site
	remotes  remotes
	nodes    *embedded.Supervisor
	ctx      context.Context // ends the requests
	requests sync.WaitGroup

	mu     sync.Mutex
	closed bool
}

// close refuses further requests of other nodes, and waits for those in progress.
func (in *inspector) close() {
	in.mu.Lock()
	in.closed = true
	in.mu.Unlock()
	in.requests.Wait()
}

func (in *inspector) serveInventory(_ cluster.NodeID, _ cluster.GroupID, req inventoryRequest, reply rpc.Reply[*inventory]) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.closed {
		reply(nil, storage.Errorf(storage.Unavailable, "the node is shutting down"))
		return
	}
	in.requests.Go(func() {
		ctx, cancel := context.WithTimeout(in.ctx, inventoryTimeout)
		defer cancel()
		reply(in.localInventory(ctx, req))
	})
}

func (in *inspector) localInventory(ctx context.Context, req inventoryRequest) (*inventory, error) {
	regional := in.regional.Catalog()
	// A node that has just restarted may still be replaying the catalog's log. One that knows the
	// cluster responds even if it cannot reach the catalog's leader.
	if regional.State().Unions[req.Cluster] == nil {
		if err := regional.Refresh(ctx); err != nil {
			return nil, err
		}
	}
	strongCluster := regional.State().Unions[req.Cluster]
	if strongCluster == nil {
		return nil, storage.Errorf(storage.Unavailable, "cluster %s is not active on this node", req.Cluster)
	}
	inv := &inventory{Lost: map[string]string{}}
	var pause time.Duration
	if req.Stop {
		pause = stopFor
	} else if !generation.Recovered(strongCluster) {
		in.probeRegions(ctx, strongCluster, inv)
	}
	disk, err := in.nodes.Inventory(ctx, strongCluster, pause, func(l *embedded.Node) {
		inv.Serving, inv.Fenced = l.Joined(), hasRecoveryFence(l)
		for _, p := range l.StatusCollector.Local().Peers {
			inv.Serving = inv.Serving && p.Leader != ""
			// The link may work in one direction only, or --remotes may be incomplete.
			if at, err := tunnel.ParseAddress(string(p.Leader)); err == nil && at.Region != in.region && !generation.Recovered(strongCluster) {
				inv.Alive = at.Region
			}
		}
	})
	if err != nil {
		return nil, err
	}
	inv.Inventory, inv.Tables = *disk, listTables(disk.Catalog, in.region)
	if err := in.nodes.JoinError(strongCluster.Name); err != nil {
		inv.Failure = err.Error()
	}
	return inv, nil
}

func (in *inspector) probeRegions(ctx context.Context, strongCluster *catalog.StrongCluster, inv *inventory) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	reasons := make([]string, len(strongCluster.Regions))
	var probing sync.WaitGroup
	for i, region := range strongCluster.Regions {
		if region != in.region {
			probing.Go(func() { reasons[i] = in.whyLost(ctx, strongCluster, region) })
		}
	}
	probing.Wait()
	for i, region := range strongCluster.Regions {
		if reasons[i] != "" {
			inv.Lost[region] = reasons[i]
		} else if region != in.region {
			inv.Alive = region
		}
	}
}

// whyLost says why a region seems to have lost its part of a cluster, or "" if it has not.
func (in *inspector) whyLost(ctx context.Context, strongCluster *catalog.StrongCluster, region string) string {
	if len(in.remotes.addresses(region)) == 0 {
		return "could not be checked, because it is not linked"
	}
	client, err := in.remotes.pool.Client(tunnel.Address{Region: region})
	if err != nil {
		return fmt.Sprint("could not be checked: ", err)
	}
	// Any node rejects an empty packet. Join would look unavailable in a region without a quorum.
	_, err = client.Tell(ctx, new(pb.Packet))
	if s := status.Convert(err); s.Code() == codes.Unavailable || s.Code() == codes.DeadlineExceeded {
		if in.isRunning(ctx, region) || in.remotes.outdated(region) {
			return ""
		}
		return "is unreachable: " + s.Message()
	}
	join := &pb.JoinRequest{Cluster: in.remotes.deployment, Union: strongCluster.Name, Regions: strongCluster.Regions, Generation: &strongCluster.Generation, Founded: strongCluster.Bootstrapped}
	switch reply, err := client.Join(ctx, join); {
	case err != nil:
	case reply.Rejoining:
		return "runs with new disks, and has no copy"
	case reply.Retired && reply.Forced && unmovedTable(in.region, in.state(), strongCluster.Name) != nil:
		return "has left the cluster after a recovery in another region, whose copies of these tables will stay separate"
	}
	return ""
}

// isRunning reports whether the known cluster of a region is running, even if it refuses this process.
func (in *inspector) isRunning(ctx context.Context, region string) bool {
	l, known := in.remotes.link(region), in.state().Remotes[region]
	if l == nil || known == nil {
		return false
	}
	clusters, _ := l.Clusters(ctx) // none after an error
	_, ok := clusters[known.ID]
	return ok
}

// repairTables returns the step that makes a recovered cluster's tables those of this region alone.
func repairTables(at site, strongCluster *catalog.StrongCluster) func(*catalog.Txn) bool {
	regional := dependents(at.state(), strongCluster.Name)
	return func(t *catalog.Txn) bool {
		return restoreTable(t, regional) || isolateTable(at, t, regional, strongCluster.Recovery)
	}
}

// restoreTable copies the next definition that the cluster's catalog lacks from the region's. The
// surviving catalog peer may have lagged, or may be a new one.
func restoreTable(txn *catalog.Txn, regional map[string]*catalog.Table) (changed bool) {
	s := txn.State()
	for id, t := range regional {
		shared := s.Tables[t.Name]
		// A table that holds the name under another id is an earlier or a later one.
		if s.Past[id] != nil || shared != nil && shared.ID == id && shared.Epoch >= t.Epoch || shared != nil && shared.ID != id && shared.CreatedMillis > t.CreatedMillis {
			continue
		}
		if shared != nil && shared.ID != id {
			txn.DeleteTable(t.Name)
			return true
		}
		// The cluster's table job makes it ACTIVE once every partition has its indexes and stream.
		shared = &catalog.Table{Table: sharedFields(&t.Table), Strong: t.Strong.Clone(), Epoch: t.Epoch, Status: catalog.Updating}
		shared.InheritedTags = t.InheritableTags()
		shared.ID, shared.CreatedMillis = id, t.CreatedMillis
		txn.PutTable(shared)
		return true
	}
	return false
}

// isolateTable makes this region the only replica of the next table that has others.
func isolateTable(at site, txn *catalog.Txn, regional map[string]*catalog.Table, plan *catalog.Recovery) (changed bool) {
	self := at.region
	for _, t := range txn.State().Tables {
		if t.Strong == nil || t.Status == catalog.Deleting || onlyIn(t.Strong, self) {
			continue
		}
		t = t.Clone()
		s, aborted := t.Strong, awaitsCommit(t.Strong, self)
		t.Holds = nil // the lost regions would never release theirs, and this one renews its own
		// Without a record in the region, as at a witness, an empty Ready makes adoptTable create one.
		s.Regions, s.Witness, s.Ready, s.Protected, s.Move, t.ConversionError = []string{self}, "", nil, nil, nil, ""
		if regional[t.ID] != nil {
			s.Ready = []string{self}
		} else if aborted {
			t.Status = catalog.Deleting // the region's table has its own partitions
		} else if !slices.Contains(plan.Tables, t.ID) {
			// Only the log tail knew this table, and it has no copy. It must not appear as an empty one.
			at.logger.Error("dropping a strong table that has no copy in this region", "table", t.Name)
			t.Status = catalog.Deleting
		}
		txn.PutTable(t)
		return true
	}
	return false
}
