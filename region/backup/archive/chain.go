package archive

import (
	"bytes"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/storage/codec"
)

// maxRecent is how many references a Chain holds before they move to an index page.
const maxRecent = 4

const (
	changesFolder = "changes/"
	// A folder per hour keeps the directories of a file system small.
	changeFolderLayout = changesFolder + "2006010215/"
	pageSuffix         = ".index"
)

// page lists consecutive objects of a chain, so that readers need not open each to find the next.
type page struct {
	Previous Ref   `json:"previous,omitzero"`
	Refs     []Ref `json:"refs"`
}

// AppendChanges uploads a partition's changes, given in journal order, and returns the longer
// chain. The objects are garbage unless the caller commits that chain.
func (a *Archive) AppendChanges(ctx context.Context, dir Dir, c Chain, changes []Record) (Chain, error) {
	if slices.ContainsFunc(changes, func(r Record) bool { return r.Time <= 0 }) {
		return c, invalid("a change has no commit time")
	}
	// Collection skips the folders of expired times, so a slow clock must not choose one of them.
	hour := time.Now().UnixMilli()
	for _, r := range changes {
		hour = max(hour, r.Time)
	}
	folder := changeFolder(hour)
	return a.appendBlocks(ctx, dir, folder, c, changes, func(r Record) uint64 { return uint64(r.Time) })
}

// AppendItems is AppendChanges for scanned items, in key order.
func (a *Archive) AppendItems(ctx context.Context, dir Dir, snapshotID string, c Chain, items []Record) (Chain, error) {
	previous := hashKey(c.last().Max)
	for i, r := range items {
		if order := bytes.Compare(r.Key, previous); r.Item == nil || order < 0 || order == 0 && i > 0 {
			return c, invalid("snapshot item %d is empty or out of order", i)
		}
		previous = r.Key
	}
	return a.appendBlocks(ctx, dir, snapshotFolder(snapshotID), c, items, func(r Record) uint64 { return hashOf(r.Key) })
}

func changeFolder(t Time) string { return time.UnixMilli(t).UTC().Format(changeFolderLayout) }

func snapshotFolder(id string) string { return "snapshots/" + escape(id) + "/" }

func (c Chain) last() Ref {
	if len(c.Recent) == 0 {
		return Ref{}
	}
	return c.Recent[len(c.Recent)-1]
}

func (a *Archive) appendBlocks(ctx context.Context, dir Dir, folder string, start Chain, records []Record, position func(Record) uint64) (c Chain, err error) {
	size := 0
	for _, r := range records {
		if len(r.Key) < hashBytes {
			return start, invalid("a key has only %d bytes", len(r.Key))
		}
		size += len(r.Key) + len(r.Item) + len(r.Old) + 16
	}
	payload := make([]byte, 0, min(size, a.blockBytes+a.blockBytes/8))
	for c = start; len(records) > 0; {
		previous := c.last()
		if len(c.Recent) >= maxRecent {
			if c.Index, previous, err = a.extendIndex(ctx, dir, folder, c); err != nil {
				return start, err
			}
			c.Recent = nil
		}
		ref := Ref{ID: folder + uniqueName(), Min: math.MaxUint64}
		payload = codec.AppendBytes(payload[:0], previous.ID)
		for limit := len(payload) + a.blockBytes; len(records) > 0 && len(payload) < limit; records = records[1:] {
			payload = appendRecord(payload, records[0])
			at := position(records[0])
			ref.Min, ref.Max = min(ref.Min, at), max(ref.Max, at)
			c.Records++
		}
		ref.Bytes = int64(len(payload))
		if ref.Sum, err = a.objects.put(ctx, dir.Region, dir.in(dataArea)+ref.ID, payload); err != nil {
			return start, err
		}
		c.Recent = append(slices.Clip(c.Recent), ref)
		c.Bytes += ref.Bytes
	}
	return c, nil
}

// extendIndex writes a copy of the newest page with c.Recent added. If that page is full or
// unreadable, a new page links to it: damage to old data must not stop the archiving of new data.
// It also returns the page's last block, which may be a merged one.
func (a *Archive) extendIndex(ctx context.Context, dir Dir, folder string, c Chain) (ref, last Ref, err error) {
	var p page
	if c.Index.ID != "" {
		p, err = a.readPage(ctx, dir, c.Index)
		if Permanent(err) || len(p.Refs) >= a.pageRefs {
			p = page{Previous: c.Index}
		} else if err != nil {
			return ref, last, err
		}
	}
	if p.Refs = append(p.Refs, c.Recent...); strings.HasPrefix(folder, changesFolder) {
		p = a.mergeTail(ctx, dir, folder, p)
	}
	ref = Ref{ID: folder + uniqueName() + pageSuffix, Max: c.Index.Max}
	for _, r := range c.Recent {
		ref.Max = max(ref.Max, r.Max)
	}
	ref.Sum, err = a.objects.putJSON(ctx, dir.Region, dir.in(dataArea)+ref.ID, p)
	return ref, p.Refs[len(p.Refs)-1], err
}

// walk visits, newest first, the index pages whose Max is at least from and the blocks that they
// list. Garbage collection may have deleted any object with a lower Max.
func (a *Archive) walk(ctx context.Context, dir Dir, c Chain, from uint64, visit func(ref Ref, isPage bool)) error {
	for p := (page{Previous: c.Index, Refs: c.Recent}); ; {
		for _, ref := range slices.Backward(p.Refs) {
			visit(ref, false)
		}
		next := p.Previous
		if next.ID == "" || next.Max < from {
			return nil
		}
		if err := a.pace(ctx); err != nil {
			return err
		}
		visit(next, true)
		var err error
		if p, err = a.readPage(ctx, dir, next); err != nil {
			return err
		}
	}
}

func (a *Archive) readPage(ctx context.Context, dir Dir, ref Ref) (p page, _ error) {
	name := dir.in(dataArea) + ref.ID
	if !ref.valid() { // checksums rule out cycles
		return p, damaged(name, "its reference has no checksum")
	}
	if err := a.objects.getJSON(ctx, name, ref.Sum, &p); err != nil {
		return page{}, a.reportLoss(ctx, dir, ref, err)
	}
	return p, nil
}

// blocks returns, oldest first, the blocks that may have records at positions in [from, to].
func (a *Archive) blocks(ctx context.Context, dir Dir, c Chain, from, to uint64) (refs []Ref, err error) {
	err = a.walk(ctx, dir, c, from, func(ref Ref, isPage bool) {
		if !isPage && ref.Max >= from && ref.Min <= to {
			refs = append(refs, ref)
		}
	})
	slices.Reverse(refs)
	return refs, err
}

// FinishSnapshot stores the list of a snapshot's parts, which must cover each key exactly once.
// The result belongs in Manifest.Snapshots.
func (a *Archive) FinishSnapshot(ctx context.Context, dir Dir, s Snapshot, parts []Part) (_ Snapshot, err error) {
	parts = slices.SortedFunc(slices.Values(parts), func(p, q Part) int { return bytes.Compare(p.Range.Lo, q.Range.Lo) })
	if !contiguous(parts) {
		return s, invalid("the parts of snapshot %s do not cover each key once", s.ID)
	}
	s.Items, s.Bytes = 0, 0
	for _, p := range parts {
		s.Items += p.Items.Records
		s.Bytes += p.Items.Bytes
	}
	s.Parts = Ref{ID: snapshotFolder(s.ID) + uniqueName() + ".parts"}
	s.Parts.Sum, err = a.objects.putJSON(ctx, dir.Region, dir.in(dataArea)+s.Parts.ID, parts)
	return s, err
}

func (a *Archive) readParts(ctx context.Context, dir Dir, s Snapshot) (parts []Part, err error) {
	name := dir.in(dataArea) + s.Parts.ID
	if err := a.objects.getJSON(ctx, name, s.Parts.Sum, &parts); err != nil {
		return nil, a.reportLoss(ctx, dir, s.Parts, err)
	}
	if !contiguous(parts) {
		return nil, damaged(name, "its parts do not cover each key once")
	}
	return parts, nil
}

func contiguous(parts []Part) bool {
	var end []byte
	for i, p := range parts {
		if !bytes.Equal(p.Range.Lo, end) || (len(p.Range.Hi) == 0) != (i == len(parts)-1) {
			return false
		}
		end = p.Range.Hi
	}
	return len(parts) > 0
}
