package restore

import (
	"bytes"
	"context"
	"slices"
	"sort"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// A buffer is sent when it reaches either limit. Larger ones are no faster, and delay the writes
// of other tables, which share the WAL.
const (
	bufferBytes = 256 << 10
	bufferItems = command.MaxImportRecords / 2
)

// LoadWriter loads items. It fills one buffer while it sends another, whatever the number of
// partitions. Of two items with the same key, the later one wins.
//
// A Writer is for one goroutine. After a failed send, all further sends fail.
type LoadWriter struct {
	loader        Loader
	table         *catalog.Table
	filling, sent buffer
	sending       errgroup.Group
}

type buffer struct {
	items []command.ImportItem
	data  []byte
}

// NewWriter returns a Writer for a loading table. The caller must close it.
func (l Loader) NewWriter(ctx context.Context, tableID string) (*LoadWriter, error) {
	t, err := l.table(ctx, tableID)
	if err != nil {
		return nil, err
	}
	if t.Loading == nil {
		return nil, ErrLoadEnded
	}
	// Items that arrive before the index definitions would need a backfill.
	if err := l.node.Maintenance.ApplySettings(ctx, t); err != nil {
		return nil, l.explain(err, t)
	}
	return &LoadWriter{loader: l, table: t}, nil
}

// Table returns the table that is being loaded.
func (w *LoadWriter) Table() *catalog.Table { return w.table }

// Put adds an item under its encoded key in the new table. It copies both.
func (w *LoadWriter) Put(ctx context.Context, key []byte, it item.Encoded) error {
	b := &w.filling
	start := len(b.data)
	b.data = append(append(b.data, key...), it...)
	b.items = append(b.items, command.ImportItem{Key: b.data[start : start+len(key)], Item: b.data[start+len(key):]})
	if len(b.data) < bufferBytes && len(b.items) < bufferItems {
		return nil
	}
	return w.rotate(ctx)
}

// Flush returns once all items are committed. Call it before saving a checkpoint.
func (w *LoadWriter) Flush(ctx context.Context) error {
	if err := w.rotate(ctx); err != nil {
		return err
	}
	return w.sending.Wait()
}

// Close waits for the buffer in flight, and discards the items that were not sent.
func (w *LoadWriter) Close() { _ = w.sending.Wait() }

func (w *LoadWriter) rotate(ctx context.Context) error {
	if err := w.sending.Wait(); err != nil {
		return err
	}
	w.sent, w.filling = w.filling, buffer{w.sent.items[:0], w.sent.data[:0]}
	w.sending.Go(func() error { return w.send(ctx, w.sent.items) })
	return nil
}

// A buffer waits for debtPause at a debt of one half, and for maxDebtPause at most.
const debtPause, maxDebtPause = 10 * time.Millisecond, time.Second

// pace waits while the table's nodes are behind, because admission control does not see loads.
func (w *LoadWriter) pace(ctx context.Context) {
	for waited := time.Duration(0); w.loader.debt != nil && waited < maxDebtPause; waited += debtPause {
		debt := (*w.loader.debt)(w.table.ID)
		if float64(waited+debtPause)*(1-debt) > float64(debtPause)*debt || !loop.Sleep(ctx, debtPause) {
			return
		}
	}
}

func (w *LoadWriter) send(ctx context.Context, items []command.ImportItem) error {
	w.pace(ctx)
	if err := w.loader.node.Quotas().AdmitLoad(w.table); err != nil && len(items) > 0 {
		return err
	}
	slices.SortStableFunc(items, func(a, b command.ImportItem) int { return bytes.Compare(a.Key, b.Key) })
	var cmds []router.TableCommand
	for len(items) > 0 {
		p := w.table.Find(items[0].Key)
		n := sort.Search(len(items), func(i int) bool { return !p.Contains(items[i].Key) })
		cmds, items = append(cmds, batchFor(w.table, p, &command.LoadBatch{Items: items[:n]})), items[n:]
	}
	for len(cmds) > 0 {
		for i, out := range w.loader.node.Router().ExecuteAll(ctx, cmds) {
			if err := failure(out); err != nil {
				return w.loader.explain(err, w.table)
			}
			b := cmds[i].Command.Load
			b.Items = b.Items[out.Result.Seq:]
		}
		cmds = slices.DeleteFunc(cmds, func(c router.TableCommand) bool { return len(c.Command.Load.Items) == 0 })
	}
	return nil
}

// batchFor addresses a batch to a partition.
func batchFor(t *catalog.Table, p *catalog.Partition, b *command.LoadBatch) router.TableCommand {
	return router.TableCommand{Table: t, Group: p.Group, Command: &command.Command{Kind: command.Load, Key: p.Lo, Load: b}}
}

func failure(out router.Outcome) error {
	err := out.Err
	if err == nil && out.Result.Err != nil {
		err = out.Result.Err
	}
	switch storage.KindOf(err) {
	case storage.ResourceInUse, storage.ResourceNotFound, storage.WrongPartition: // only an ACTIVE table splits
		return ErrLoadEnded
	}
	return err
}
