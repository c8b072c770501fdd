// Package relocate moves a strong table's data into its last region: it copies the table's partitions to another
// cluster while clients use them.
//
// Each target partition has the key range of one source partition. It receives the source's
// items, changes and stream records in batches, and stores the cursor with each batch. When all
// targets have caught up, a write fence stops the sources. Once their transactions have ended, the rest is
// copied, and a read fence retires them. The caller then routes requests to the targets.
//
// All state is in the partitions, so a copy can be interrupted at any point and resumed by any
// node. Two nodes may run it at once, since a target accepts only the batch that follows its cursor.
package relocate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Partition reaches the leader of one partition.
type Partition interface {
	Execute(context.Context, *command.Command) (command.Result, error)
	Export(context.Context, machine.ExportRequest) (machine.Export, error)
}

// Pair is a partition and its copy. The target must already have the table's settings.
type Pair struct {
	Source, Target Partition
	// Ancestors lists, oldest first, the retired partitions whose stream records the target receives
	// before the source's.
	Ancestors []Ancestor
	// Tokens is set to the source if that may have idempotency tokens.
	Tokens TxnScanner
}

// Attempt identifies one copy, which has its own targets.
type Attempt struct {
	// Source identifies the history of the source cluster. Forced recovery begins a new one.
	Source string
	// Number orders the attempts of one Source.
	Number int
}

const consumerPrefix = "move:"

func (a Attempt) consumer() string {
	return fmt.Sprintf("%s%s:%010d", consumerPrefix, a.Source, a.Number)
}

// supersedes reports whether a consumer or fence belongs to an earlier attempt.
func (a Attempt) supersedes(name string) bool {
	_, id, isMove := strings.Cut(name, consumerPrefix)
	return isMove && (!strings.HasPrefix(id, a.Source+":") || consumerPrefix+id < a.consumer())
}

// ErrRestart says that the copy must begin again, with empty targets and the next attempt number.
var ErrRestart = errors.New("the copy cannot continue from the source's change log")

var errUnsealed = errors.New("a transaction on the table has not ended, perhaps because another of its partitions is unavailable")

var errOvertaken = errors.New("another node is copying the partition")

const (
	// copyWorkers bounds the batches in memory. Fences and the last batches are small, and clients
	// wait for them, so they get more workers.
	copyWorkers    = 4
	cutOverWorkers = 16
	// roundBatches is how many batches a partition gets before the others have their turn.
	roundBatches = 16
	// cutOverBatches is the most that any partition may have needed in the round before the fence.
	cutOverBatches = 2
	callTimeout    = 30 * time.Second
	usableInterval = 100 * time.Millisecond
	// A fenced source is asked every sealInterval whether its transactions have ended. sealTimeout leaves
	// its leader time to resolve those of a dead coordinator.
	sealInterval, sealTimeout = 50 * time.Millisecond, 20 * time.Second
)

// Copy returns nil once the targets are complete and the sources refuse reads and writes.
// The targets of earlier attempts must never be used, because Copy lifts their fences.
// It calls progress between rounds, and with 100 before the fences. Once the targets have caught up, it
// keeps them up to date until usable, if that is set, first reports that they could serve clients.
func Copy(ctx context.Context, pairs []Pair, attempt Attempt, progress func(percent int), usable func(context.Context) bool) error {
	all := make([]*copier, len(pairs))
	for i, p := range pairs {
		all[i] = &copier{Pair: p, attempt: attempt}
	}
	if err := each(ctx, all, cutOverWorkers, (*copier).resume); err != nil {
		return err
	}
	// The first round may be long even if it needs few batches, so it never ends the loop.
	for first, hasTokens := true, false; ; first = false {
		if err := each(ctx, all, copyWorkers, (*copier).round); err != nil {
			return err
		}
		ready, fenced, copied, records := !first, false, uint64(0), uint64(1)
		for _, c := range all {
			ready, fenced = ready && c.near, fenced || c.fenced || c.cursor.Done
			copied, records = copied+min(c.cursor.Copied, c.records), records+c.records
		}
		if ready && !fenced && usable != nil {
			if ready = usable(ctx); ready {
				usable = nil
			} else {
				loop.Sleep(ctx, usableInterval)
			}
		}
		if fenced || ready && (hasTokens || !slices.ContainsFunc(pairs, func(p Pair) bool { return p.Tokens != nil })) {
			break
		}
		if ready { // most tokens are copied while clients are served, and the items then catch up again
			if err := each(ctx, all, copyWorkers, (*copier).copyTokens); err != nil {
				return err
			}
			hasTokens = true
		}
		progress(int(100 * copied / records))
	}
	progress(100)
	// All fences come first, so that the partitions wait for their transactions at the same time.
	if err := each(ctx, all, cutOverWorkers, func(c *copier, ctx context.Context) error { return c.fence(ctx, machine.FencePrefix) }); err != nil {
		return err
	}
	if err := each(ctx, all, cutOverWorkers, (*copier).finish); err != nil {
		return err
	}
	return each(ctx, all, cutOverWorkers, func(c *copier, ctx context.Context) error { return c.fence(ctx, machine.ReadFencePrefix) })
}

func each(ctx context.Context, all []*copier, workers int, f func(*copier, context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(workers)
	for _, c := range all {
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			return f(c, ctx)
		})
	}
	return g.Wait()
}

// copier copies one partition.
type copier struct {
	Pair
	attempt Attempt
	cursor  command.ImportCursor
	// released is where the source's consumer stands.
	released uint64
	// records and fenced describe the source as of the last batch.
	records uint64
	fenced  bool
	// near says that the last round caught up within cutOverBatches.
	near bool
	// tokensSince is the source's time before which all tokens were copied.
	tokensSince int64
}

func execute(ctx context.Context, p Partition, cmd *command.Command) (command.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	res, err := p.Execute(ctx, cmd)
	if err == nil && res.Err != nil {
		err = res.Err
	}
	return res, err
}

func (c *copier) consumer(ctx context.Context, change command.ConsumerChange) (seq uint64, err error) {
	res, err := execute(ctx, c.Source, &command.Command{Kind: command.Consumer, Consumer: change})
	return res.Seq, err
}

func (c *copier) fence(ctx context.Context, prefix string) error {
	_, err := c.consumer(ctx, command.ConsumerChange{Name: prefix + c.attempt.consumer(), Op: command.Register, State: []byte{1}})
	return err
}

// send offers a batch to the target and notes the target's cursor.
func (c *copier) send(ctx context.Context, b *command.ImportBatch) (command.Result, error) {
	res, err := execute(ctx, c.Target, &command.Command{Kind: command.Import, Import: b})
	if err != nil {
		return res, err
	}
	r := codec.Reader{Rest: res.Item}
	c.cursor = command.ReadImportCursor(&r)
	return res, r.End("import cursor")
}

// resume reads the target's cursor, and starts the copy if there is none.
func (c *copier) resume(ctx context.Context) (err error) {
	if _, err := c.send(ctx, new(command.ImportBatch)); err != nil || c.cursor.Step > 0 {
		return err
	}
	if err := c.removeObsolete(ctx); err != nil {
		return err
	}
	if c.released, err = c.consumer(ctx, command.ConsumerChange{Name: c.attempt.consumer(), Op: command.Register}); err != nil {
		return err
	}
	// Even a full target takes this empty batch, so that step goes on to check the backlog.
	_, err = c.send(ctx, &command.ImportBatch{Next: command.ImportCursor{Step: 1, Change: c.released}, Urgent: true})
	return err
}

// removeObsolete removes the consumers and fences of earlier attempts from the source.
func (c *copier) removeObsolete(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := c.Source.Export(ctx, machine.ExportRequest{})
	for _, name := range out.Consumers {
		if err == nil && c.attempt.supersedes(name) {
			_, err = c.consumer(ctx, command.ConsumerChange{Name: name, Op: command.Remove})
		}
	}
	return err
}

// round copies a few batches and lets the source trim its change log.
func (c *copier) round(ctx context.Context) (err error) {
	caughtUp, batches := c.cursor.Done, 0
	for ; !caughtUp && batches < roundBatches; batches++ {
		if caughtUp, err = c.step(ctx); err != nil {
			return err
		}
	}
	c.near = caughtUp && batches <= cutOverBatches
	if c.cursor.Change > c.released && !c.cursor.Done {
		c.released, err = c.consumer(ctx, command.ConsumerChange{Name: c.attempt.consumer(), Op: command.Advance, Seq: c.cursor.Change})
	}
	return err
}

// finish copies the rest of a fenced source. It repeats the fence until that is sealed: the source has
// no locks then, and no commit record that another partition needs.
func (c *copier) finish(ctx context.Context) error {
	for began := time.Now(); !c.cursor.Done; {
		caughtUp, err := c.step(ctx)
		switch {
		case err != nil:
			return err
		case c.fenced || !caughtUp:
			continue
		case time.Since(began) > sealTimeout:
			return errUnsealed
		}
		loop.Sleep(ctx, sealInterval)
		if err := c.fence(ctx, machine.FencePrefix); err != nil {
			return err
		}
	}
	return c.copyTokens(ctx)
}

// step copies one batch.
func (c *copier) step(ctx context.Context) (caughtUp bool, err error) {
	for _, a := range c.Ancestors {
		if c.cursor.Event < a.End {
			return false, c.copyAncestor(ctx, a)
		}
	}
	reading, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := c.Source.Export(reading, machine.ExportRequest{Consumer: c.attempt.consumer(), After: c.cursor})
	if errors.Is(err, errcode.CountPending) {
		return false, ctx.Err() // the source has already waited for a moment
	}
	if err != nil {
		return false, err
	}
	if out.Lost || out.Backlog > dispatch.MaxExportBacklog+out.Records {
		return false, c.lost(ctx)
	}
	b := out.Batch
	c.records, c.fenced = out.Records, b.Urgent
	if n := len(c.Ancestors); n > 0 && b.FirstEvent <= c.Ancestors[n-1].End {
		b.FirstEvent = keepAll // the source has trimmed nothing
	}
	return out.CaughtUp, c.deliver(ctx, b)
}

// deliver sends a batch until the target has applied all of it.
func (c *copier) deliver(ctx context.Context, b *command.ImportBatch) error {
	for {
		res, err := c.send(ctx, b)
		switch {
		case err != nil:
			return err
		case res.Applied:
			return nil
		case !res.Existed:
			return errOvertaken
		case res.Seq > uint64(len(b.Items)):
			return storage.Errorf(storage.Internal, "the target wrote %d of %d items", res.Seq, len(b.Items))
		}
		b.Items, b.Next.Step = b.Items[res.Seq:], c.cursor.Step+1
	}
}

// lost distinguishes a copy that cannot continue from one that another node has continued.
func (c *copier) lost(ctx context.Context) error {
	step := c.cursor.Step
	if _, err := c.send(ctx, new(command.ImportBatch)); err != nil {
		return err
	}
	if c.cursor.Step != step {
		return errOvertaken
	}
	return ErrRestart
}
