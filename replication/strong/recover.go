package strong

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	noderecovery "github.com/roundtabledb/roundtable/cluster/repair/recovery"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
	"github.com/roundtabledb/roundtable/storage"
)

// Forced recovery runs while the surviving region is up:
//
//  1. Each node lists its copies and checks that the other two regions are gone.
//  2. Once the operator has agreed, each node stops its embedded node and lists them again. A
//     group with several peers in this region could otherwise commit writes after the choice.
//  3. The plan is stored in the region's catalog. This is the commit point.
//  4. Each node applies the plan to its directory and restarts its embedded node.
//  5. The coordinator checks the transactions. See txnRecovery.
//  6. The tables now have one replica, so they move into the region, and the cluster retires.

// recoverTimeout bounds steps 1 to 3.
const recoverTimeout = 45 * time.Second

// A node that has just started is not connected yet, so it is asked repeatedly for reconnectTimeout.
const (
	reconnectTimeout  = 3 * time.Second
	reconnectInterval = 100 * time.Millisecond
)

// RecoverRequest asks for the forced recovery of the cluster shared with two lost regions.
type RecoverRequest struct {
	Lost []string
	// Confirm carries the recovery out. Without it, Recover only reports.
	Confirm bool
	// AcceptMissing allows a recovery that loses whole partitions or tables.
	AcceptMissing bool
}

// recovery drives a forced recovery from the node that the operator has asked.
type recovery struct {
	site
	inMemory  bool
	txns      txnRecovery
	inspector *inspector
}

// Recover reports what this region holds of a multi-region cluster and, if confirmed, makes the
// cluster continue in this region alone. Repeated calls report the progress.
func (m *Manager) Recover(ctx context.Context, req RecoverRequest) (*RecoveryReport, error) {
	return m.recovery.force(ctx, req)
}

func (r *recovery) force(ctx context.Context, req RecoverRequest) (*RecoveryReport, error) {
	ctx, cancel := context.WithTimeout(ctx, recoverTimeout)
	defer cancel()
	strongCluster, err := r.recoverable(ctx, req.Lost)
	if err != nil {
		return nil, err
	}
	if strongCluster.Retired {
		return r.withFindings(ctx, strongCluster, &RecoveryReport{Region: r.region, Cluster: strongCluster.Name, Started: true})
	}
	var report *RecoveryReport
	var plan *catalog.Recovery
	for _, stop := range []bool{false, true} {
		nodes, err := r.collectInventories(ctx, inventoryRequest{Cluster: strongCluster.Name, Stop: stop})
		if err != nil {
			return nil, err
		}
		if report = r.recoveryProgress(strongCluster, nodes); report != nil {
			return r.withFindings(ctx, strongCluster, report)
		}
		if report, plan = r.planRecovery(strongCluster, nodes); !req.Confirm {
			return report, nil
		}
		if report.Incomplete() && !req.AcceptMissing {
			return nil, ErrIncomplete
		}
	}
	if err := r.commitRecovery(ctx, strongCluster, plan); err != nil {
		return nil, err
	}
	r.logger.Warn("started the forced recovery of a multi-region cluster", "cluster", strongCluster.Name, "lost_regions", req.Lost, "incomplete", report.Incomplete())
	report.Started, report.Waiting = true, "the nodes are applying the plan"
	return report, nil
}

// withFindings adds the result of the check of transactions to the report of a recovery that has started.
func (r *recovery) withFindings(ctx context.Context, strongCluster *catalog.StrongCluster, report *RecoveryReport) (_ *RecoveryReport, err error) {
	if report.Waiting != "" {
		return report, nil
	}
	if !strongCluster.Retired {
		if err := r.txns.checked(ctx, strongCluster); err != nil {
			report.Waiting = err.Error()
			return report, nil
		}
	}
	report.Transactions, err = r.txns.findings(ctx, strongCluster.Name)
	return report, err
}

// ErrIncomplete refuses a recovery that would lose more than the operator has accepted.
var ErrIncomplete error = storage.Validationf("some partitions or table definitions have no copy in this region or only a damaged one, and nothing was changed: add --accept-missing to recover the rest")

// recoverable finds the newest cluster that this region shares with the lost ones.
func (r *recovery) recoverable(ctx context.Context, lost []string) (*catalog.StrongCluster, error) {
	if r.inMemory {
		return nil, storage.Validationf("a node without a data directory cannot be recovered")
	}
	ctx, cancel := context.WithTimeout(ctx, 2*joinTimeout)
	defer cancel()
	if err := r.regional.Catalog().Refresh(ctx); err != nil {
		return nil, fmt.Errorf("region %s has no quorum itself: start its nodes or, if they are lost, run roundtable recover --data-dir first: %w", r.region, err)
	}
	s := r.state()
	regions := slices.Sorted(slices.Values(append([]string{r.region}, lost...)))
	var found *catalog.StrongCluster
	var known [][]string
	for strongCluster := range generation.Records(s) {
		if s.Unions[strongCluster.Name] == nil && !generation.Recovered(strongCluster) {
			continue
		}
		known = append(known, strongCluster.Regions)
		if slices.Equal(strongCluster.Regions, regions) && (found == nil || strongCluster.Generation > found.Generation) {
			found = strongCluster
		}
	}
	if found == nil {
		return nil, storage.Validationf("region %s shares no strong tables with exactly %v: name the other two regions of one of %v", r.region, lost, known)
	}
	return found, nil
}

// collectInventories asks every node of the region. Only one that is being removed may be down.
func (r *recovery) collectInventories(ctx context.Context, req inventoryRequest) ([]*inventory, error) {
	s := r.state()
	ids := s.NodeIDs()
	nodes, errs := make([]*inventory, len(ids)), make([]error, len(ids))
	var callCtx sync.WaitGroup
	for i, id := range ids {
		callCtx.Go(func() {
			inv, err := r.inventoryOf(ctx, id, req)
			if d := s.Leaving(id); err == nil {
				nodes[i] = inv
			} else if d == nil || d.Why != catalog.Removed || id == r.regional.ID() {
				errs[i] = storage.Errorf(storage.Unavailable, "node %s may hold the only copy of a partition: start it, or give it up with roundtable node remove: %w", id, err)
			}
		})
	}
	callCtx.Wait()
	nodes = slices.DeleteFunc(nodes, func(n *inventory) bool { return n == nil })
	for _, n := range nodes {
		if n.Alive != "" {
			return nil, storage.Validationf("region %s is not lost: it answers node %s, or did seconds ago. Recovery would fork the strong tables, and nothing was changed", n.Alive, n.Node)
		}
	}
	if len(nodes) == 0 {
		errs = append(errs, storage.Errorf(storage.Unavailable, "no node has listed its copies"))
	}
	return nodes, errors.Join(errs...)
}

func (r *recovery) inventoryOf(ctx context.Context, id cluster.NodeID, req inventoryRequest) (*inventory, error) {
	ctx, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	if id == r.regional.ID() {
		return r.inspector.localInventory(ctx, req)
	}
	for deadline := time.Now().Add(reconnectTimeout); ; loop.Sleep(ctx, reconnectInterval) {
		inv, err := inventoryMethod.Call(ctx, r.regional.Transport(), id, req)
		if storage.KindOf(err) != storage.Unavailable || ctx.Err() != nil || time.Now().After(deadline) {
			return inv, err
		}
	}
}

// recoveryProgress reports on the stored plan. It returns nil if a new plan is needed, because
// there is none or because one of its disks has been lost since.
func (r *recovery) recoveryProgress(strongCluster *catalog.StrongCluster, nodes []*inventory) *RecoveryReport {
	if !generation.Recovered(strongCluster) {
		return nil
	}
	report := &RecoveryReport{Region: r.region, Cluster: strongCluster.Name, Started: true}
	absent := maps.Clone(strongCluster.Recovery.Stores)
	for _, n := range nodes {
		if absent[n.Node] != n.Store {
			continue
		}
		delete(absent, n.Node)
		if n.Recovered < strongCluster.Recovery.Attempt || !n.Serving {
			report.Waiting = fmt.Sprintf("node %s is not serving yet", n.Node)
			if n.Failure != "" {
				report.Waiting = n.Failure
			}
		} else if n.Fenced && report.Waiting == "" {
			report.Waiting = errUnchecked.Error()
		}
	}
	if len(absent) > 0 {
		return nil
	}
	return report
}

func (r *recovery) planRecovery(strongCluster *catalog.StrongCluster, nodes []*inventory) (*RecoveryReport, *catalog.Recovery) {
	var disks []*noderecovery.Inventory
	for _, n := range nodes {
		disks = append(disks, &n.Inventory)
	}
	plan := node.PlanRecovery(disks, strongCluster.Recovery)
	plan.Fenced = true
	report := &RecoveryReport{Region: r.region, Cluster: strongCluster.Name, Lost: nodes[0].Lost}
	var listed map[string]string
	for _, n := range nodes {
		if n.Node == plan.Groups[cluster.CatalogGroup].Peers[0].Node {
			listed = n.Tables
		}
	}
	report.addTables(r.state(), listed, plan, node.BestCopies(disks))
	for _, t := range report.Tables {
		plan.Tables = append(plan.Tables, t.ID)
	}
	return report, plan
}

func (r *recovery) commitRecovery(ctx context.Context, strongCluster *catalog.StrongCluster, plan *catalog.Recovery) error {
	return r.regional.Catalog().Update(ctx, func(t *catalog.Txn) error {
		now := t.State().Unions[strongCluster.Name]
		if now == nil || generation.Recovered(now) && (!generation.Recovered(strongCluster) || now.Recovery.ID != strongCluster.Recovery.ID) {
			return storage.Errorf(storage.ResourceInUse, "cluster %s has changed meanwhile: run the command again", strongCluster.Name)
		}
		now = now.Clone()
		now.Recovery, now.Bootstrapped, now.Aborting, now.Rejoining = plan, true, false, false
		t.PutUnion(now)
		return nil
	})
}
