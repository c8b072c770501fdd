// Package txncheck completes the transactions of a multi-region cluster after a forced recovery, and lists
// those of which a part is lost.
//
// The surviving region has a prefix of each partition's log, and the prefixes end at different times. A transaction
// that has committed at any item had locked all of them, so its surviving locks are committed too. An item
// whose log ends before its lock has lost the write. The primary item names all others, and they name it.
//
// A log may also end with entries of a deposed leader, which the lost regions have replaced. An item can therefore
// lack a transaction, or have aborted it, although its log ends after the commit.
//
// The partitions must have machine.RecoveryFence, which keeps these records from changing.
package txncheck

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// maxListedBytes bounds the table IDs and keys of a Result. Further transactions are only counted.
const maxListedBytes = 4 << 20

// rememberedMillis is how long after a transaction began its items are sure to have their outcomes.
const rememberedMillis = machine.TokenWindow - machine.LockWindow

// Group reaches one partition.
type Group interface {
	Execute(context.Context, *command.Command) (command.Result, error)
	ScanTxns(context.Context, machine.TxnScan, func(machine.TxnPage) error) error
}

// Partial is a transaction that has taken effect at only some of its items.
type Partial struct {
	ID command.TxnID
	// Millis is its commit time.
	Millis int64
	// If the primary item is among Lost, other lost items are unknown.
	Kept, Lost []command.ItemRef
}

// Gap is a partition whose transactions could not all be checked.
type Gap struct {
	Table string
	// Damaged means that it cannot be read. Otherwise its copy ends at Millis, which is before the oldest
	// records of other partitions. That is harmless if nobody wrote to it afterwards.
	Damaged bool
	Millis  int64
}

// Result is what Run has found.
type Result struct {
	// Partial is in order of time. Omitted counts further transactions.
	Partial []*Partial
	Omitted int
	Gaps    []Gap
}

// part is one item's part in one transaction.
type part struct {
	id         command.TxnID
	table, key string
}

type partition struct {
	*catalog.Partition
	client Group
	// end is the commit clock at the end of the surviving log, or 0 if there was none.
	end     int64
	damaged bool
}

// remembers reports whether the partition must have a record of a committed transaction, if it has taken part.
func (p *partition) remembers(r machine.TxnRecord) bool {
	return p.end <= r.Millis || p.end < r.ID.Millis()+rememberedMillis
}

type lock struct {
	at  *partition
	key []byte
}

// finish is a Finish command with its partition.
type finish struct {
	at  *partition
	key []byte
	txn command.Txn
}

// markBatch is how many tokens are marked at once.
const markBatch = 128

type checker struct {
	tables     map[string]*catalog.Table
	partitions map[cluster.GroupID]*partition
	locks      map[command.TxnID][]lock
	// kept has the locked and the recently committed parts. There may be millions, so it has only their hashes.
	kept []uint64
	seed maphash.Seed
	// partial has nil for an omitted transaction.
	partial     map[command.TxnID]*Partial
	listedBytes int
	// marks is the commands that have yet to mark the tokens of partial transactions.
	marks []finish
}

// Run checks the transactions of tables, which are keyed by ID. It ignores the items of other tables. It may
// be repeated, also concurrently, as long as the fences stay.
func Run(ctx context.Context, tables map[string]*catalog.Table, group func(cluster.GroupID) Group) (Result, error) {
	c := &checker{
		tables: tables, partitions: map[cluster.GroupID]*partition{},
		locks: map[command.TxnID][]lock{}, seed: maphash.MakeSeed(), partial: map[command.TxnID]*Partial{},
	}
	for _, t := range tables {
		for _, p := range t.Partitions {
			c.partitions[p.Group] = &partition{Partition: p, client: group(p.Group)}
		}
	}
	// Locks come first, because a leader may turn one into a commit at any time.
	if err := c.scan(ctx, machine.TxnScan{Kind: machine.LockedItems}, c.noteLock); err != nil {
		return Result{}, err
	}
	if err := c.scan(ctx, machine.TxnScan{Kind: machine.CommittedItems}, c.complete); err != nil {
		return Result{}, err
	}
	slices.Sort(c.kept)
	oldest := int64(math.MaxInt64)
	for _, p := range c.partitions {
		oldest = min(oldest, p.end)
	}
	if err := c.scan(ctx, machine.TxnScan{Kind: machine.CommittedItems, Since: max(oldest-machine.TokenWindow, 0)}, c.checkOthers); err != nil {
		return Result{}, err
	}
	return c.result(), finishAll(ctx, c.marks)
}

// scan visits the records of all partitions that can be read.
func (c *checker) scan(ctx context.Context, req machine.TxnScan, visit func(context.Context, *partition, machine.TxnRecord) error) error {
	for _, id := range slices.Sorted(maps.Keys(c.partitions)) {
		p := c.partitions[id]
		if p.damaged {
			continue
		}
		err := p.client.ScanTxns(ctx, req, func(page machine.TxnPage) error {
			p.end = page.RecoveredAt
			for _, r := range page.Records {
				if err := visit(ctx, p, r); err != nil {
					return err
				}
			}
			return nil
		})
		if err := p.unlessDamaged(err); err != nil {
			return err
		}
	}
	return nil
}

// unlessDamaged returns an error that is worth another attempt. Damage must not keep the other partitions fenced.
func (p *partition) unlessDamaged(err error) error {
	if errors.Is(err, host.ErrQuarantined) || storage.KindOf(err) == storage.Corrupt {
		p.damaged = true
	} else if err != nil {
		return fmt.Errorf("group %v: %w", p.Group, err)
	}
	return nil
}

func (c *checker) hash(id command.TxnID, table string, key []byte) uint64 {
	return maphash.Comparable(c.seed, part{id, table, string(key)})
}

func (c *checker) noteLock(_ context.Context, p *partition, r machine.TxnRecord) error {
	c.locks[r.ID] = append(c.locks[r.ID], lock{p, bytes.Clone(r.Key)})
	c.kept = append(c.kept, c.hash(r.ID, p.TableID, r.Key))
	return nil
}

// complete commits the remaining locks of a transaction that has committed at one item.
func (c *checker) complete(ctx context.Context, p *partition, r machine.TxnRecord) error {
	if p.remembers(r) {
		c.kept = append(c.kept, c.hash(r.ID, p.TableID, r.Key))
	}
	var all []finish
	for _, l := range c.locks[r.ID] {
		all = append(all, finish{l.at, l.key, command.Txn{ID: r.ID, Decision: command.Committed, Millis: r.Millis}})
	}
	delete(c.locks, r.ID)
	return finishAll(ctx, all)
}

func finishAll(ctx context.Context, all []finish) error {
	errs := loop.Map(all, func(f finish) error {
		res, err := f.at.client.Execute(ctx, &command.Command{Kind: command.Finish, Key: f.key, Txn: &f.txn})
		if err == nil && res.Err != nil {
			return res.Err
		}
		return err
	})
	for i, err := range errs {
		if err := all[i].at.unlessDamaged(err); err != nil {
			return err
		}
	}
	return nil
}

// markToken makes the primary of a partial transaction refuse its retries.
func (c *checker) markToken(ctx context.Context, p *partition, r machine.TxnRecord) error {
	mark := finish{p, r.Key, command.Txn{ID: r.ID, Decision: command.Committed, Millis: r.Millis, Token: bytes.Clone(r.Token)}}
	if !r.HoldsToken {
		mark.at, mark.key = c.owner(r.Others[0]), r.Others[0].Key
	}
	mark.key = bytes.Clone(mark.key)
	if c.marks = append(c.marks, mark); len(c.marks) < markBatch {
		return nil
	}
	defer func() { c.marks = nil }()
	return finishAll(ctx, c.marks)
}

// owner returns an item's partition, or nil if its table is not checked.
func (c *checker) owner(at command.ItemRef) *partition {
	t := c.tables[at.Table]
	if t == nil || len(t.Partitions) == 0 {
		return nil
	}
	return c.partitions[t.Find(at.Key).Group]
}

// lost reports whether an item has lost its part in the transaction of r.
func (c *checker) lost(r machine.TxnRecord, at command.ItemRef) bool {
	p := c.owner(at)
	_, kept := slices.BinarySearch(c.kept, c.hash(r.ID, at.Table, at.Key))
	return p != nil && !p.damaged && p.remembers(r) && !kept
}

// checkOthers lists the transaction of a committed item if another of its items is lost.
func (c *checker) checkOthers(ctx context.Context, p *partition, r machine.TxnRecord) error {
	if !slices.ContainsFunc(r.Others, func(at command.ItemRef) bool { return c.lost(r, at) }) {
		return nil
	}
	x, known := c.partial[r.ID]
	if !known && len(r.Token) > 0 {
		if err := c.markToken(ctx, p, r); err != nil {
			return err
		}
	}
	if !known && c.listedBytes < maxListedBytes {
		x = &Partial{ID: r.ID, Millis: r.Millis}
	}
	if c.partial[r.ID] = x; x == nil {
		return nil
	}
	c.list(&x.Kept, command.ItemRef{Table: p.TableID, Key: r.Key})
	for _, at := range r.Others {
		if c.lost(r, at) {
			c.list(&x.Lost, at)
		} else if c.tables[at.Table] != nil {
			c.list(&x.Kept, at)
		}
	}
	if known && c.listedBytes >= 2*maxListedBytes { // the listed transactions have turned out to be large
		c.partial[r.ID] = nil
	}
	return nil
}

func (c *checker) list(places *[]command.ItemRef, at command.ItemRef) {
	if !slices.ContainsFunc(*places, func(p command.ItemRef) bool { return p.Table == at.Table && bytes.Equal(p.Key, at.Key) }) {
		*places = append(*places, command.ItemRef{Table: at.Table, Key: bytes.Clone(at.Key)})
		c.listedBytes += len(at.Table) + len(at.Key)
	}
}

func (c *checker) result() (out Result) {
	for _, x := range c.partial {
		if x == nil {
			out.Omitted++
		} else {
			out.Partial = append(out.Partial, x)
		}
	}
	slices.SortFunc(out.Partial, func(a, b *Partial) int {
		return cmp.Or(cmp.Compare(a.Millis, b.Millis), bytes.Compare(a.ID[:], b.ID[:]))
	})
	newest := int64(0)
	for _, p := range c.partitions {
		newest = max(newest, p.end)
	}
	for _, p := range c.partitions {
		if p.damaged || p.end < newest-machine.TokenWindow {
			out.Gaps = append(out.Gaps, Gap{Table: p.TableID, Damaged: p.damaged, Millis: p.end})
		}
	}
	slices.SortFunc(out.Gaps, func(a, b Gap) int { return cmp.Or(cmp.Compare(a.Table, b.Table), cmp.Compare(a.Millis, b.Millis)) })
	return out
}
