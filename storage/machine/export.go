package machine

import (
	"errors"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// Limits of the three parts of an exported batch. The last record of each may cross its limit.
const (
	exportRecords     = command.MaxImportRecords / 2
	exportChangeBytes = 1 << 20
	exportScanSize    = 512 << 10
	exportEventBytes  = 2 << 20
	// exportFullBytes is the length at which a batch takes no further part.
	exportFullBytes = 2 << 20

	// The largest batch fits into a command. Scanned keys take up to twice their size.
	exportPartBytes      = max((limits.Expansion+2)*exportScanSize+limits.MaxItemBytes, exportEventBytes+2*limits.MaxItemBytes)
	_               uint = limits.MaxCommandBytes - (exportFullBytes + exportPartBytes + 1<<20)
)

// ExportRequest asks for the batch that follows a cursor.
type ExportRequest struct {
	// Consumer retains the change log for the copy. The copy ends once the write fence named
	// FencePrefix + Consumer is sealed.
	Consumer string
	After    command.ImportCursor
}

// Export is a batch for another partition with the same key range.
type Export struct {
	Batch *command.ImportBatch
	// Lost says that the change log does not continue at the cursor. The batch is then empty.
	Lost bool
	// Consumers lists the partition's consumers and fences, if the request names none.
	Consumers []string
	// CaughtUp says that nothing was left to copy after the batch.
	CaughtUp bool
	// Records counts the partition's items and stream records, and Backlog the changes after the batch.
	Records, Backlog uint64
}

// Export reads the next batch of an online copy. It needs no snapshot: an item that changes
// after the batch's position in the change log is exported again.
func (p *Partition) Export(req ExportRequest) (Export, error) {
	// A fence is published after the Meta that includes it.
	consumers := *p.consumers.Load()
	m := p.meta.Load()
	if req.Consumer == "" {
		return Export{Consumers: slices.Sorted(maps.Keys(consumers))}, p.serving()
	}
	if c, ok := consumers[req.Consumer]; !ok || c.Seq > req.After.Change || req.After.Change >= m.NextSeq || req.After.Event > m.NextEvent {
		return Export{Lost: true}, p.serving()
	}
	b := &command.ImportBatch{Next: req.After, Urgent: len(consumers[FencePrefix+req.Consumer].State) > 0}
	b.Next.Step++
	if err := p.exportChanges(b); errors.Is(err, ErrTrimmed) {
		return Export{Lost: true}, p.serving()
	} else if err != nil {
		return Export{}, err
	}
	out := Export{Batch: b, Records: uint64(m.Items) + m.NextEvent - m.FirstEvent, Backlog: m.NextSeq - min(m.NextSeq, b.Next.Change+1)}
	if !b.Next.Scanned && !exportFull(b) {
		if err := p.exportScan(b); err != nil {
			return Export{}, err
		}
	}
	if err := p.exportEvents(b); err != nil {
		return Export{}, err
	}
	out.CaughtUp = b.Next.Scanned && out.Backlog == 0 && b.Next.Event >= m.NextEvent
	b.Next.Done = out.CaughtUp && b.Urgent
	return out, p.serving()
}

func exportFull(b *command.ImportBatch) bool {
	size := 0
	for _, it := range b.Items {
		size += len(it.Key) + len(it.Item)
	}
	return size >= exportFullBytes
}

func (p *Partition) exportChanges(b *command.ImportBatch) error {
	changes, err := p.Changes(b.Next.Change, exportRecords)
	if err != nil {
		return err
	}
	m := p.meta.Load()
	seen, size := map[string]bool{}, 0
	for _, c := range changes {
		if !seen[string(c.Key)] && m.Contains(c.Key) {
			if size >= exportChangeBytes {
				break
			}
			s, err := p.get(c.Key)
			if err != nil {
				return err
			}
			seen[string(c.Key)], size = true, size+len(c.Key)+len(s.Item)
			b.Items = append(b.Items, command.ImportItem{Key: c.Key, Item: s.Item})
		}
		b.Next.Change = c.Seq
	}
	return nil
}

func (p *Partition) exportScan(b *command.ImportBatch) error {
	page, err := p.Scan(PageRequest{Lo: b.Next.Key, Limit: exportRecords, MaxBytes: exportScanSize, WithTombstones: true})
	if err != nil {
		return err
	}
	for _, s := range page.Stored {
		if s.Exists {
			b.Items = append(b.Items, command.ImportItem{Key: s.Key, Item: s.Item})
			b.Next.Copied++
		}
	}
	if b.Next.Key, b.Next.Scanned = nil, !page.More; page.More {
		b.Next.Key = append(page.Last, 0)
	}
	return nil
}

func (p *Partition) exportEvents(b *command.ImportBatch) error {
	limit := exportRecords
	if exportFull(b) {
		limit = 0
	}
	found, err := p.Events(b.Next.Event, limit, exportEventBytes)
	if err != nil {
		return err
	}
	b.FirstEvent, b.Next.Event = found.First, max(b.Next.Event, found.First)
	for _, e := range found.Events {
		if e.Seq != b.Next.Event {
			return storage.Errorf(storage.Corrupt, "stream record %d is missing", b.Next.Event)
		}
		b.Events = append(b.Events, e.Export())
		b.Next.Event++
		b.Next.Copied++
	}
	// Releases before cluster version 7 did not limit the list.
	for _, s := range found.Streams[max(0, len(found.Streams)-limits.MaxRetainedStreams):] {
		b.Streams = append(b.Streams, command.ImportStream(s))
	}
	return nil
}
