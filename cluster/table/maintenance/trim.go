package maintenance

import (
	"cmp"
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// trimInterval is how often a partition is checked for records past their retention.
	trimInterval = 10 * time.Second
	// trimGrace is how overdue a record must be to get an entry of its own. On a busy partition,
	// client writes trim it first.
	trimGrace = time.Second
)

func trimCommand(req command.TrimRequest) command.Command {
	return command.Command{Kind: command.Trim, Trim: req}
}

// trim deletes stream records, conflict records, changes and tokens that are past their retention.
func (w *worker) trim(ctx context.Context) (bool, error) {
	if time.Now().Before(w.nextTrim) {
		return false, nil
	}
	w.nextTrim = time.Now().Add(trimInterval)
	now, err := w.opts.Now()
	if err != nil {
		return false, err
	}
	if due, err := w.group.Machine().TrimDue(now.Add(-trimGrace).UnixMilli()); err != nil || !due {
		return false, err
	}
	w.nextTrim = time.Time{}
	_, err = w.propose(ctx, trimCommand(command.TrimRequest{Target: command.TrimExpired}))
	return true, err
}

// Purge deletes records from all partitions of a table, step by step, until none is left or the
// deadline has passed. It makes at least one step, and can be called again to continue. It frees disks,
// so it does not wait for the budget.
func (s *Scheduler) Purge(ctx context.Context, table *catalog.Table, req command.TrimRequest, deadline time.Time) (deleted uint64, more bool, err error) {
	pending := table.AllPartitions()
	for pace := loop.New(ctx.Done()); ; pace.Pause() {
		writes := make([]dispatch.Write, len(pending))
		for i, p := range pending {
			writes[i] = writeTo(p, trimCommand(req))
		}
		var unfinished []*catalog.Partition
		for i, out := range s.opts.Execute(ctx, writes) {
			deleted += out.Result.Seq
			if err = cmp.Or(err, failure(out)); !out.Result.Applied {
				unfinished = append(unfinished, pending[i])
			}
		}
		if pending = unfinished; err != nil || len(pending) == 0 || !time.Now().Before(deadline) {
			// The children of a split in progress may have records too.
			return deleted, len(pending) > 0 || table.Splitting(), err
		}
	}
}
