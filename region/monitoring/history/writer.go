package history

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/systable"
)

// listInterval is how often a node refreshes the entry of an active series in seriesSpace.
const listInterval = hour

var errDiskFull = errors.New("the disk of a node with the system table is almost full")

// writerState is what a process remembers of its own writes.
type writerState struct {
	lock
	// listed has the series that were entered in seriesSpace within listInterval.
	listed map[seriesKey]minute
	// covered is the coverage that was last stored.
	covered coverage
}

// DiskFull reports whether a node with the system table is short of space.
func (r *Recorder) DiskFull() bool { return r.opts.DiskFull() }

// flush stores the pending batches and then the coverage. Every write can be repeated.
func (r *Recorder) flush(ctx context.Context) error {
	if err := r.writer.acquire(ctx); err != nil {
		return err
	}
	defer r.writer.release()
	if r.opts.DiskFull() {
		return errDiskFull
	}
	for stored := false; ; stored = true {
		b, c := r.oldest()
		if b == nil {
			return r.storeCoverage(ctx, c, stored)
		}
		if err := r.storeBatch(ctx, b); err != nil {
			return err
		}
		r.mu.Lock()
		r.mu.pending = slices.DeleteFunc(r.mu.pending, func(other *batch) bool { return other == b })
		r.mu.Unlock()
	}
}

// oldest returns the next batch to store or, if there is none, the coverage that is then true.
func (r *Recorder) oldest() (*batch, coverage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trimLocked(minuteOf(r.opts.Now())) // the process may have been suspended
	if len(r.mu.pending) > 0 {
		return r.mu.pending[0], coverage{}
	}
	return nil, r.mu.coverage
}

func (r *Recorder) storeBatch(ctx context.Context, b *batch) error {
	listed := r.writer.listed
	maps.DeleteFunc(listed, func(_ seriesKey, at minute) bool { return at <= b.Minute-listInterval })
	var rows []systable.Record
	var unlisted []seriesKey
	for table, value := range b.Rows {
		key := rowKey{table, b.Minute, b.ID}.encode()
		rows = append(rows, systable.Record{Key: key, Value: value, Expires: (b.Minute + retention + 1).time()})
		err := value.each(table, func(k seriesKey, _ *summary) {
			if _, ok := listed[k]; !ok {
				unlisted = append(unlisted, k)
			}
		})
		if err != nil {
			return err
		}
	}
	if err := r.opts.Store.Put(ctx, rowSpace, rows...); err != nil {
		return err
	}
	if err := listSeries(ctx, r.opts.Store, unlisted, b.Minute); err != nil {
		return err
	}
	for _, k := range unlisted {
		listed[k] = b.Minute
	}
	return nil
}

// listSeries makes series visible to List.
func listSeries(ctx context.Context, store Store, keys []seriesKey, at minute) error {
	records := make([]systable.Record, len(keys))
	for i, k := range keys {
		records[i] = systable.Record{Key: k.encode(), Value: newValue(at), Expires: (at + listInterval + retention).time()}
	}
	return store.Put(ctx, seriesSpace, records...)
}

// storeCoverage never creates the system table, and on an idle node writes once per heartbeat. It does so
// on the quarter hour, like other nodes and the usage reports, so that the table can hibernate in between.
func (r *Recorder) storeCoverage(ctx context.Context, c coverage, afterRows bool) error {
	old := r.writer.covered
	due := c.Until/heartbeat > old.Until/heartbeat || c.Until < old.Until || c.Stopped != old.Stopped
	if !afterRows && !(due && r.opts.Store.Exists()) {
		return nil
	}
	if err := r.opts.Store.Put(ctx, coverageSpace, c.record()); err != nil {
		return err
	}
	r.writer.covered = c
	return nil
}
