package union

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/transport"
	pb "github.com/roundtabledb/roundtable/proto/union"
	"github.com/roundtabledb/roundtable/storage"
)

const (
	inventoryTimeout = 20 * time.Second
	// probeTimeout leaves time to try several addresses of a region.
	probeTimeout = 3*addressTimeout + time.Second
	// stopFor is how long a stopped embedded node waits for a plan. If the recovery is interrupted
	// before its commit point, the node then restarts unchanged.
	stopFor = recoverTimeout + 15*time.Second
)

type inventoryRequest struct {
	Cluster string `json:"cluster"`
	// Stop closes the embedded node first.
	Stop bool `json:"stop,omitempty"`
}

// inventory is one node's answer to an inventoryRequest.
type inventory struct {
	node.Inventory
	// Tables is listTables of the node's catalog peer.
	Tables map[string]string `json:"tables,omitempty"`
	// Alive names another region that is not lost. Lost is as in RecoveryReport.
	Alive string            `json:"alive,omitempty"`
	Lost  map[string]string `json:"lost,omitempty"`
	// Serving means that the embedded node has joined and that its groups have leaders.
	Serving bool   `json:"serving,omitempty"`
	Failure string `json:"failure,omitempty"`
}

// recoveries is a node's part in forced recovery. The maps are keyed by cluster, and belong to the
// goroutine of supervise, which also runs the calls.
type recoveries struct {
	calls        chan func()
	stoppedUntil map[string]time.Time
	applied      map[string]string // the id of the plan
}

func (u *Unions) initRecovery() {
	u.recovery = recoveries{calls: make(chan func()), stoppedUntil: map[string]time.Time{}, applied: map[string]string{}}
	u.options.Home.Transport().Handle(transport.RecoveryInventory, u.serveInventory)
}

func (r *recoveries) runCall() {
	select {
	case call := <-r.calls:
		call()
	default:
	}
}

func (u *Unions) serveInventory(_ cluster.NodeID, _ cluster.GroupID, body []byte, reply transport.Reply) {
	var req inventoryRequest
	if err := json.Unmarshal(body, &req); err != nil {
		reply(nil, storage.Validationf("malformed inventory request: %v", err))
		return
	}
	if !u.run(func() {
		ctx, cancel := context.WithTimeout(u.active, inventoryTimeout)
		defer cancel()
		if inv, err := u.localInventory(ctx, req); err != nil {
			reply(nil, err)
		} else {
			reply(json.Marshal(inv))
		}
	}) {
		reply(nil, storage.Errorf(storage.Unavailable, "the node is shutting down"))
	}
}

func (u *Unions) localInventory(ctx context.Context, req inventoryRequest) (*inventory, error) {
	home := u.options.Home.Catalog()
	// A node that has just restarted may still be replaying the catalog's log. One that knows the
	// cluster answers even if it cannot reach the catalog's leader.
	if home.State().Unions[req.Cluster] == nil {
		if err := home.Refresh(ctx); err != nil {
			return nil, err
		}
	}
	union := home.State().Unions[req.Cluster]
	if union == nil {
		return nil, storage.Errorf(storage.Unavailable, "cluster %s is not active on this node", req.Cluster)
	}
	inv := &inventory{Lost: map[string]string{}}
	if !recovered(union) && !req.Stop {
		u.probeRegions(ctx, union, inv)
	}
	done := make(chan error, 1)
	select {
	case u.recovery.calls <- func() { done <- u.takeInventory(union, req.Stop, inv) }:
		return inv, <-done
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// takeInventory runs on the goroutine of supervise.
func (u *Unions) takeInventory(union *catalog.Union, stop bool, inv *inventory) (err error) {
	if stop {
		u.recovery.stoppedUntil[union.Name] = time.Now().Add(stopFor)
		u.stopEmbedded(union.Name)
	}
	var disk *node.Inventory
	if l := u.running(union.Name); l != nil {
		disk, err = l.node.Inventory()
		for _, p := range l.node.Status().Peers {
			// The link may work in one direction only, or --remotes may be incomplete.
			if at, err := parseNodeAddress(string(p.Leader)); err == nil && at.region != u.options.Region && !recovered(union) {
				inv.Alive = at.region
			}
		}
		inv.Serving = l.ready.Load() && !slices.ContainsFunc(l.node.Status().Peers, func(p node.PeerStatus) bool { return p.Leader == "" })
	} else {
		disk, err = node.Inspect(u.embeddedConfig(union, new(embeddedNode)))
	}
	if err != nil {
		return err
	}
	inv.Inventory, inv.Tables = *disk, listTables(disk.Catalog, u.options.Region)
	if err := u.joinError(union.Name); err != nil {
		inv.Failure = err.Error()
	}
	return nil
}

func (u *Unions) stopEmbedded(name string) {
	if l := u.running(name); l != nil {
		u.closeEmbedded(l)
	}
}

func (u *Unions) probeRegions(ctx context.Context, union *catalog.Union, inv *inventory) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	reasons := make([]string, len(union.Regions))
	var probing sync.WaitGroup
	for i, region := range union.Regions {
		if region != u.options.Region {
			probing.Go(func() { reasons[i] = u.whyLost(ctx, union, region) })
		}
	}
	probing.Wait()
	for i, region := range union.Regions {
		if reasons[i] != "" {
			inv.Lost[region] = reasons[i]
		} else if region != u.options.Region {
			inv.Alive = region
		}
	}
}

// whyLost says why a region seems to have lost its part of a cluster, or "" if it has not.
func (u *Unions) whyLost(ctx context.Context, union *catalog.Union, region string) string {
	if len(u.options.addresses(region)) == 0 {
		return "could not be checked, because it is not linked"
	}
	client, err := u.pool.clientFor(nodeAddress{region: region})
	if err != nil {
		return fmt.Sprint("could not be checked: ", err)
	}
	// Any node rejects an empty packet. Join would look unavailable in a region without a quorum.
	_, err = client.Tell(ctx, new(pb.Packet))
	if s := status.Convert(err); s.Code() == codes.Unavailable || s.Code() == codes.DeadlineExceeded {
		return "is unreachable: " + s.Message()
	}
	join := &pb.JoinRequest{Cluster: u.options.Cluster, Union: union.Name, Regions: union.Regions, Generation: &union.Generation, Founded: union.Founded}
	switch reply, err := client.Join(ctx, join); {
	case err != nil:
	case reply.Rejoining:
		return "runs with new disks, and has no copy"
	case reply.Retired && reply.Forced && u.unmovedTable(u.options.Home.Catalog().State(), union.Name) != nil:
		return "has left the cluster after a recovery in another region, whose copies of these tables will stay separate"
	}
	return ""
}

// applyRecovery brings an embedded node's directory in line with the cluster's recovery plan, if
// there is one, and reports whether the node may run. It runs on the goroutine of supervise.
func (u *Unions) applyRecovery(union *catalog.Union) bool {
	name, plan := union.Name, union.Recovery
	if plan == nil || u.recovery.applied[name] == plan.ID {
		return !time.Now().Before(u.recovery.stoppedUntil[name])
	}
	u.stopEmbedded(name)
	if time.Now().Before(u.lastFailure(name).retry) {
		return false
	}
	home := dependents(u.options.Home.Catalog().State(), name)
	err := node.ApplyRecovery(u.active, u.embeddedConfig(union, new(embeddedNode)), plan, func(t *catalog.Txn) bool {
		return restoreTable(t, home) || u.isolateTable(t, home, plan)
	})
	if err != nil {
		if u.active.Err() == nil {
			u.backOff(name, fmt.Errorf("apply the recovery plan: %w", err))
		}
		return false
	}
	u.recovery.applied[name] = plan.ID
	delete(u.recovery.stoppedUntil, name)
	return true
}

// restoreTable copies the next definition that the cluster's catalog lacks from the region's. The
// surviving catalog peer may have lagged, or may be a new one.
func restoreTable(txn *catalog.Txn, home map[string]*catalog.Table) (changed bool) {
	s := txn.State()
	for id, t := range home {
		there := s.Tables[t.Name]
		// A table that holds the name under another id is an earlier or a later one.
		if s.Past[id] != nil || there != nil && there.ID == id && there.Epoch >= t.Epoch || there != nil && there.ID != id && there.CreatedMillis > t.CreatedMillis {
			continue
		}
		if there != nil && there.ID != id {
			txn.DeleteTable(t.Name)
			return true
		}
		// The cluster's table job makes it ACTIVE once every partition has its indexes and stream.
		there = &catalog.Table{Table: sharedFields(&t.Table), Strong: t.Strong.Clone(), Epoch: t.Epoch, Status: catalog.Updating}
		there.ID, there.CreatedMillis = id, t.CreatedMillis
		txn.PutTable(there)
		return true
	}
	return false
}

// isolateTable makes this region the only replica of the next table that has others.
func (u *Unions) isolateTable(txn *catalog.Txn, home map[string]*catalog.Table, plan *catalog.Recovery) (changed bool) {
	self := u.options.Region
	for _, t := range txn.State().Tables {
		if t.Strong == nil || t.Status == catalog.Deleting || onlyIn(t.Strong, self) {
			continue
		}
		t = t.Clone()
		s, aborted := t.Strong, awaitsCommit(t.Strong, self)
		t.Holds = nil // the lost regions would never release theirs, and this one renews its own
		// Without a record in the region, as at a witness, an empty Ready makes adoptTable create one.
		s.Regions, s.Witness, s.Ready, s.Protected, s.Move, t.ConversionError = []string{self}, "", nil, nil, nil, ""
		if home[t.ID] != nil {
			s.Ready = []string{self}
		} else if aborted {
			t.Status = catalog.Deleting // the region's table has its own partitions
		} else if !slices.Contains(plan.Tables, t.ID) {
			// Only the log tail knew this table, and it has no copy. It must not appear as an empty one.
			u.options.Logger.Error("dropping a strong table that has no copy in this region", "table", t.Name)
			t.Status = catalog.Deleting
		}
		txn.PutTable(t)
		return true
	}
	return false
}
