package split

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
)

var errRuledOut = errors.New("an earlier leader gave up")

// hurriedAtWAL is the share of the WAL's budget after which a count runs at full speed. The parent's log
// cannot be truncated during the count.
const hurriedAtWAL = 1.0 / 4

// prepareAndCount returns the request that commits the split.
func (r *run) prepareAndCount(ctx context.Context) (command.SplitRequest, error) {
	split := r.parent.Split
	req := command.SplitRequest{Op: command.PrepareSplit, Key: split.Key, Left: uint64(split.Left), Right: uint64(split.Right)}
	if err := r.expect(ctx, req, command.SplitPrepared); err != nil {
		return req, err
	}
	m := r.group.Machine()
	if prepared := m.Meta().Split; r.counted != nil && prepared != nil && prepared.PreparedIndex == r.counted.Count.PreparedIndex {
		return *r.counted, nil
	}
	count, _, err := m.CountSplit(req.Left, r.paceCount(ctx, m.ViewUrgency))
	req.Op, req.Count = command.CommitSplit, count
	if err == nil {
		r.counted = &req
	}
	return req, err
}

// paceCount returns the pause of the count. It reaches full speed halfway to maxDuration, so that the
// budget does not get the split canceled, and earlier if its view keeps too much garbage or the WAL fills.
func (r *run) paceCount(ctx context.Context, viewUrgency func() float64) (pause func() error) {
	written := r.opts.WALWritten()
	return r.opts.Budget.StartUrgent(ctx, background.Splits, background.LocalSlice, func() float64 {
		urgency := max(viewUrgency(), (r.opts.WALWritten()-written)/hurriedAtWAL)
		now, err := r.opts.Now()
		if err != nil {
			return urgency
		}
		return max(urgency, float64(now.Sub(time.UnixMilli(r.parent.Split.BeganMillis)))/float64(maxDuration/2))
	})
}

// expect proposes a request, and turns any other status than want into an error.
func (r *run) expect(ctx context.Context, req command.SplitRequest, want command.SplitStatus) error {
	status, err := r.propose(ctx, req)
	switch {
	case err != nil || status == want:
		return err
	case status == command.SplitCanceled:
		return errRuledOut
	}
	return storage.Errorf(storage.Unavailable, "%v", status)
}

// proposeCancel returns nil once the split with a left child is either ruled out or committed.
func (r *run) proposeCancel(ctx context.Context, left uint64) error {
	_, err := r.propose(ctx, command.SplitRequest{Op: command.CancelSplit, Left: left})
	return err
}

func (r *run) propose(ctx context.Context, req command.SplitRequest) (command.SplitStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	type outcome struct {
		status command.SplitStatus
		err    error
	}
	done := make(chan outcome, 1)
	cmd := command.Command{Kind: command.Split, Split: &req}
	r.group.Propose(cmd.Append(nil), func(res command.Result, err error) {
		if err == nil && res.Err != nil {
			err = res.Err
		}
		done <- outcome{res.SplitStatus(), err}
	})
	select {
	case out := <-done:
		return out.status, out.err
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}
