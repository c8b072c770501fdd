package archiver

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/journal"
)

// brokenError says that a capture misses changes.
type brokenError struct {
	reason string
	// intact is what was uploaded before the gap, if that is known to be valid.
	intact *progress
	// setBackTo is the corrected time, if the reason is reasonClock. noticed is when the archiver learned of it.
	setBackTo, noticed archive.Time
}

func (e *brokenError) Error() string { return "changes were not archived: " + e.reason }

// progress is what a capture has uploaded.
type progress struct {
	// former describes the partitions that the table has left, oldest first.
	former []uploaded
	uploaded
	dir       archive.Dir
	oldImages bool
	// at is where the current partitions are.
	at hosted.Located
}

// uploaded is a capture's state in one set of partitions, parents first. The slices are parallel.
type uploaded struct {
	Partitions []archive.Partition `json:"partitions"`
	Cursors    []journal.Position  `json:"cursors"`
	Histories  []feed.History      `json:"histories"`
	Resolved   archive.Time        `json:"resolved"`
}

// sets returns the former partitions, followed by the current ones.
func (p *progress) sets() []uploaded { return append(slices.Clone(p.former), p.uploaded) }

// contains reports whether each position is in the history of a current or former partition.
func (p *progress) contains(positions []journal.Position) bool {
	byGroup := map[uint64][]feed.History{} // group IDs repeat in other clusters
	for _, u := range p.sets() {
		for _, h := range u.Histories {
			byGroup[h.Head.Group] = append(byGroup[h.Head.Group], h)
		}
	}
	for _, position := range positions {
		if !slices.ContainsFunc(byGroup[position.Group], func(h feed.History) bool { return h.Contains(position) }) {
			return false
		}
	}
	return true
}

// progress reads a capture's state from all partitions. It returns a *brokenError if there is a
// gap, or if one of the positions seen earlier is no longer in its partition's history.
func (m *captureManager) progress(ctx context.Context, t *catalog.Table, c capture, seen []journal.Position) (p *progress, err error) {
	err = m.atPartitions(ctx, t, func(at hosted.Located) error {
		p, err = m.progressAt(ctx, at, c, seen)
		return err
	})
	return p, err
}

func (m *captureManager) progressAt(ctx context.Context, at hosted.Located, c capture, seen []journal.Position) (*progress, error) {
	statuses, err := m.feed.At(at).Status(ctx, at.Table, c.consumer())
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(statuses, func(status feed.Status) bool { return !status.Registered }) {
		return nil, m.lostRegistration(ctx, c, seen)
	}
	p := &progress{uploaded: uploaded{Resolved: math.MaxInt64}, at: at}
	var gap *feed.Gap
	var last *sinkState
	for _, status := range statuses {
		state, err := decodeState(status.State, status.Inherited)
		if err != nil {
			return nil, err
		}
		if state.Cluster != clusterID(at) {
			return nil, &brokenError{reason: reasonRollback}
		}
		if missed := worseGap(state.Gap, status.Gap); missed != nil {
			gap, status.ResolvedMillis = worseGap(gap, missed), missed.AfterMillis
		}
		last, p.dir = state, state.Dir
		p.add(&status, state)
	}
	if p.former, err = m.formerPartitions(ctx, c, last, seen); err != nil {
		return nil, err
	}
	switch {
	case !p.contains(seen):
		return nil, &brokenError{reason: reasonRollback}
	case gap == nil:
		return p, nil
	case onlyMisses(gap):
		return nil, &brokenError{reason: gapReason(gap), intact: p}
	case gap.Reason == command.GapClock:
		return nil, &brokenError{reason: reasonClock, setBackTo: gap.UntilMillis}
	}
	return nil, &brokenError{reason: gapReason(gap)}
}

func (p *progress) add(status *feed.Status, state *sinkState) {
	stored := status.Partition
	partition := archive.Partition{Group: uint64(stored.Group), Range: rangeOf(stored), Changes: state.Changes, Retired: status.RetiredMillis}
	if state.Inherited {
		partition.Parents = []uint64{uint64(stored.Parent)}
	}
	p.Partitions = append(p.Partitions, partition)
	p.Cursors, p.Histories = append(p.Cursors, status.Cursor), append(p.Histories, status.History())
	p.Resolved = min(p.Resolved, status.ResolvedMillis)
	p.oldImages = p.oldImages || status.OldImages && !stored.Retired()
}

// lostRegistration returns the error for partitions that lack the consumer, or may have got it too
// late. A handover may still have saved the last changes of their predecessors, as when a conversion
// is rolled back at its last step.
func (m *captureManager) lostRegistration(ctx context.Context, c capture, seen []journal.Position) error {
	broken := &brokenError{reason: reasonMoved}
	h, err := m.handovers.get(ctx, c.consumer())
	if errors.Is(err, ErrNotFound) {
		return broken
	} else if err != nil {
		return err
	}
	sets, err := m.loadHandovers(ctx, c, h.Former)
	if err != nil {
		return err
	}
	last := len(sets) - 1
	if p := (&progress{former: sets[:last], uploaded: sets[last]}); p.contains(seen) {
		broken.intact = p
	}
	return broken
}

// catchUp adds what the partitions have uploaded to a timeline, or returns a *brokenError.
func (m *captureManager) catchUp(ctx context.Context, t *catalog.Table, l *timeline) (_ *progress, adopted bool, _ error) {
	if t.Status == catalog.Creating {
		return nil, false, &brokenError{reason: reasonRebuild}
	}
	ctx, cancel := context.WithTimeout(ctx, retryInterval)
	defer cancel()
	p, err := m.progress(ctx, t, l.capture(), l.undrainedCursors())
	if err == nil {
		adopted, err = l.advance(p)
	}
	return p, adopted, err
}
