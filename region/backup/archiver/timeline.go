package archiver

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/storage/journal"
)

const (
	// A snapshot is repeated once the changes outweigh both it and minSnapshotChanges, at most hourly.
	minSnapshotChanges = 16 << 20
	// smallTableDays is the longest period between the snapshots of a changing table of up to minSnapshotChanges.
	// Its restore would otherwise consist mostly of requests for tiny segments.
	smallTableDays = 7
	// maxGaps bounds the manifest. Beyond it the oldest history expires early.
	maxGaps = 100
)

// timeline is a PITR manifest with the archiver's state. Its methods do no I/O.
type timeline struct {
	*archive.Manifest
	state writerState
}

// writerState is stored in the manifest, where a rollback of the region's disks cannot reach it.
type writerState struct {
	// Generation and Start identify the current capture. Based says that it has a snapshot.
	Generation int          `json:"generation,omitempty"`
	Start      archive.Time `json:"start"`
	Based      bool         `json:"based,omitempty"`
	// Cursors belong to the capture's partitions, which are the manifest's last.
	Cursors []journal.Position `json:"cursors,omitempty"`
	// Moves counts the handovers of the capture that are in the manifest.
	Moves int `json:"moves,omitempty"`
	// Scan is the snapshot in progress, and ScannedAt the capture's size when the last one began.
	Scan      *archive.Snapshot `json:"scan,omitempty"`
	ScannedAt int64             `json:"scannedAt,omitempty"`
	// Repeated lists the periods that the region went through again after its clock was set back.
	// The archive has states of those times, but not the ones that a client would mean.
	Repeated []archive.Gap `json:"repeated,omitempty"`
}

func newTimeline(dir archive.Dir, since archive.Time) *timeline {
	return &timeline{&archive.Manifest{Dir: dir, Earliest: since, Resolved: since}, writerState{Start: since}}
}

func timelineOf(m *archive.Manifest) (*timeline, error) {
	state, err := decode[writerState](m.WriterState)
	if err != nil {
		return nil, err
	}
	return &timeline{m, *state}, nil
}

func (l *timeline) capture() capture { return capture{l.Dir, l.state.Generation} }

// current is the index of the capture's first partition.
func (l *timeline) current() int { return len(l.Partitions) - len(l.state.Cursors) }

func (l *timeline) capturedBytes() (size int64) {
	for _, p := range l.Partitions[l.current():] {
		size += p.Changes.Bytes
	}
	return size
}

// advance adopts a capture's progress, unless that is behind: a rolled-back cursor has to deliver
// its records again first. It returns a *brokenError if the progress does not continue the timeline.
func (l *timeline) advance(p *progress) (adopted bool, err error) {
	if p.Resolved < l.Resolved || len(p.former) < l.state.Moves {
		return false, nil
	}
	sets := p.sets()[l.state.Moves:]
	if sets[0], err = l.merge(sets[0]); err != nil {
		return false, err
	}
	partitions, err := lineage(sets)
	if err != nil {
		return false, err
	}
	cursors := sets[len(sets)-1].Cursors
	for _, left := range partitions[:len(partitions)-len(cursors)] {
		l.state.ScannedAt -= left.Changes.Bytes // the new partitions count from zero
	}
	l.Partitions = slices.Concat(l.Partitions[:l.current()], partitions)
	l.state.Cursors, l.state.Moves, l.Resolved = cursors, len(p.former), p.Resolved
	return true, nil
}

// gaps returns all periods that were not archived, in order.
func (l *timeline) gaps() []archive.Gap { return inOrder(l.state.Repeated, l.Gaps) }

func inOrder(gaps ...[]archive.Gap) []archive.Gap {
	all := slices.Concat(gaps...)
	slices.SortStableFunc(all, func(a, b archive.Gap) int { return cmp.Compare(a.From, b.From) })
	return all
}

// repeatedPeriod covers the time from a correction of the clock until well after the next round.
// Partitions notice a correction within the interval of their uploads.
func repeatedPeriod(setBackTo, now, resolved archive.Time, interval time.Duration) archive.Gap {
	return archive.Gap{From: setBackTo - interval.Milliseconds(), To: min(now+time.Minute.Milliseconds(), resolved), Reason: reasonClock}
}

// extendRepeated is called while the clock is behind the end of the archive.
func (l *timeline) extendRepeated(now archive.Time) {
	last := len(l.state.Repeated) - 1
	if last >= 0 && l.Gaps[len(l.Gaps)-1].Reason == reasonClock {
		g := &l.state.Repeated[last]
		g.To = max(g.To, repeatedPeriod(now, now, l.Resolved, l.Interval()).To)
	}
}

func interrupted(gaps []archive.Gap) bool { return len(gaps) > 0 && gaps[len(gaps)-1].To == 0 }

// interrupt ends the capture and opens a gap. A capture without a snapshot is lost entirely.
func (l *timeline) interrupt(broken *brokenError) {
	if broken.intact != nil {
		_, _ = l.advance(broken.intact) // otherwise the gap starts earlier
	}
	if at := broken.setBackTo; at != 0 && at < l.Resolved {
		l.state.Repeated = append(l.state.Repeated, repeatedPeriod(at, max(at, broken.noticed), l.Resolved, l.Interval()))
	}
	reason := broken.reason
	if l.state.Based {
		retire(l.Partitions[l.current():], l.Resolved)
		l.Gaps = append(l.Gaps, archive.Gap{From: l.Resolved, Reason: reason})
	} else {
		l.Partitions = l.Partitions[:l.current()]
		if len(l.Gaps) == 0 {
			l.Gaps = []archive.Gap{{From: l.state.Start - 1, Reason: reason}}
		}
		l.Gaps[len(l.Gaps)-1].To, l.Gaps[len(l.Gaps)-1].Reason = 0, reason
	}
	l.state = writerState{Generation: l.state.Generation + 1, Repeated: l.state.Repeated}
}

// resume closes the gap with a capture that began at start.
func (l *timeline) resume(start archive.Time) {
	l.Gaps[len(l.Gaps)-1].To, l.state.Start, l.Resolved = start, start, start
}

func lastSnapshot(m *archive.Manifest) archive.Snapshot {
	if len(m.Snapshots) == 0 {
		return archive.Snapshot{}
	}
	return m.Snapshots[len(m.Snapshots)-1]
}

// usable reports whether the capture has a snapshot, and neither that nor a later change is lost.
func (l *timeline) usable() bool {
	return l.state.Based && l.Damage.Breaks(lastSnapshot(l.Manifest), math.MaxInt64) == nil
}

// needsSnapshot also asks for one per recovery period, without which old changes could never expire.
func (l *timeline) needsSnapshot() bool {
	if !l.state.Based {
		return true
	}
	if !l.usable() {
		return l.Damage.Breaks(archive.Snapshot{Start: l.Resolved}, math.MaxInt64) == nil // it must start after the lost changes
	}
	last := lastSnapshot(l.Manifest)
	age, changes := time.Duration(l.Resolved-last.End)*time.Millisecond, l.capturedBytes()-l.state.ScannedAt
	days := l.RecoveryDays
	if last.Bytes <= minSnapshotChanges {
		days = min(days, smallTableDays)
	}
	return age >= day/24 && changes > max(last.Bytes, minSnapshotChanges) || age >= time.Duration(days)*day && changes > 0
}

func (l *timeline) beginSnapshot(id string) {
	if l.state.Based {
		l.state.Scan, l.state.ScannedAt = &archive.Snapshot{ID: id, Start: l.Resolved}, l.capturedBytes()
	} else {
		l.state.Scan = &archive.Snapshot{ID: id, Start: l.state.Start, Undo: true}
	}
}

// expire drops what only serves times before first, but never the latest restorable state.
func (l *timeline) expire(first archive.Time) {
	if !l.usable() {
		return
	}
	if excess := len(l.Gaps) - maxGaps; excess > 0 {
		first = max(first, l.Gaps[excess-1].To)
	}
	current := l.Partitions[l.current():]
	l.Expire(newWindow(l.RecoveryDays, first, l.Resolved, l.Gaps).Earliest.UnixMilli())
	l.pruneExpired(current)
	l.state.Repeated = slices.DeleteFunc(l.state.Repeated, func(g archive.Gap) bool { return g.To <= l.Earliest })
}

// content encodes everything but the fields that change for an idle table.
func (l *timeline) content() ([]byte, error) {
	var err error
	if l.WriterState, err = json.Marshal(l.state); err != nil {
		return nil, err
	}
	m := *l.Manifest
	m.Resolved, m.Sequence = 0, 0
	return json.Marshal(m)
}
