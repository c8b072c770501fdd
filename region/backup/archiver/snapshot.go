package archiver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Both kinds of job scan a table, with one task per partition. A task keeps its range through splits.
const (
	backupJob   = "backup"
	snapshotJob = "pitr-snapshot"
)

// Reading a page and compressing a block compete with clients, so both are kept short.
const (
	scanPageBytes  = 64 << 10
	scanBlockBytes = archive.BlockBytes / 4
)

// scanSpec is the spec of both kinds.
type scanSpec struct {
	capture
	// Snapshot has its ID, Start and Undo. A backup's snapshot has the backup's ID.
	Snapshot archive.Snapshot `json:"snapshot"`
}

// scanState is a task's spec, and then its checkpoint.
type scanState struct {
	archive.Part
	Last []byte `json:"last,omitempty"`
	// Heads has the end of each partition's journal after the last read from it, by table ID and
	// group. They expose a rollback of what was read. There are several if the table has moved or split.
	Heads map[string]journal.Position `json:"heads,omitempty"`
}

// scanResult is the result of a snapshot job.
type scanResult struct {
	Snapshot archive.Snapshot `json:"snapshot"`
	Cursors  packedPositions  `json:"cursors"`
}

// packedPositions is encoded as varints, so that those of the largest table fit into a job's result.
type packedPositions []journal.Position

// MarshalJSON implements json.Marshaler.
func (positions packedPositions) MarshalJSON() ([]byte, error) {
	var packed []byte
	for _, p := range positions {
		packed = codec.AppendUvarints(packed, p.Group, p.Epoch, p.Seq)
	}
	return json.Marshal(packed)
}

// UnmarshalJSON implements json.Unmarshaler.
func (positions *packedPositions) UnmarshalJSON(data []byte) error {
	var r codec.Reader
	if err := json.Unmarshal(data, &r.Rest); err != nil {
		return err
	}
	*positions = nil
	for len(r.Rest) > 0 && !r.Failed() {
		*positions = append(*positions, journal.Position{Group: r.Uvarint(), Epoch: r.Uvarint(), Seq: r.Uvarint()})
	}
	return r.End("journal positions")
}

// scanner runs the jobs that copy a table's items into the archive.
type scanner struct {
	localRegion
	clusters func() hosted.List
	feed     *feed.Runner
	jobs     *job.Manager
	archive  *archive.Archive
	captures *captureManager
	owner    *ownerGuard
	location *locationGuard
}

func (s *scanner) submitScan(ctx context.Context, kind, table, member string, spec scanSpec) (*job.Job, error) {
	data, err := json.Marshal(spec)
	if err != nil {
		return nil, err
	}
	return s.jobs.Submit(ctx, job.Request{ID: jobID(kind, spec.Snapshot.ID), Kind: kind, Subject: table, Member: member, Spec: data})
}

func jobID(kind, snapshotID string) string { return kind + "-" + snapshotID }

// scan is a job's spec with the current location of its table.
type scan struct {
	*scanSpec
	table *catalog.Table
	at    hosted.Located
}

func (s *scanner) openScan(ctx context.Context, j *job.Job) (*scan, error) {
	spec, err := decode[scanSpec](j.Spec)
	if err != nil {
		return nil, job.Permanent(err)
	}
	t, err := s.tableByID(ctx, spec.Dir.TableID)
	switch {
	case errors.Is(err, ErrTableNotFound):
		return nil, job.Permanent(err)
	case err != nil:
		return nil, err
	case j.Kind == snapshotJob && !archivesTo(t, spec.Dir.Name):
		return nil, job.Obsolete(ErrPITRDisabled)
	case t.Status == catalog.Creating:
		return nil, job.Permanent(&brokenError{reason: reasonRebuild})
	case s.archive == nil:
		return nil, objstore.ErrNotConfigured
	}
	if err := s.owner.mayWrite(ctx); err != nil {
		return nil, err
	}
	if err := s.location.mayChange(ctx, spec.Dir); err != nil {
		return nil, job.Waiting(err)
	}
	at, err := s.clusters().Locate(t)
	return &scan{spec, t, at}, err
}

func (s *scanner) planScan(ctx context.Context, j *job.Job) ([]job.Task, error) {
	sc, err := s.openScan(ctx, j)
	if err != nil {
		return nil, err
	}
	items, _ := sc.at.Node.TableSize(sc.at.Table)
	tasks := make([]job.Task, len(sc.at.Table.Partitions))
	for i, p := range sc.at.Table.Partitions {
		tasks[i].Progress.Total = items / int64(len(tasks))
		if tasks[i].Spec, err = json.Marshal(scanState{Part: archive.Part{Range: rangeOf(p)}}); err != nil {
			return nil, err
		}
	}
	return tasks, nil
}

// stepScan uploads one block of a partition's items.
func (s *scanner) stepScan(ctx context.Context, j *job.Job, task *job.Task) (bool, error) {
	sc, err := s.openScan(ctx, j)
	if err != nil {
		return false, err
	}
	saved := task.Checkpoint
	if len(saved) == 0 {
		saved = task.Spec
	}
	state, err := decode[scanState](saved)
	if err != nil {
		return false, job.Permanent(err)
	}
	if movedAway(sc.at.Table) {
		return false, job.Permanent(&brokenError{reason: reasonMoved})
	}
	items, done, err := sc.readBlock(ctx, state)
	switch {
	case errors.Is(err, errcode.CountPending):
		return false, job.Waiting(err)
	case errors.Is(err, errcode.CountMismatch):
		return false, job.Permanent(err)
	case err != nil:
		return false, err
	}
	if err := s.updateHeads(ctx, sc, state); err != nil {
		return false, err
	}
	if state.Items, err = s.archive.AppendItems(ctx, sc.Dir, sc.Snapshot.ID, state.Items, items); err != nil {
		return false, err
	}
	task.Progress.Done, task.Progress.Items, task.Progress.Bytes = state.Items.Records, state.Items.Records, state.Items.Bytes
	task.Checkpoint, err = json.Marshal(state)
	return done, err
}

// updateHeads checks and advances state.Heads for the partitions that hold the task's range, and
// for their ancestors, from which the last block may have been read.
func (s *scanner) updateHeads(ctx context.Context, sc *scan, state *scanState) error {
	if state.Heads == nil {
		state.Heads = map[string]journal.Position{}
	}
	statuses, err := s.feed.At(sc.at).StatusOfRange(ctx, sc.table, sc.consumer(), state.Range.Lo, state.Range.Hi)
	if err != nil {
		return err
	}
	for _, status := range statuses {
		key := fmt.Sprint(status.Partition.TableID, "/", status.Partition.Group)
		if head, ok := state.Heads[key]; ok && status.Contradicts(head) {
			return job.Permanent(&brokenError{reason: reasonRollback})
		}
		if status.Registered { // otherwise finishScan fails
			state.Heads[key] = status.Head
		}
	}
	return nil
}

// movedAway reports whether a strong table has left these partitions, which then refuse reads.
func movedAway(stored *catalog.Table) bool {
	return stored.Status == catalog.Deleting && stored.Moving() != nil && !stored.Local()
}

// readBlock reads the items after state.Last, and advances it.
func (sc *scan) readBlock(ctx context.Context, state *scanState) (items []archive.Record, done bool, err error) {
	for size := 0; !done && size < scanBlockBytes; {
		rest := state.Range.After(state.Last)
		req := machine.PageRequest{Lo: rest.Lo, Hi: rest.Hi, MaxBytes: scanPageBytes, Limit: 2048, WithTombstones: true, Verified: true}
		var page machine.Page
		err := within(ctx, requestTimeout, func(ctx context.Context) (err error) {
			page, err = sc.at.Node.Router().Page(ctx, sc.at.Table, req, true)
			return err
		})
		if err = cmp.Or(err, job.Pace(ctx)); err != nil {
			return nil, false, err
		}
		for _, stored := range page.Stored {
			if size += len(stored.Key) + len(stored.Item); stored.Exists {
				items = append(items, archive.Record{Key: stored.Key, Item: stored.Item})
			}
		}
		state.Last, done = page.Last, !page.More
	}
	return items, done, nil
}

// finishScan completes sc.Snapshot, once every change made during the scan has been uploaded.
func (s *scanner) finishScan(ctx context.Context, j *job.Job, tasks []job.Task) (*scan, *progress, error) {
	sc, err := s.openScan(ctx, j)
	if err != nil {
		return nil, nil, err
	}
	parts := make([]archive.Part, len(tasks))
	var heads []journal.Position
	for i, task := range tasks {
		state, err := decode[scanState](task.Checkpoint)
		if err != nil {
			return nil, nil, job.Permanent(err)
		}
		parts[i], heads = state.Part, slices.AppendSeq(heads, maps.Values(state.Heads))
	}
	if sc.Snapshot.End, err = s.captures.barrier(ctx, sc.table); err != nil {
		return nil, nil, err
	}
	// A slow store may need longer than flush waits, and a retry would choose a later end.
	err = within(ctx, 10*time.Minute, func(ctx context.Context) error {
		_, err := s.feed.Flush(ctx, sc.table, sc.consumer(), sc.Snapshot.End)
		return ignore(err, feed.ErrNotRegistered)
	})
	if err != nil {
		return nil, nil, fmt.Errorf("wait for changes to reach the object store: %w", err)
	}
	p, err := s.captures.progress(ctx, sc.table, sc.capture, heads)
	if errors.As(err, new(*brokenError)) {
		return nil, nil, job.Permanent(err)
	} else if err != nil {
		return nil, nil, err
	}
	if p.Resolved < sc.Snapshot.End {
		return nil, nil, job.Waiting(ErrNotReady)
	}
	sc.Snapshot, err = s.archive.FinishSnapshot(ctx, sc.Dir, sc.Snapshot, parts)
	return sc, p, err
}

// finishSnapshot leaves the result for the archiver, which alone writes the manifest.
func (s *scanner) finishSnapshot(ctx context.Context, j *job.Job, tasks []job.Task) error {
	sc, p, err := s.finishScan(ctx, j, tasks)
	if err == nil {
		j.Result, err = json.Marshal(scanResult{sc.Snapshot, p.Cursors})
	}
	return err
}
