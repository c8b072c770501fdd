package union

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/hosted"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Conversion to STRONG is a two-phase commit, driven by the region that was asked: the origin.
//
//  1. The origin fences its partitions and checks that they are empty.
//  2. It enters the table into the multi-region cluster. Each other region creates its replica and
//     adds itself to Strong.Ready. The replicas stay CREATING and take no writes.
//  3. The origin drops its partitions. Until then it can roll back without any other region.
//  4. It adds itself to Strong.Ready, which commits. Until then any region may delete the
//     cluster's record, and the origin rolls back to new partitions.
//
// Each step follows from the two catalogs, so any coordinator can resume. Below cluster version 7
// the next coordinator may be an older binary, so its order is kept: the origin drops its
// partitions first, and does not wait for the other regions.

// conversionTimeout is when the origin rolls back. Other regions wait twice as long for the origin.
const conversionTimeout = time.Minute

// newStrongID returns the table's ID in the multi-region cluster. It includes the start and the
// origin of the conversion, because older regions drop unknown fields when they write the record.
func (u *Unions) newStrongID() string {
	if u.options.Home.Catalog().State().Region.Level < command.SeventhLevel {
		return uuid.NewString()
	}
	return fmt.Sprintf("%s.%d.%s", uuid.NewString(), u.options.Home.Now().UnixMilli(), u.options.Region)
}

// originOf parses an ID. ok is false if the conversion began below cluster version 7.
func originOf(s *catalog.Strong) (region string, started time.Time, ok bool) {
	parts := strings.SplitN(s.ID, ".", 3)
	if len(parts) < 3 {
		return "", time.Time{}, false
	}
	millis, err := strconv.ParseInt(parts[1], 10, 64)
	return parts[2], time.UnixMilli(millis), err == nil
}

// converting reports whether a regional record is the origin of an unfinished conversion.
func converting(t *catalog.Table) bool {
	return t.Strong != nil && t.Status == catalog.Updating && len(t.Strong.Ready) == 0
}

// uncommitted reports whether the cluster's record still waits for the origin, and so has no items.
// A table with one region is past that point: it was recovered, or its replicas were deleted.
func uncommitted(s *catalog.Strong, origin string) bool {
	return len(s.Regions) > 1 && slices.Contains(s.Regions, origin) && !s.Serves(origin)
}

// abortError is a failure that ends a conversion at once. Others are retried until the timeout.
type abortError struct{ error }

// waitError says what a job waits for. It is not logged.
type waitError struct{ error }

var errSuperseded = waitError{errors.New("the table changed in the meantime")}

// convert advances a conversion at its origin, or rolls it back.
func (u *Unions) convert(ctx context.Context, t *catalog.Table, j *tableJob) error {
	if t.ConversionError != "" {
		return u.finishRollback(ctx, t, t.ConversionError)
	}
	age := time.Since(j.firstSeen)
	if _, started, ok := originOf(t.Strong); ok {
		age = max(age, u.options.Home.Now().Sub(started))
	}
	var timeout error
	if age > conversionTimeout {
		timeout = fmt.Errorf("timed out after %v", conversionTimeout)
		if j.lastErr != nil {
			timeout = fmt.Errorf("%w: %v", timeout, j.lastErr)
		}
	}
	var err error
	switch {
	case len(t.Partitions) == 0:
		err = u.commitConversion(ctx, t, timeout)
	case timeout != nil:
		err = abortError{timeout}
	default:
		err = u.prepareConversion(ctx, t, j)
	}
	if abort, ok := errors.AsType[abortError](err); ok {
		return u.rollBack(ctx, t, abort.Error())
	}
	return err
}

// clusterRecord reads the latest record of a table from its cluster. It is nil if there is none.
func (u *Unions) clusterRecord(ctx context.Context, t *catalog.Table) (*embeddedNode, *catalog.Table, error) {
	l := u.running(t.Strong.Union)
	if l == nil || !l.ready.Load() {
		err := fmt.Errorf("the multi-region cluster of %v has not started", regionsOf(t.Strong))
		if cause := u.joinError(t.Strong.Union); cause != nil {
			err = fmt.Errorf("%w: %w", err, cause)
		}
		return nil, nil, waitError{err}
	}
	if err := l.node.Catalog().Refresh(ctx); err != nil {
		return nil, nil, fmt.Errorf("the multi-region cluster of %v is unavailable: %w", regionsOf(t.Strong), err)
	}
	there, _ := l.node.Catalog().State().TableByID(t.Strong.ID)
	return l, there, nil
}

// prepareConversion carries out steps 1 to 3.
func (u *Unions) prepareConversion(ctx context.Context, t *catalog.Table, j *tableJob) error {
	if t.Splitting() {
		return errSplitting
	}
	if known := u.stored(t); known != nil {
		if err := u.replicasReady(known); err != nil {
			return err // waiting needs no quorum read
		}
	}
	l, there, err := u.clusterRecord(ctx, t)
	if err != nil {
		return err
	}
	if !j.sealed {
		if err := u.sealEmpty(ctx, t); err != nil {
			return err
		}
		j.sealed = true
	}
	_, _, twoPhase := originOf(t.Strong)
	switch {
	case !twoPhase:
		err = nameFree(l, t)
	case there == nil:
		return u.create(ctx, t, l)
	default:
		err = u.replicasReady(there)
	}
	if err == nil {
		err = u.nodesJoined(ctx, l)
	}
	if err == nil {
		err = u.checkEmpty(ctx, t) // there is no fence below cluster version 7
	}
	if err != nil {
		return err
	}
	if twoPhase {
		u.handOver(ctx, t, hosted.Located{Table: t, Node: u.options.Home}, hosted.Located{Table: there, Node: l.node})
	}
	return u.stepConversion(ctx, t, func(txn *catalog.Txn, _ *catalog.Table) error {
		txn.LendTable(t.Name)
		return nil
	})
}

// commitConversion carries out step 4. An earlier attempt may have succeeded, so it aborts only
// once the cluster has confirmed that none did.
func (u *Unions) commitConversion(ctx context.Context, t *catalog.Table, timeout error) error {
	if timeout != nil && isRetired(u.options.Home.Catalog().State(), t.Strong.Union) {
		return abortError{timeout}
	}
	l, there, err := u.clusterRecord(ctx, t)
	if err != nil {
		return err
	}
	_, _, twoPhase := originOf(t.Strong)
	gone := there == nil || there.Status == catalog.Deleting
	switch {
	case gone && timeout != nil:
		return abortError{timeout}
	case there == nil && !twoPhase:
		return u.create(ctx, t, l)
	case gone || !slices.Contains(there.Strong.Regions, u.options.Region):
		return abortError{errors.New("another region removed the replica")}
	case there.Status == catalog.Creating && timeout != nil:
		return discard(ctx, l, there, u.options.Region)
	case there.Status == catalog.Creating:
		return errNoLeaders
	}
	if err := u.publishReplica(ctx, t, there, l); err != nil {
		return err
	}
	return u.syncFromCluster(ctx, t, l)
}

// stepConversion changes the region's catalog, unless the conversion has moved on from t.
func (u *Unions) stepConversion(ctx context.Context, t *catalog.Table, step func(*catalog.Txn, *catalog.Table) error) error {
	return u.options.Home.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		now, ok := txn.Table(t.Name)
		if !ok || !converting(now) || now.Strong.ID != t.Strong.ID || now.ConversionError != t.ConversionError || len(now.Partitions) != len(t.Partitions) {
			return errSuperseded
		}
		return step(txn, now)
	})
}

// create enters a table of this region into the multi-region cluster.
func (u *Unions) create(ctx context.Context, t *catalog.Table, l *embeddedNode) error {
	if err := nameFree(l, t); err != nil {
		return err
	}
	level := l.node.Catalog().State().Region.Level
	if level < command.SixthLevel || level < command.EighthLevel && hasCapacity(t.Strong) {
		return waitError{errors.New("not all regions have joined the multi-region cluster")}
	}
	there := sharedFields(&t.Table)
	there.ID = t.Strong.ID
	_, err := l.node.EnterTable(ctx, &catalog.Table{Table: there, Strong: t.Strong.Clone(), Epoch: t.Epoch})
	return err
}

// nameFree checks that no other table holds t's name in the multi-region cluster.
func nameFree(l *embeddedNode, t *catalog.Table) error {
	holder := l.node.Catalog().State().Tables[t.Name]
	switch {
	case holder == nil || holder.ID == t.Strong.ID:
		return nil
	case holder.Status == catalog.Deleting:
		return waitError{nameHeld(holder)}
	}
	return abortError{nameHeld(holder)}
}

func nameHeld(holder *catalog.Table) error {
	return storage.Errorf(storage.ResourceInUse, "The name %s is still held by a table with MultiRegionConsistency STRONG in %v.", holder.Name, holder.Strong.Regions)
}

// admitTimeout bounds each wait of a request for the multi-region cluster.
const admitTimeout = 5 * time.Second

// admit refuses a conversion that a running cluster is known to be unable to complete. It gives a
// table that is leaving the cluster a moment to release the name.
func (u *Unions) admit(ctx context.Context, name string, strong *catalog.Strong) error {
	l := u.running(strong.Union)
	if l == nil || !l.ready.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, admitTimeout)
	defer cancel()
	if err := l.node.Catalog().Refresh(ctx); err != nil && u.running(strong.Union) == l {
		return storage.Errorf(storage.Unavailable, "the multi-region cluster of %v is unavailable: %w", regionsOf(strong), err)
	}
	_, _ = l.node.Catalog().Await(ctx, func(s *catalog.State) bool { return s.Tables[name] == nil })
	if holder := l.node.Catalog().State().Tables[name]; holder != nil && u.running(strong.Union) == l {
		return nameHeld(holder)
	}
	return nil
}

var errNoLeaders = waitError{errors.New("the table's partitions in the multi-region cluster have no leaders")}

// replicasReady checks that all other regions have created their replica.
func (u *Unions) replicasReady(there *catalog.Table) error {
	switch {
	case there.ConversionError != "":
		return abortError{errors.New(there.ConversionError)}
	case there.Status == catalog.Deleting:
		return abortError{errors.New("another region timed out waiting for this one")}
	case there.Status == catalog.Creating:
		return errNoLeaders
	}
	for _, region := range there.Strong.Regions {
		if region != u.options.Region && !there.Strong.Serves(region) {
			return waitError{fmt.Errorf("the replica in region %s is not ready", region)}
		}
	}
	return nil
}

// nodesJoined checks that each live node of this region has the current catalog and has joined the
// multi-region cluster, so that all of them serve a table once it is ACTIVE.
func (u *Unions) nodesJoined(ctx context.Context, l *embeddedNode) error {
	// The revision is fixed while nodes catch up. In a busy catalog they never have the latest one.
	revision := u.options.Home.Catalog().State().Revision
	nodes := u.options.Home.RegionStatus(ctx)
	outdated := func(n node.NodeStatus) bool { return n.Reachable && n.Catalog < revision }
	for pause := 50 * time.Millisecond; pause < time.Second && slices.ContainsFunc(nodes, outdated); pause *= 2 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		nodes = u.options.Home.RegionStatus(ctx)
	}
	joined := l.node.RegionStatus(ctx)
	for _, n := range nodes {
		address := nodeAddress{n.ID, u.options.Region}.String()
		switch {
		case !n.Reachable:
		case outdated(n):
			return waitError{fmt.Errorf("node %s has an outdated catalog", n.ID)}
		case n.Leaving == "" && !slices.ContainsFunc(joined, func(e node.NodeStatus) bool { return e.Reachable && e.Address == address }):
			return waitError{fmt.Errorf("node %s has not joined the multi-region cluster", n.ID)}
		}
	}
	return nil
}
