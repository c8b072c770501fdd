package machine

import (
	"slices"
	"sync/atomic"

	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// While the engine's reads wait for the disk, a partition has it prefetch the keys that it is about to
// look up. The lookups themselves stay sequential, and a prefetch never changes their results.

// prefetchWindow is how many entries ahead of Apply are prefetched.
const prefetchWindow = 16

// prefetchedEntries has the indexes of recently prefetched entries, modulo the window.
type prefetchedEntries [prefetchWindow]atomic.Uint64

// add reports whether the index is new.
func (p *prefetchedEntries) add(index uint64) bool {
	return p[index%prefetchWindow].Swap(index) != index
}

// GetMayBlock reports whether a Get of the key is likely to wait for the disk.
func (p *Partition) GetMayBlock(key []byte) bool {
	return p.engine.SlowReads() && p.engine.MayBlock(layout.ItemKey(p.ks, key))
}

// Prefetch starts to read what an entry will look up, if reads are slow and the entry is to be applied
// soon. It does not block. The entry may be malformed, and need never be committed.
func (p *Partition) Prefetch(e Entry) {
	if !p.engine.SlowReads() {
		return
	}
	if applied := p.meta.Load().AppliedIndex; e.Index > applied && e.Index-applied <= prefetchWindow {
		p.prefetchEntry(&e)
	}
}

// SlowReads reports whether recent reads have waited for the disk.
func (p *Partition) SlowReads() bool { return p.engine.SlowReads() }

// PrefetchCommand starts to read the item of a Put, Update or Delete that is not in an entry yet. It does not block.
func (p *Partition) PrefetchCommand(encoded []byte) {
	if kind := command.KindOf(encoded); kind >= command.Put && kind <= command.Delete && p.usable() == nil {
		(&prefetcher{p: p, meta: p.meta.Load()}).command(encoded)
	}
}

// prefetchUpcoming is called before each lookup, because reads may become slow in the middle of an entry.
func (a *applier) prefetchUpcoming() {
	if a.upcoming == nil || !a.p.engine.SlowReads() {
		return
	}
	for i := range min(len(a.upcoming), prefetchWindow) {
		a.p.prefetchEntry(&a.upcoming[i])
	}
	a.upcoming = nil
}

func (p *Partition) prefetchEntry(e *Entry) {
	if e.Configuration || p.usable() != nil || !p.prefetched.add(e.Index) {
		return
	}
	batch, err := command.DecodeBatch(e.Data)
	if err != nil {
		return
	}
	f := prefetcher{p: p, meta: p.meta.Load()}
	for i, encoded := range batch.Commands {
		if batch.Priors.Of == nil || len(batch.Priors.Of[i]) == 0 {
			f.command(encoded)
		}
	}
}

// prefetchPriors prefetches the items of the commands that Priors looks up.
func (p *Partition) prefetchPriors(meta *layout.Meta, cmds [][]byte) {
	f := prefetcher{p: p, meta: meta}
	for _, encoded := range cmds {
		if len(encoded) > 0 && takesPrior(command.KindOf(encoded), command.ReturnNone) {
			f.command(encoded)
		}
	}
}

// prefetcher finds the keys that commands look up.
type prefetcher struct {
	p    *Partition
	meta *layout.Meta
	// reused memory
	decoded command.Command
	key     []byte
}

func (f *prefetcher) command(encoded []byte) {
	c := &f.decoded
	// A load's keys are new, and it skips their lookups.
	if len(encoded) == 0 || command.KindOf(encoded) == command.Load || command.DecodeInto(c, encoded, command.NewestVersion) != nil {
		return
	}
	switch c.Kind {
	case command.Transact:
		for i := range c.Ops {
			f.item(c.Ops[i].Key)
		}
	case command.UpdateIndex:
		for i := range c.Index.Changes {
			f.item(c.Index.Changes[i].Key)
		}
	case command.Import:
		for i := range c.Import.Items {
			f.item(c.Import.Items[i].Key)
		}
	case command.Reindex:
		if d := indexOfEntry(f.meta, c.Key); d != nil && !d.Partitioned {
			f.item(index.ItemKey(c.Key[layout.IndexIDSize:]))
		}
	case command.Resolve, command.CancelToken, command.ReopenToken, command.ClaimToken, command.RevokeClaim: // these do not read the item
	default:
		f.item(c.Key)
	}
}

func (f *prefetcher) item(key []byte) {
	if len(key) == 0 || !f.meta.Contains(key) {
		return
	}
	f.key = append(layout.AppendSection(f.key[:0], f.p.ks, layout.Items), key...)
	f.p.engine.Prefetch(f.key)
	if size := collectionKey(f.meta, f.p.ks, key); size != nil {
		f.p.engine.Prefetch(size)
	}
}

// maxIndexReadAhead bounds how many items an index scan prefetches at once.
const maxIndexReadAhead = 32

// readAhead prefetches the items of the entries after the current one, once the previous ones are used up.
// A page merges the scans of several keyspaces, so each starts with a few. wanted is how many more items
// the page can take.
func (s *keyspaceScan) readAhead(view *engine.View, reverse bool, wanted int) {
	if s.prefetched > 0 {
		s.prefetched--
		return
	}
	if wanted <= 0 || !s.owners[0].engine.SlowReads() {
		return
	}
	s.window = min(max(2*s.window, 4), maxIndexReadAhead)
	lo, hi := append(slices.Clone(s.Key()), 0), s.hi
	if reverse {
		lo, hi = s.lo, slices.Clone(s.Key())
	}
	ahead := keyspaceScan{Iterator: view.IteratePage(lo, hi, reverse, s.window*skipsPerEntry), owners: s.owners}
	defer ahead.Close()
	want := min(s.window, wanted)
	for passed := 0; s.prefetched < want && passed < want*skipsPerEntry && ahead.Next(); passed++ {
		if owner := ahead.owner(); owner != nil {
			view.Prefetch(layout.ItemKey(owner.ks, index.ItemKey(ahead.entry())))
			s.prefetched++
		}
	}
}
