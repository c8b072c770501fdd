package strong

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/relocate"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// A table whose other replicas are gone moves into partitions of its last region:
//
//  1. Strong.Move is set in the cluster's catalog, which freezes the table there. The region
//     copies that record once and no longer follows it.
//  2. The region creates partitions. Package relocate fills them and fences the old ones.
//  3. Move.Switched routes requests to the new partitions. If a destination cannot be handed over, the
//     move returns to step 2 instead, and the fences are lifted.
//  4. The cluster's copy is deleted, and Strong is removed from the region's record.
//
// The region's coordinator derives the next step from the catalogs, so any node can take over.

const (
	// maxMoves bounds the tables that move at once, and with them the memory for batches.
	maxMoves = 2
	// releaseDelay lets requests on their way to the old partitions be refused by the fence. A
	// write that finds its group gone has an unknown outcome and cannot be redirected.
	releaseDelay = time.Second
	// releaseTimeout bounds the wait for a cluster that the table no longer needs.
	releaseTimeout = 10 * time.Second
	progressEvery  = 2 * time.Second
)

var errMoveSuperseded = errors.New("the table was deleted or its move was restarted")

// mover moves tables out of their multi-region clusters.
type mover struct {
	site
	nodes    *embedded.Supervisor
	replicas *replicas
	archives archives
	txns     txnRecovery
	slots    chan struct{} // one for each copy in progress
}

// Weaken begins to delete the replicas of a table in all other regions, and to move its data here.
func (m *Manager) Weaken(ctx context.Context, table string) error {
	return m.mover.deleteReplicas(ctx, table)
}

func (mv *mover) deleteReplicas(ctx context.Context, table string) error {
	t, err := mv.regional.Lookup(table)
	if err != nil {
		return err
	}
	l, shared, err := mv.nodes.Find(t)
	if err != nil {
		return err
	}
	_, err = l.UpdateTable(ctx, shared.Name, func(now *catalog.Table) error {
		if now.ID != shared.ID || !now.Strong.Settled() || now.Moving() != nil || !now.Strong.Serves(mv.region) {
			return inUseError()
		}
		if slices.ContainsFunc(now.Strong.Protected, func(region string) bool { return region != mv.region }) {
			return storage.Validationf("Resource cannot be deleted as it is currently protected against deletion. Disable deletion protection first.")
		}
		now.Strong.Move = mv.newMove(now.Strong)
		now.Strong.Regions, now.Strong.Witness, now.Strong.Ready = []string{mv.region}, "", []string{mv.region}
		return nil
	})
	if err != nil {
		return err
	}
	return mv.showDeletion(ctx, t, l)
}

// lastReplica reports whether this region alone has a table.
func lastReplica(region string, s *catalog.Strong) bool {
	return onlyIn(s, region) && s.Serves(region)
}

// newMove describes the deletion of all other replicas of a table.
func (mv *mover) newMove(s *catalog.Strong) *catalog.Move {
	others := slices.DeleteFunc(slices.Clone(s.Regions), func(region string) bool { return region == mv.region })
	return &catalog.Move{Region: mv.region, Replicas: others, Witness: s.Witness, RegionID: mv.state().Region.ID}
}

func (mv *mover) attemptSource(s *catalog.State) string {
	return s.Region.ID + "+" + mv.state().Region.ID
}

// lostDuringMove reports whether this region was bootstrapped again while a table was moving to
// it. The cluster then has the only copy.
func lostDuringMove(regional *catalog.State, shared *catalog.Table) bool {
	m, region := shared.Moving(), regional.Region
	return m != nil && m.RegionID != region.ID && !slices.Contains(region.Former, m.RegionID)
}

// showDeletion returns once the region's record shows that the other replicas were deleted, so
// that the client cannot mistake the earlier ACTIVE for the end of the move.
func (mv *mover) showDeletion(ctx context.Context, t *catalog.Table, l *embedded.Node) error {
	if err := mv.replicas.syncFromCluster(ctx, t, l); err != nil {
		return err
	}
	// syncFromCluster yields to a concurrent change. The coordinator then repeats it.
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_, err := mv.regional.Catalog().Await(ctx, func(s *catalog.State) bool {
		now, ok := s.TableByID(t.ID)
		return !ok || now.Strong == nil || len(now.Strong.Regions) == 1
	})
	if err != nil {
		return storage.Errorf(storage.Unavailable, "the deletion of the replicas of table %s is not confirmed yet: %w", t.Name, err)
	}
	return nil
}

func (mv *mover) shouldMove(t *catalog.Table) bool {
	if t.Strong == nil || t.Status == catalog.Deleting {
		return false
	}
	// A conversion that has dropped its partitions may have committed before a forced recovery.
	if converting(t) && (len(t.Partitions) > 0 || t.ConversionError != "") {
		return false
	}
	if t.Moving() != nil {
		return true
	}
	l, shared := mv.nodes.Running(t.Strong.Cluster), mv.nodes.Stored(t)
	return shared != nil && l.Joined() && shared.Status != catalog.Deleting && lastReplica(mv.region, shared.Strong)
}

// runMoves keeps one goroutine for each table that has to move, while this node is the coordinator.
func (mv *mover) runMoves(ctx context.Context, coordinator func() bool) {
	due := func() (ids []string) {
		for _, t := range mv.state().Tables {
			if mv.shouldMove(t) {
				ids = append(ids, t.ID)
			}
		}
		return ids
	}
	leader.Supervise(ctx, coordinator, loop.Wakeups(ctx, pollInterval, mv.regional.Catalog().Changed), due, mv.moveToRegion)
}

// moveToRegion works on one table until ctx ends.
func (mv *mover) moveToRegion(ctx context.Context, id string) {
	var reported time.Time
	for ctx.Err() == nil {
		if t, ok := mv.state().TableByID(id); ok && mv.shouldMove(t) {
			err := mv.moveStep(ctx, t)
			if err == nil || ctx.Err() != nil {
				continue
			}
			if time.Since(reported) > jobTimeout || t.Moving() != nil && t.Moving().Stalled == "" {
				reported = time.Now()
				if _, waits := errors.AsType[waitError](err); !waits {
					mv.logger.Warn("failed to move a table out of its multi-region cluster, will retry", "table", t.Name, "error", err)
				}
				mv.reportMove(ctx, t, func(m *catalog.Move) { m.Stalled = fmt.Sprintf("%.300s", err) })
			}
		}
		loop.Sleep(ctx, pollInterval)
	}
}

// moveStep takes a table to the next state of its move.
func (mv *mover) moveStep(ctx context.Context, t *catalog.Table) error {
	if t.Local() {
		return mv.completeMove(ctx, t)
	}
	l, shared := mv.nodes.Running(t.Strong.Cluster), mv.nodes.Stored(t)
	switch m := t.Moving(); {
	case !l.Joined():
		return fmt.Errorf("this node is not connected to cluster %s", t.Strong.Cluster)
	case shared == nil || shared.Status == catalog.Deleting:
		return fmt.Errorf("cluster %s does not have the table", t.Strong.Cluster)
	case m == nil || shared.Moving() == nil || lostDuringMove(mv.state(), shared):
		return mv.beginMove(ctx, t, shared, l)
	case shared.Splitting():
		return errSplitting
	case len(shared.Streams) > 0 && l.Level() >= command.VersionSequenceTimes && mv.regional.Level() < command.VersionSequenceTimes:
		return errOldNumbers
	case m.Attempt == 0:
		// Later attempts replace these partitions, and must not wait: the table may be fenced.
		if err := mv.regional.RequirePeerCapacity("the move of table "+t.Name, len(shared.Partitions)); err != nil {
			return err
		}
		mv.awaitArchives(ctx, t)
		return mv.newAttempt(ctx, t, l, "")
	case m.Source != mv.attemptSource(l.Catalog().State()):
		return mv.newAttempt(ctx, t, l, "")
	}
	// Clients must not wait for the new copy to start.
	if err := liftMoveFences(ctx, t.Moving(), hosted.Located{Table: shared, Node: l.Node}); err != nil {
		return err
	}
	if err := mv.txns.checked(ctx, mv.state().Unions[t.Strong.Cluster]); err != nil {
		return err
	}
	// A table that was interrupted at its cut-over is fenced, and must not queue behind long copies.
	if t.Moving().Percent < 100 {
		select {
		case mv.slots <- struct{}{}:
			defer func() { <-mv.slots }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := mv.copyToRegion(ctx, t, shared, l); errors.Is(err, relocate.ErrRestart) {
		mv.logger.Warn("restarting the move of a table", "table", t.Name, "error", err)
		return mv.newAttempt(ctx, t, l, "")
	} else if err != nil {
		return err
	}
	return mv.switchOver(ctx, t, shared, l)
}

// switchOver routes requests to the new partitions, once the old ones are fenced.
func (mv *mover) switchOver(ctx context.Context, t, shared *catalog.Table, l *embedded.Node) error {
	// The report before the fences may have failed, and backups rely on it to notice the cut-over.
	if now, ok := mv.state().TableByID(t.ID); !ok || !now.CuttingOver() {
		if err := mv.updateMove(ctx, t, func(_ *catalog.Txn, now *catalog.Table) { now.Strong.Move.Percent = 100 }); err != nil {
			return err
		}
	}
	if err := mv.archives.handOver(ctx, t, hosted.Located{Table: shared, Node: l.Node}, hosted.Located{Table: t, Node: mv.regional}); err != nil {
		// The copies are closed to further changes, so only new ones can follow the table again.
		mv.logger.Warn("restarting the move of a table", "table", t.Name, "error", err)
		return mv.newAttempt(ctx, t, l, fmt.Sprintf("%.300s", err))
	}
	return mv.updateMove(ctx, t, func(_ *catalog.Txn, now *catalog.Table) { now.Strong.Move.Switched = true })
}

// beginMove marks a table that has lost its other replicas without a move on record, as by forced recovery.
func (mv *mover) beginMove(ctx context.Context, t, shared *catalog.Table, l *embedded.Node) error {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	_, err := l.UpdateTable(ctx, shared.Name, func(now *catalog.Table) error {
		if now.ID != shared.ID || now.Status == catalog.Deleting || !lastReplica(mv.region, now.Strong) {
			return errors.New("the table was deleted or has other replicas")
		}
		if m := now.Moving(); m == nil || m.Region != mv.region || lostDuringMove(mv.state(), now) {
			now.Strong.Move = mv.newMove(t.Strong)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return mv.replicas.syncFromCluster(ctx, t, l)
}

// updateMove changes the region's record if the move is still in the state that t shows. So a
// deposed coordinator can neither switch to discarded partitions nor discard those in use.
func (mv *mover) updateMove(ctx context.Context, t *catalog.Table, change func(*catalog.Txn, *catalog.Table)) error {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	return mv.regional.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		now, ok := txn.Table(t.Name)
		if !ok || now.ID != t.ID || now.Status == catalog.Deleting || now.Moving() == nil || t.Moving() == nil ||
			now.Strong.ID != t.Strong.ID || now.Moving().Attempt != t.Moving().Attempt || now.Local() != t.Local() {
			return errMoveSuperseded
		}
		change(txn, now)
		txn.PutTable(now)
		return nil
	})
}

// reportMove records progress. The move does not depend on it, so a failure is ignored.
func (mv *mover) reportMove(ctx context.Context, t *catalog.Table, change func(*catalog.Move)) {
	_ = mv.updateMove(ctx, t, func(_ *catalog.Txn, now *catalog.Table) { change(now.Strong.Move) })
}

// newAttempt replaces the table's partitions in the region with empty ones. stalled is what the move waits for, if anything.
func (mv *mover) newAttempt(ctx context.Context, t *catalog.Table, l *embedded.Node, stalled string) error {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	if err := l.Catalog().Refresh(ctx); err != nil {
		return err
	}
	source := l.Catalog().State()
	shared, ok := source.TableByID(t.Strong.ID)
	if !ok {
		return errMoveSuperseded
	}
	like, err := withClosedShards(ctx, hosted.Located{Table: shared, Node: l.Node})
	if err != nil {
		return err
	}
	return mv.updateMove(ctx, t, func(txn *catalog.Txn, now *catalog.Table) {
		m := now.Strong.Move
		m.Attempt, m.Source, m.Percent, m.Stalled = m.Attempt+1, mv.attemptSource(source), 0, stalled
		now.Status = catalog.Updating
		txn.LendTable(now.Name)
		mv.regional.AddPartitionsLike(txn, now.ID, like)
	})
}

func (mv *mover) copyToRegion(ctx context.Context, t, shared *catalog.Table, l *embedded.Node) error {
	if !sameRanges(t, shared) {
		return relocate.ErrRestart
	}
	configuring, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	if err := errors.Join(l.Maintenance.ApplySettings(configuring, shared), mv.regional.Maintenance.ApplySettings(configuring, t)); err != nil {
		return err
	}
	from, to := hosted.Located{Table: shared, Node: l.Node}, hosted.Located{Table: t, Node: mv.regional}
	pairs := make([]relocate.Pair, len(t.Partitions))
	for i, p := range t.Partitions {
		pairs[i] = relocate.Pair{
			Source: l.GroupClient(shared.Partitions[i].Group), Target: mv.regional.GroupClient(p.Group),
			Ancestors: ancestorsOf(p, from),
		}
		if t.Strong.ExtensionsUsed {
			pairs[i].Tokens = l.GroupClient(shared.Partitions[i].Group)
		}
	}
	// The cursors go first, so that the copies hold the same expired records, and again at the end.
	if err := mv.copyCursors(ctx, from, to); err != nil {
		return err
	}
	var reported time.Time
	last, built, backlog := -1, mv.vectorsBuilt(t), backlogCheck{mover: mv, table: t, from: from}
	err := relocate.Copy(ctx, pairs, relocate.Attempt{Source: t.Moving().Source, Number: t.Moving().Attempt}, func(percent int) {
		if percent == 100 || percent != last && time.Since(reported) >= progressEvery {
			reported, last = time.Now(), percent
			mv.reportMove(ctx, t, func(m *catalog.Move) { m.Percent, m.Stalled = percent, backlog.stalled })
		}
	}, func(ctx context.Context) bool { return (built == nil || built(ctx)) && backlog.sent(ctx) })
	if err != nil {
		return err
	}
	return mv.copyCursors(ctx, from, to)
}

// vectorsBuilt returns the check that searches in a table's new partitions find the copied items, or nil if it has no vector index.
func (mv *mover) vectorsBuilt(t *catalog.Table) func(context.Context) bool {
	if len(t.VectorIndexes) == 0 {
		return nil
	}
	built := mv.regional.VectorsBuilt()
	return func(ctx context.Context) bool {
		now, ok := mv.state().TableByID(t.ID) // its peers may have moved
		if !ok || now.Moving() == nil {
			return false
		}
		if built(ctx, now) {
			return true
		}
		if now.Moving().Stalled == "" {
			mv.reportMove(ctx, t, func(m *catalog.Move) { m.Stalled = "waiting for the vector indexes of the new partitions" })
		}
		return false
	}
}

// completeMove makes the table regional. It releases the cluster's copy first, because the other
// regions may be shut down as soon as the table is ACTIVE.
func (mv *mover) completeMove(ctx context.Context, t *catalog.Table) error {
	if !loop.Sleep(ctx, releaseDelay) {
		return ctx.Err()
	}
	if err := mv.releaseCopy(ctx, t); err != nil && ctx.Err() == nil {
		mv.logger.Warn("failed to delete the old copy of a moved table, will retry when its cluster is available", "table", t.Name, "error", err)
	}
	mv.logger.Info("moved a table out of its multi-region cluster", "table", t.Name, "cluster", t.Strong.Cluster)
	return mv.updateMove(ctx, t, func(_ *catalog.Txn, now *catalog.Table) {
		if now.Strong.ExtensionsUsed {
			now.FormerStrongID = now.Strong.ID
		}
		retention := now.StreamRetentionMillis()
		if now.Strong, now.Protection = nil, nil; now.StreamRetentionMillis() != retention {
			now.Epoch++ // a deleted replica had asked for a longer one
		}
		if now.Status = catalog.Active; slices.ContainsFunc(now.Indexes, func(x schema.Index) bool { return x.Building }) || now.BuildsVectorIndex() {
			now.Status = catalog.Updating // the region's table job activates the index
		}
	})
}

func (mv *mover) releaseCopy(ctx context.Context, t *catalog.Table) error {
	l := mv.nodes.Running(t.Strong.Cluster)
	if !l.Joined() {
		return nil // adoptTable deletes the copy once the embedded node runs
	}
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	err := l.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		if shared, ok := txn.State().TableByID(t.Strong.ID); ok {
			shared = shared.Clone()
			shared.Status = catalog.Deleting
			txn.PutTable(shared)
		}
		return nil
	})
	if err != nil {
		return err
	}
	_, err = l.Catalog().Await(ctx, func(s *catalog.State) bool {
		_, ok := s.TableByID(t.Strong.ID)
		return !ok
	})
	return err
}
