package history

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster/systable"
)

const (
	watermarkKey = "hour"
	// compactInterval is how often the catalog leader looks for work.
	compactInterval minute = 5
	// settled is how long after its end an hour gets no more rows.
	settled = maxDelay + 5
	// compactTimeout bounds the compaction of one hour. Rows outlive their compaction by longer, so
	// that neither a former leader nor a reader sees an hour that is partly deleted.
	compactTimeout        = 10 * time.Minute
	deleteDelay    minute = 15
	// deleteBatch is how many keys are collected before they are deleted.
	deleteBatch = 1000
)

// watermark says that the hours before until are in blocks. It was stored in the minute since.
type watermark struct{ until, since minute }

func (r *Recorder) watermark(ctx context.Context) (w watermark, err error) {
	record, err := r.opts.Store.Get(ctx, watermarkSpace, watermarkKey)
	if errors.Is(err, systable.ErrNotFound) {
		return w, nil
	}
	if err != nil {
		return w, err
	}
	value := readValue(record.Value)
	// After the clock was set back, the stored watermark may be in the future and would hide new rows.
	w.until = min(minute(value.Uvarint()), (minuteOf(r.opts.Now()) - compactInterval).hour())
	w.since = minute(value.Uvarint())
	return w, value.End("metric watermark")
}

// nextHour returns the first hour in s that has rows, or s.Until.
func (r *Recorder) nextHour(ctx context.Context, s span) (minute, error) {
	if s.From >= s.Until {
		return s.Until, nil
	}
	for record, err := range r.read(ctx, rowSpace, systable.Range{After: s.From.key(), Before: s.Until.key(), Limit: 1}) {
		if err != nil {
			return 0, err
		}
		k, err := decodeRowKey(record.Key)
		return k.minute.hour(), err
	}
	return s.Until, nil
}

func (r *Recorder) compactIfDue(ctx context.Context) error {
	now := minuteOf(r.opts.Now())
	if now%compactInterval != 0 || !r.opts.Leads() || !r.opts.Store.Exists() || r.opts.DiskFull() {
		return nil
	}
	return r.compact(ctx, now)
}

// compact deletes the rows of hours that were compacted earlier, and compacts the settled hours.
func (r *Recorder) compact(ctx context.Context, now minute) error {
	w, err := r.watermark(ctx)
	if err != nil {
		return err
	}
	if w.since > now { // the clock was set back
		w.since = now
		if err := r.storeWatermark(ctx, w); err != nil {
			return err
		}
	}
	if w.until > 0 && now >= w.since+deleteDelay {
		if err := r.deleteRows(ctx, w.until); err != nil {
			return err
		}
	}
	end := (now - settled).hour()
	for r.opts.Leads() {
		next, err := r.nextHour(ctx, span{w.until, end})
		if err != nil || next == end {
			return err
		}
		if err := r.compactHour(ctx, next); err != nil {
			return err
		}
		w.until = next + hour
	}
	return nil
}

func (r *Recorder) deleteRows(ctx context.Context, before minute) error {
	var keys []string
	for record, err := range r.read(ctx, rowSpace, systable.Range{Before: before.key()}) {
		if err != nil {
			return err
		}
		if keys = append(keys, record.Key); len(keys) == deleteBatch {
			if err := r.opts.Store.Delete(ctx, rowSpace, keys...); err != nil {
				return err
			}
			keys = keys[:0]
		}
	}
	return r.opts.Store.Delete(ctx, rowSpace, keys...)
}

// compactHour merges the rows of all nodes into one block per series, a table at a time. The
// result depends only on the rows, so it can be repeated.
func (r *Recorder) compactHour(ctx context.Context, start minute) error {
	ctx, cancel := context.WithTimeout(ctx, compactTimeout)
	defer cancel()
	table, blocks := "", map[seriesKey]*block{}
	for record, err := range r.read(ctx, rowSpace, systable.Range{Prefix: start.key()}) {
		if err != nil {
			return err
		}
		k, err := decodeRowKey(record.Key)
		if err != nil {
			return err
		}
		if k.table != table {
			if err := r.storeBlocks(ctx, start, blocks); err != nil {
				return err
			}
			table, blocks = k.table, map[seriesKey]*block{}
		}
		err = row(record.Value).each(table, func(series seriesKey, s *summary) {
			if blocks[series] == nil {
				blocks[series] = new(block)
			}
			blocks[series][k.minute%hour].merge(s)
		})
		if err != nil {
			return err
		}
	}
	if err := r.storeBlocks(ctx, start, blocks); err != nil {
		return err
	}
	return r.storeWatermark(ctx, watermark{until: start + hour, since: minuteOf(r.opts.Now())})
}

// storeWatermark lets the watermark expire with the blocks that it refers to.
func (r *Recorder) storeWatermark(ctx context.Context, w watermark) error {
	return r.opts.Store.Put(ctx, watermarkSpace, systable.Record{
		Key: watermarkKey, Value: newValue(w.until, w.since), Expires: (w.until + retention).time(),
	})
}

func (r *Recorder) storeBlocks(ctx context.Context, start minute, blocks map[seriesKey]*block) error {
	var records []systable.Record
	for k, b := range blocks {
		records = append(records, systable.Record{
			Key: k.encode() + start.key(), Value: b.encode(k.metric), Expires: (start + hour + retention).time(),
		})
	}
	return r.opts.Store.Put(ctx, blockSpace, records...)
}
