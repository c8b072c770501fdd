package journal

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// These are rules of apply.
const (
	maxEpochs = 128
	// An entry deletes up to trimBlocks consumed blocks plus twice as many as it adds. One that
	// changes a consumer deletes up to bulkTrimBlocks.
	trimBlocks     = 16
	bulkTrimBlocks = 2048
	// maxFlushAhead bounds how far ahead of the clock a flush can be requested, in milliseconds.
	maxFlushAhead = 1000
	// maxClockLead is how far the commit clock may be ahead of an entry, in milliseconds.
	maxClockLead = 60_000
)

// Recorder writes the change journal. For each entry the caller uses Begin, then Append and Execute
// in any order, then Finish. It calls Save before it commits the batch. A partition has one
// Recorder, which is not safe for concurrent use.
type Recorder struct {
	// State is the working state. Its slices are replaced, never modified.
	State
	journal Journal
	// These say what Save has to write.
	countersDirty, consumersDirty bool

	// epoch is what the current entry would begin, and wall its partition clock.
	epoch     Epoch
	wall      int64
	trimLimit uint64
	// block is the open block, nil if there is none, and blockSize the size of its records.
	block     *[]byte
	blockSize uint64
	counters  []byte // reused by Save
	selection selection
	// firstBytes estimates Offset.Bytes at FirstBlock, if firstKnown. It is not part of the state.
	firstBytes uint64
	firstKnown bool
}

// OpenRecorder loads the state of the change journal.
func (j *Journal) OpenRecorder(view *engine.View) (Recorder, error) {
	s, err := j.loadState(view)
	return Recorder{State: s, journal: *j}, err
}

// Begin starts an entry with a Raft term, a timestamp and a partition clock.
func (w *Recorder) Begin(term uint64, at hlc.Timestamp, wallMillis int64) {
	w.epoch, w.wall, w.trimLimit = Epoch{ID: uint64(at), Term: term}, wallMillis, trimBlocks
	if w.Retired() {
		w.wall = 0 // the clock stopped at the split
	}
}

// CheckClock follows Begin, with the entry's own wall time. The partition clock never decreases, so
// it stands still once a wrong region time has been corrected. The commit clock is set back instead:
// it would give all later writes one future time, and transactions would spread that to other tables.
func (w *Recorder) CheckClock(entryMillis int64) {
	if w.Retired() {
		return
	}
	partitionClock := w.wall
	if partitionClock == w.DiscardedClock {
		w.wall = 0
	}
	if w.Clock()-entryMillis > maxClockLead {
		if partitionClock > entryMillis {
			w.DiscardedClock, w.wall = partitionClock, 0
		}
		w.setClockBack(entryMillis)
	}
	w.Observe(entryMillis)
}

// setClockBack withdraws the promise of the resolved time, so every consumer has a gap.
func (w *Recorder) setClockBack(millis int64) {
	w.ClockFloor, w.countersDirty = millis, true
	w.Resolved = min(w.Resolved, w.Clock()-1)
	for i := range w.Consumers {
		w.drop(&w.Consumers[i], command.GapClock)
		c := &w.Consumers[i] // drop has made a copy
		c.Resolved, c.Flush = min(c.Resolved, w.Resolved), 0
	}
}

// Active reports whether changes are to be recorded.
func (w *Recorder) Active() bool { return len(w.Consumers) > 0 }

// Clock returns the commit clock, which is positive. Only CheckClock decreases it.
func (w *Recorder) Clock() int64 { return max(w.wall, w.ClockFloor, 1) }

// Observe raises the commit clock to millis.
func (w *Recorder) Observe(millis int64) {
	if millis > w.Clock() {
		w.ClockFloor, w.countersDirty = millis, true
	}
}

// Append records a change whose time is above the resolved time. It sets Seq and HasOld itself, and
// leaves out what no consumer reads.
func (w *Recorder) Append(b *engine.Batch, r Record) {
	if !w.selection.known {
		w.selection = selectionOf(w.Consumers)
	}
	if w.selection.names != nil {
		images := blocks.Get().(*[]byte)
		defer blocks.Put(images)
		if !w.selection.reduce(&r, images) {
			return
		}
	}
	if r.HasOld = w.OldImages(); !r.HasOld {
		r.Old = nil
	}
	size := r.size()
	if w.blockSize+size > limits.JournalBlockBytes {
		w.closeBlock(b)
	}
	if w.blockSize == 0 {
		w.block = blocks.Get().(*[]byte)
		*w.block = binary.AppendUvarint(append((*w.block)[:0], blockFormat), uint64(w.Resolved))
	}
	*w.block = r.append(*w.block, w.Resolved)
	w.blockSize += size
	w.End.Seq++
	if n := len(w.Epochs); n == 0 || w.Epochs[n-1].Term != w.epoch.Term {
		w.epoch.FirstSeq = w.End.Seq
		w.Epochs, w.consumersDirty = append(slices.Clone(w.Epochs[max(0, n+1-maxEpochs):]), w.epoch), true
	}
	if w.blockSize >= limits.JournalBlockBytes {
		w.closeBlock(b)
	}
}

func (w *Recorder) closeBlock(b *engine.Batch) {
	if w.blockSize == 0 {
		return
	}
	b.Insert(w.journal.key(partBlocks, w.End.Block), *w.block)
	w.End.Block++
	w.End.Bytes += w.blockSize
	w.trimLimit += 2
	w.blockSize, w.countersDirty = 0, true
	blocks.Put(w.block)
	w.block = nil
}

// blocks has the buffers of open blocks, so that an idle partition holds none.
var blocks = sync.Pool{New: func() any { return new([]byte) }}

// Finish ends an entry: it enforces the backlog limits and deletes consumed blocks, up to extra more
// than usual. It calls resolved only if there are consumers.
func (w *Recorder) Finish(b *engine.Batch, extra int, resolved func() int64) {
	if w.Active() && !w.Retired() {
		w.closeBlock(b)
		w.Resolved, w.countersDirty = resolved(), true
	}
	for i := range w.Consumers {
		if c := &w.Consumers[i]; uint64(w.Backlog(c)) > c.MaxBacklog {
			w.drop(c, command.GapOverflow)
		}
	}
	w.deleteConsumed(b, w.trimLimit+uint64(extra))
}

// smallBlockBytes is the mean size up to which deleted blocks count as that size. Larger ones are few, and worth a lookup.
const smallBlockBytes = 4 << 10

// deleteConsumed deletes up to limit blocks that no consumer needs.
func (w *Recorder) deleteConsumed(b *engine.Batch, limit uint64) {
	needed := w.needed()
	for range min(w.Consumed(), limit) {
		size := (needed.Bytes - w.firstBytes) / (needed.Block - w.FirstBlock)
		if key := w.journal.key(partBlocks, w.FirstBlock); w.firstKnown && size <= smallBlockBytes {
			b.Remove(key, int(size))
		} else {
			b.Delete(key)
		}
		w.firstBytes += size
		w.FirstBlock++
		w.countersDirty = true
	}
	if w.FirstBlock == needed.Block {
		w.firstBytes, w.firstKnown = needed.Bytes, true
	}
}

// Save adds the changed state to b and returns a copy for readers, or nil if nothing has changed.
func (w *Recorder) Save(b *engine.Batch) (_ *State, consumersChanged bool) {
	if !w.countersDirty && !w.consumersDirty {
		return nil, false
	}
	w.counters = w.appendCounters(w.counters[:0])
	b.Put(w.journal.key(partCounters, 0), w.counters)
	if consumersChanged = w.consumersDirty; consumersChanged {
		b.Put(w.journal.key(partConsumers, 0), w.appendConsumers(nil))
	}
	w.countersDirty, w.consumersDirty = false, false
	return new(w.State), consumersChanged
}

// Execute applies a request about a consumer, given the partition's resolved time.
func (w *Recorder) Execute(b *engine.Batch, req *command.JournalRequest, resolved int64) (applied bool, _ *storage.Error) {
	if req.Name == "" || max(len(req.Name), len(req.Region)) > limits.MaxJournalNameBytes {
		return false, storage.Validationf("the name of a journal consumer must have 1 to %d bytes", limits.MaxJournalNameBytes)
	}
	if len(req.State) > limits.MaxJournalStateBytes {
		return false, storage.Validationf("the state of a journal consumer has %d bytes, and the limit is %d", len(req.State), limits.MaxJournalStateBytes)
	}
	w.closeBlock(b)
	c := w.Consumer(req.Region, req.Name)
	finishes := req.Op == command.JournalFinish && w.Retired() && req.Cursor == w.End
	switch {
	case c == nil && req.Op == command.JournalRegister:
		return w.register(req, resolved)
	case c == nil:
		return false, nil
	case req.Op == command.JournalRemove:
		w.edit(c)
		w.Consumers = slices.DeleteFunc(w.Consumers, func(c Consumer) bool { return c.Name == req.Name && c.Region == req.Region })
	case c.Drained:
		return false, nil
	case req.Op == command.JournalSetImages:
		w.edit(c).OldImages = req.OldImages
	case req.Op == command.JournalSetAttributes:
		if err := req.CheckAttributes(); err != nil {
			return false, err
		}
		w.edit(c).Attributes = req.Attributes
	case req.Op == command.JournalFlush:
		w.edit(c).Flush = max(c.Flush, min(req.Millis, w.Clock()+maxFlushAhead))
	case req.Op == command.JournalDrop && req.Revision == c.Revision:
		w.drop(c, req.Gap)
	case (req.Op == command.JournalAdvance || finishes) && w.canAdvance(c, req):
		c = w.move(c, req.Cursor)
		c.State, c.Resolved, c.Gap, c.GapUntil = bytes.Clone(req.State), max(c.Resolved, req.Millis), command.NoGap, 0
		c.Inherited, c.Drained = false, finishes
	default:
		return false, nil
	}
	return true, nil
}

func (w *Recorder) register(req *command.JournalRequest, resolved int64) (bool, *storage.Error) {
	if len(w.Consumers) >= limits.MaxJournalConsumers {
		return false, storage.Errorf(storage.Full, "the table already has %d journal consumers", len(w.Consumers))
	}
	w.Revision++
	w.Resolved, w.consumersDirty, w.selection = resolved, true, selection{}
	w.Consumers = append(slices.Clone(w.Consumers), Consumer{
		Region: req.Region, Name: req.Name, State: bytes.Clone(req.State), OldImages: req.OldImages,
		Since: w.Clock(), Resolved: resolved, MaxBacklog: req.MaxBacklog, Revision: w.Revision, Cursor: w.End,
	})
	return true, nil
}

// canAdvance also checks the epoch, because revisions repeat after a rollback.
func (w *Recorder) canAdvance(c *Consumer, req *command.JournalRequest) bool {
	ordered := func(a, b command.JournalOffset) bool {
		return a == b || a.Block < b.Block && a.Seq < b.Seq && a.Bytes < b.Bytes
	}
	return req.Revision == c.Revision && ordered(c.Cursor, req.Cursor) && ordered(req.Cursor, w.End) &&
		req.Millis <= w.Resolved && w.Position(req.Cursor.Seq).Epoch == req.Epoch
}

func (w *Recorder) drop(c *Consumer, reason command.GapReason) {
	c = w.move(c, w.End)
	// A rollback also invalidates what was delivered, so no other reason may replace it.
	c.Gap, c.GapUntil = max(c.Gap, reason), w.Clock()
}

func (w *Recorder) move(c *Consumer, to command.JournalOffset) *Consumer {
	c = w.edit(c)
	w.Revision++
	c.Cursor, c.Revision = to, w.Revision
	return c
}

// edit returns a copy of c that readers do not share.
func (w *Recorder) edit(c *Consumer) *Consumer {
	w.Consumers, w.consumersDirty, w.selection = slices.Clone(w.Consumers), true, selection{}
	w.trimLimit = max(w.trimLimit, bulkTrimBlocks)
	return w.Consumer(c.Region, c.Name)
}
