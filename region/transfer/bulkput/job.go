package bulkput

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/transfer/ingest"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// writeTime is how long the writes of a task may need to reach their partitions.
	writeTime = graceTime + budget.ServingTimeout
	// drainTime adds a margin for the difference between the nodes' clocks.
	drainTime = writeTime + time.Second
	// manifestTimeout keeps a store that is down from blocking a cancellation.
	manifestTimeout = 30 * time.Second
)

func (o *operations) plan(ctx context.Context, j *job.Job) ([]job.Task, error) {
	sp, err := ingest.Decode[spec](j.Spec)
	if err != nil {
		return nil, err
	}
	if err := o.jobs.AddToHistory(ctx, j); err != nil {
		return nil, err
	}
	if err := o.lockTable(ctx, sp, ingest.ID(j)); err != nil {
		return nil, err
	}
	tasks, err := o.divide(ctx, sp)
	return tasks, ingest.BucketError(err)
}

func (o *operations) divide(ctx context.Context, sp *spec) ([]job.Task, error) {
	output, err := o.outputBucket(sp)
	if err != nil {
		return nil, err
	}
	// A mistyped bucket should fail the job before it writes. The node need not be allowed to list it.
	if _, err := output.List(ctx, outputRoot(sp.Output.Prefix), "", 1); errors.Is(err, objstore.ErrNoBucket) {
		return nil, err
	}
	input, err := o.inputBucket(sp)
	if err != nil {
		return nil, err
	}
	tasks, _, err := ingest.Divide(ctx, input, sp.Input.Prefix, maxObjectBytes)
	return tasks, err
}

// collected is the progress of all tasks.
type collected struct {
	progress
	keys []string // in progressSpace
}

func (o *operations) collect(ctx context.Context, j *job.Job) (*collected, error) {
	all := &collected{progress: progress{Objects: map[string]*objectProgress{}}}
	for record, err := range o.env.System.All(ctx, progressSpace, systable.Range{Prefix: ingest.ID(j) + "/"}) {
		if err != nil {
			return nil, err
		}
		p, err := ingest.Decode[progress](record.Value)
		if err != nil {
			return nil, err
		}
		all.add(&p.totals)
		all.Unread.Add(p.Unread)
		maps.Copy(all.Objects, p.Objects)
		all.keys = append(all.keys, record.Key)
	}
	return all, nil
}

func (o *operations) finish(ctx context.Context, j *job.Job, tasks []job.Task) error {
	sp, err := ingest.Decode[spec](j.Spec)
	if err != nil {
		return err
	}
	// An earlier attempt at a task may still have a batch to send.
	if slices.ContainsFunc(tasks, func(t job.Task) bool { return t.Epoch > 1 }) {
		if err := o.drain(ctx, sp); err != nil {
			return err
		}
	}
	all, err := o.collect(ctx, j)
	if err != nil {
		return err
	}
	if err := o.writeManifest(ctx, sp, ingest.ID(j), all.Objects); err != nil {
		return ingest.BucketError(err)
	}
	if j.Tasks == 0 {
		o.env.Logger.Warn("bulk put found no objects", "job", j.ID, "table", sp.Table)
	}
	if all.Failed > 0 {
		o.env.Logger.Warn("bulk put rejected items", "job", j.ID, "table", sp.Table, "count", all.Failed)
	}
	// The SDKs' waiters take COMPLETED_WITH_ERRORS for success, so it must mean that every record was seen.
	unread := ingest.Unread{First: all.Unread.First}
	for _, p := range all.Objects {
		if p.Unreadable {
			unread.Objects++
		}
	}
	return unread.Err()
}

// drain returns once each put of a job that has stopped running is decided or past its deadline.
func (o *operations) drain(ctx context.Context, sp *spec) error {
	if !loop.Sleep(ctx, drainTime) {
		return ctx.Err()
	}
	return o.awaitProposals(ctx, sp.TableID)
}

// cleanup waits for the last writes of an interrupted job, removes the tasks' positions from the table, and
// replaces their progress by the totals.
func (o *operations) cleanup(ctx context.Context, j *job.Job) error {
	sp, err := ingest.Decode[spec](j.Spec)
	if err != nil {
		return err
	}
	id, interrupted := ingest.ID(j), j.State != job.Succeeded && j.Tasks > 0
	if interrupted && j.Code != ingest.CodeInvalidItems { // with that code, all tasks have finished
		if err := o.drain(ctx, sp); err != nil {
			return err
		}
	}
	if j.Tasks > 0 {
		if err := o.endPositions(ctx, sp.TableID, command.EndJob, id, 0); err != nil {
			return err
		}
	}
	all, err := o.collect(ctx, j)
	if err != nil {
		return err
	}
	// If the totals exist, an earlier call may have deleted some of the progress.
	if _, err = o.env.System.Get(ctx, totalsSpace, id); errors.Is(err, systable.ErrNotFound) {
		if interrupted {
			if err := o.writePartialManifest(ctx, sp, id, all.Objects); err != nil {
				o.env.Logger.Warn("bulk put could not write its manifest", "job", j.ID, "table", sp.Table, "error", err)
			}
		}
		value, _ := json.Marshal(all.totals) // cannot fail
		err = o.env.System.Put(ctx, totalsSpace, systable.Record{Key: id, Value: value, Expires: o.env.Node().Now().Add(ingest.Retention)})
	}
	if err != nil {
		return err
	}
	return o.env.System.Delete(ctx, progressSpace, all.keys...)
}
