package bulkput

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage/command"
)

// A negative difference does not compile.
const _ uint = command.MaxPositionTasks - job.MaxTasks

// recordAt is the command.Position.At of a record of one of a task's objects.
func recordAt(object int, record int64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, uint32(object)), uint64(record))
}

// position returns the Position of a record of the batch. The progress is stored before a batch is read, so
// every attempt that follows starts at its Position or later.
func (t *task) position(e *entry) *command.Position {
	stored := t.progress.Position
	return &command.Position{Job: t.jobs.JobID(t.id), Task: uint32(t.index), At: e.at, From: recordAt(stored.Object, stored.Records)}
}

// endPositions sends EndTask or EndJob to all partitions of a table. It retries for a while, since one may be splitting.
func (o *operations) endPositions(ctx context.Context, tableID string, kind command.Kind, id string, task int) error {
	end := command.Command{Kind: kind, Position: &command.Position{Job: o.jobs.JobID(id), Task: uint32(task)}}
	backoff := loop.Backoff{Min: 25 * time.Millisecond, Max: time.Second}
	for began := time.Now(); ; {
		err := o.sendToPartitions(ctx, tableID, end)
		if err == nil {
			return nil
		}
		if time.Since(began) >= retryTime || !backoff.Sleep(ctx) {
			return fmt.Errorf("remove the operation's positions from the table's partitions: %w", err)
		}
	}
}

// sendToPartitions does nothing if the table is gone, or cannot have positions yet. It bypasses the checks
// of clients' writes, because a job must also end while its table is read-only.
func (o *operations) sendToPartitions(ctx context.Context, tableID string, end command.Command) error {
	tables := o.env.Node().Catalog()
	if err := tables.Refresh(ctx); err != nil {
		return err
	}
	t, ok := tables.State().TableByID(tableID)
	if !ok || t.Status == catalog.Deleting {
		return nil
	}
	at, err := o.env.Clusters().Locate(t)
	if err != nil || at.Node.Catalog().State().Region.Level < command.VersionPositions {
		return err
	}
	var cmds []router.TableCommand
	for _, p := range at.Table.Partitions {
		cmds = append(cmds, router.TableCommand{Table: at.Table, Group: p.Group, Command: new(end)})
	}
	for _, out := range at.Node.Router().ExecuteAll(ctx, cmds) {
		if out.Err != nil {
			return out.Err
		}
		if out.Result.Err != nil {
			return out.Result.Err
		}
	}
	return nil
}
