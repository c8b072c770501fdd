package archive

import (
	"math"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// Interval returns the period at which a running region uploads changes, and at which it updates m.
func (m *Manifest) Interval() time.Duration {
	return min(max(time.Duration(m.IntervalMillis)*time.Millisecond, objstore.DefaultPITRInterval), objstore.MaxPITRInterval)
}

// MaxLag returns the most by which m trails the present while its region and the store are healthy.
func (m *Manifest) MaxLag() time.Duration { return 3 * m.Interval() }

// SchemaAt returns the definition at a time, or else the oldest one known.
func (m *Manifest) SchemaAt(t Time) (found Schema) {
	for i, s := range m.Schemas {
		if i == 0 || s.Since <= t {
			found = s
		}
	}
	return found
}

// first is the earliest time that the snapshot serves.
func (s Snapshot) first() Time {
	if s.Undo {
		return s.Start
	}
	return s.End
}

// firstChange is the position in a chain from which changes apply to the snapshot.
func (s Snapshot) firstChange() uint64 { return uint64(s.Start) + 1 }

// gap returns a gap that overlaps (from, to].
func (m *Manifest) gap(from, to Time) *Gap {
	for _, g := range m.Gaps {
		if from < to && g.From < to && (g.To == 0 || g.To > from) {
			return &g
		}
	}
	return nil
}

// At returns the source of the state at t, or a *TimeError.
func (m *Manifest) At(t Time) (*Source, error) { return m.Between(t, t) }

// Between returns the source of the changes in (from, to], or a *TimeError.
func (m *Manifest) Between(from, to Time) (*Source, error) {
	if from > to {
		return nil, invalid("the period ends before it starts")
	}
	if from < m.Earliest {
		return nil, &TimeError{Time: from}
	}
	if g := m.gap(from, to); g != nil {
		return nil, &TimeError{Time: to, Gap: g}
	}
	failure := &TimeError{Time: from, Pending: len(m.Snapshots) == 0}
	for _, s := range slices.Backward(m.Snapshots) {
		if s.first() > from {
			continue
		}
		end := max(to, s.End)
		g := m.gap(s.Start, end)
		switch loss := m.Damage.Breaks(s, end); {
		case g == nil && loss != nil:
			if !failure.Pending && failure.Gap == nil {
				failure.Gap, failure.Damaged = &Gap{From: loss.From, To: loss.To, Reason: loss.Describe(m.Dir)}, true
			}
		case g == nil && end <= m.Resolved:
			def := m.SchemaAt(to)
			return &Source{Dir: m.Dir, Table: def.Table, Policy: def.Policy, From: from, Time: to,
				Snapshot: s, Partitions: slices.Clone(m.Partitions)}, nil
		case g == nil || m.awaitsSnapshot(from):
			failure = &TimeError{Time: to, Pending: true}
		case !failure.Pending && failure.Gap == nil:
			failure.Gap = g
		}
	}
	return nil, failure
}

// awaitsSnapshot reports whether t follows all gaps and no snapshot has finished since the last.
func (m *Manifest) awaitsSnapshot(t Time) bool {
	return !slices.ContainsFunc(m.Gaps, func(g Gap) bool { return g.To == 0 || g.To > t }) &&
		m.gap(m.Snapshots[len(m.Snapshots)-1].Start, t) != nil
}

// Latest returns the newest time that At accepts, or a backup's time.
func (m *Manifest) Latest() (latest Time, ok bool) { return m.LatestUntil(math.MaxInt64) }

// LatestUntil is Latest among the times up to limit.
func (m *Manifest) LatestUntil(limit Time) (latest Time, ok bool) {
	candidates := []Time{min(m.Resolved, limit)}
	for _, g := range m.Gaps {
		candidates = append(candidates, g.From)
	}
	for _, l := range m.Damage {
		candidates = append(candidates, l.From)
	}
	if m.Backup != nil {
		candidates = []Time{m.Backup.Time}
	}
	for _, t := range candidates {
		if _, err := m.At(t); err == nil && t <= limit {
			latest, ok = max(latest, t), true
		}
	}
	return latest, ok
}

// Expire drops what only times before earliest need. Collect then deletes the objects.
func (m *Manifest) Expire(earliest Time) {
	m.Earliest = max(m.Earliest, earliest)
	for len(m.Schemas) > 1 && m.Schemas[1].Since <= m.Earliest {
		m.Schemas = m.Schemas[1:]
	}
	for i, s := range slices.Backward(m.Snapshots) {
		if s.first() <= m.Earliest && s.End <= m.Resolved && m.gap(s.Start, s.End) == nil && m.Damage.Breaks(s, s.End) == nil {
			m.Snapshots = m.Snapshots[i:]
			break
		}
	}
	from := firstChange(m.Snapshots)
	m.Gaps = slices.DeleteFunc(slices.Clone(m.Gaps), func(g Gap) bool {
		return g.To != 0 && uint64(g.To) < from && g.To <= m.Earliest
	})
	m.Partitions = withChangesFrom(m.Partitions, from)
}

// withChangesFrom drops the partitions that were retired before a position, and the links to them.
func withChangesFrom(partitions []Partition, from uint64) (kept []Partition) {
	listed := map[uint64]bool{}
	for _, p := range partitions {
		if p.Retired != 0 && uint64(p.Retired) < from {
			continue
		}
		p.Parents = slices.DeleteFunc(slices.Clone(p.Parents), func(parent uint64) bool { return !listed[parent] })
		listed[p.Group] = true
		kept = append(kept, p)
	}
	return kept
}

// firstChange is the position of the oldest change that any of the snapshots needs.
func firstChange(snapshots []Snapshot) (from uint64) {
	for i, s := range snapshots {
		if i == 0 || s.firstChange() < from {
			from = s.firstChange()
		}
	}
	return from
}
