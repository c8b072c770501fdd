package strong

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// Conversion to STRONG is a two-phase commit, driven by the region that was asked: the origin.
//
//  1. The origin fences its partitions and checks that they are empty.
//  2. It enters the table into the multi-region cluster. Each other region creates its replica and
//     adds itself to Strong.Ready. The replicas stay CREATING and take no writes.
//  3. The origin copies its streams and gives up its partitions. Until then it can roll back without
//     any other region. If they have a stream or a journal, it keeps them fenced until it has committed.
//  4. It adds itself to Strong.Ready, which commits. Until then any region may delete the
//     cluster's record, and the origin rolls back.
//
// Each step follows from the two catalogs, so any coordinator can resume.

// conversionTimeout is when the origin rolls back. Other regions wait twice as long for the origin.
const conversionTimeout = time.Minute

// originOf parses an ID. ok is false if it names no origin: see migrate.go.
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

// converter drives conversions at their origin.
type converter struct {
	site
	nodes      *embedded.Supervisor
	replicas   *replicas
	fences     fences
	archives   archives
	clusterFor func(ctx context.Context, regions []string) (string, error)
}

// convert advances a conversion at its origin, or rolls it back.
func (c *converter) convert(ctx context.Context, t *catalog.Table, j *tableJob) error {
	if t.ConversionError != "" {
		return c.finishRollback(ctx, t)
	}
	age := time.Since(j.firstSeen)
	if _, started, ok := originOf(t.Strong); ok {
		age = max(age, c.regional.Now().Sub(started))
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
	case t.HandedOver():
		err = c.commitConversion(ctx, t, timeout)
	case timeout != nil:
		err = abortError{timeout}
	default:
		err = c.prepareConversion(ctx, t, j)
	}
	if abort, ok := errors.AsType[abortError](err); ok {
		return c.rollBack(ctx, t, abort.Error())
	}
	return err
}

// latestRecord reads the latest record of a table from its cluster. It is nil if there is none.
func latestRecord(ctx context.Context, nodes *embedded.Supervisor, t *catalog.Table) (*embedded.Node, *catalog.Table, error) {
	l := nodes.Running(t.Strong.Cluster)
	if !l.Joined() {
		err := fmt.Errorf("the multi-region cluster of %v has not started", regionsOf(t.Strong))
		if cause := nodes.JoinError(t.Strong.Cluster); cause != nil {
			err = fmt.Errorf("%w: %w", err, cause)
		}
		return nil, nil, waitError{err}
	}
	if err := l.Catalog().Refresh(ctx); err != nil {
		return nil, nil, fmt.Errorf("the multi-region cluster of %v is unavailable: %w", regionsOf(t.Strong), err)
	}
	shared, _ := l.Catalog().State().TableByID(t.Strong.ID)
	return l, shared, nil
}

// prepareConversion carries out steps 1 to 3.
func (c *converter) prepareConversion(ctx context.Context, t *catalog.Table, j *tableJob) error {
	if t.Splitting() {
		return errSplitting
	}
	if known := c.nodes.Stored(t); known != nil {
		if err := c.replicas.replicasReady(known); err != nil {
			return err // waiting needs no quorum read
		}
	}
	l, shared, err := latestRecord(ctx, c.nodes, t)
	if err != nil {
		return err
	}
	if !j.sealed {
		if err := c.fences.sealEmpty(ctx, t); err != nil {
			return err
		}
		j.sealed = true
	}
	if !hasOrigin(t.Strong) {
		return c.prepareWithoutOrigin(ctx, t, l)
	}
	if shared == nil {
		return c.create(ctx, t, l)
	}
	if err := c.replicas.replicasReady(shared); err != nil {
		return err
	}
	if err := c.readyToHandOver(ctx, t, l); err != nil {
		return err
	}
	from, to := hosted.Located{Table: t, Node: c.regional}, hosted.Located{Table: shared, Node: l.Node}
	if err := c.copyStreams(ctx, from, to); err != nil {
		return err
	}
	if err := c.archives.handOver(ctx, t, from, to); err != nil {
		return abortError{err}
	}
	// A rollback must be able to return to the stream, and to the consumers of the journal.
	if !c.hasStreams(t) && !t.HasDestinations() && !t.Archiving() {
		return c.stepConversion(ctx, t, dropPartitions)
	}
	return c.stepConversion(ctx, t, func(txn *catalog.Txn, now *catalog.Table) error {
		now.Committing = true
		txn.PutTable(now)
		return nil
	})
}

// readyToHandOver checks that the region can do without the table's sealed partitions.
func (c *converter) readyToHandOver(ctx context.Context, t *catalog.Table, l *embedded.Node) error {
	if err := c.replicas.nodesJoined(ctx, l); err != nil {
		return err
	}
	return c.fences.checkEmpty(ctx, t) // a fence still admits late writes of former replicas
}

func dropPartitions(txn *catalog.Txn, t *catalog.Table) error {
	if t.Committing {
		t.Committing = false
		txn.PutTable(t)
	}
	txn.LendTable(t.Name)
	return nil
}

// commitConversion carries out step 4. An earlier attempt may have succeeded, so it aborts only
// once the cluster has confirmed that none did.
func (c *converter) commitConversion(ctx context.Context, t *catalog.Table, timeout error) error {
	if timeout != nil && generation.IsRetired(c.state(), t.Strong.Cluster) {
		return abortError{timeout}
	}
	l, shared, err := latestRecord(ctx, c.nodes, t)
	if err != nil {
		return err
	}
	gone := shared == nil || shared.Status == catalog.Deleting
	switch {
	case gone && timeout != nil:
		return abortError{timeout}
	case shared == nil && !hasOrigin(t.Strong):
		return c.create(ctx, t, l)
	case gone || !slices.Contains(shared.Strong.Regions, c.region):
		return abortError{errors.New("another region removed the replica")}
	case shared.Status == catalog.Creating && timeout != nil:
		return discard(ctx, l, shared, c.region)
	case shared.Status == catalog.Creating:
		return errNoLeaders
	}
	if err := c.replicas.publishReplica(ctx, t, shared, l); err != nil {
		return err
	}
	if t.Committing {
		if err := c.stepConversion(ctx, t, dropPartitions); err != nil {
			return err
		}
	}
	return c.replicas.syncFromCluster(ctx, t, l)
}

// stepConversion changes the region's catalog, unless the conversion has moved on from t.
func (c *converter) stepConversion(ctx context.Context, t *catalog.Table, step func(*catalog.Txn, *catalog.Table) error) error {
	return c.regional.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		now, ok := txn.Table(t.Name)
		if !ok || !converting(now) || now.Strong.ID != t.Strong.ID || now.ConversionError != t.ConversionError ||
			len(now.Partitions) != len(t.Partitions) || now.Committing != t.Committing {
			return errSuperseded
		}
		return step(txn, now)
	})
}

// create enters a table of this region into the multi-region cluster.
func (c *converter) create(ctx context.Context, t *catalog.Table, l *embedded.Node) error {
	if err := nameFree(l, t); err != nil {
		return err
	}
	streams := c.hasStreams(t)
	if streams && c.hasSequenceTimes() && l.Catalog().State().Region.Level < command.VersionSequenceTimes {
		return waitError{errors.New("waiting for cluster version 13 in the multi-region cluster, which the stream's sequence numbers need")}
	}
	shared := &catalog.Table{Table: sharedFields(&t.Table), Strong: t.Strong.Clone(), Epoch: t.Epoch}
	shared.ID, shared.InheritedTags = t.Strong.ID, t.InheritableTags() // see adoptTable
	if streams {
		like, err := withClosedShards(ctx, hosted.Located{Table: t, Node: c.regional})
		if err != nil {
			return err
		}
		shared.Partitions = like
		c.replicas.shareRetention(t, shared) // or the copies would expire after a day
	}
	_, err := l.Tables.Create(ctx, shared)
	if storage.KindOf(err) == storage.LimitExceeded {
		return abortError{err}
	}
	return err
}

// nameFree checks that no other table holds t's name in the multi-region cluster.
func nameFree(l *embedded.Node, t *catalog.Table) error {
	holder := l.Catalog().State().Tables[t.Name]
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

var errNoLeaders = waitError{errors.New("the table's partitions in the multi-region cluster have no leaders")}
