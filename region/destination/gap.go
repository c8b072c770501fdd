package destination

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
)

// The reasons of gaps, besides those of the journal.
const (
	GapTooLarge = "a record was too large for the stream"
	gapDisabled = "the destination was disabled before they were delivered"
	gapMoved    = "the table moved to other partitions before they were delivered"
)

// GapReported is how long a gap is a problem.
const GapReported = 24 * time.Hour

// RecordGap adds a gap to a destination, and counts and logs it unless it is known already.
func (m *Manager) RecordGap(ctx context.Context, t *catalog.Table, d catalog.Delivery, gap catalog.KinesisGap) error {
	// Whole minutes bound the writes to the catalog when many records or partitions are affected.
	minute := time.Minute.Milliseconds()
	gap.FromMillis, gap.UntilMillis = min(gap.FromMillis, gap.UntilMillis)/minute*minute, (max(gap.FromMillis, gap.UntilMillis)/minute+1)*minute
	if mergeGaps(d.Gap, gap) == d.Gap {
		return nil
	}
	err := m.Advance(ctx, t, d.ID, func(_ *catalog.Table, now *catalog.Delivery) error {
		merged := mergeGaps(now.Gap, gap)
		if merged == now.Gap {
			return ErrSuperseded
		}
		now.Gap = merged
		return nil
	})
	if errors.Is(err, ErrSuperseded) {
		return nil
	}
	if err == nil {
		m.gaps.Add(1)
		m.env.Logger.Warn("changes may be missing at a "+m.kind.Title+" destination", "table", t.Name, "target", m.kind.Target(t, d.ID), "reason", gap.Reason,
			"from", time.UnixMilli(gap.FromMillis).UTC(), "until", time.UnixMilli(gap.UntilMillis).UTC())
	}
	return err
}

// recordJournalGap records the gap of a batch, if it has one.
func (m *Manager) recordJournalGap(ctx context.Context, t *catalog.Table, d catalog.Delivery, g *feed.Gap) error {
	if g == nil {
		return nil
	}
	gap := catalog.KinesisGap{FromMillis: g.AfterMillis, UntilMillis: g.UntilMillis, Reason: "the journal has a gap: " + g.Reason.String()}
	if err := m.RecordGap(ctx, t, d, gap); err != nil {
		return fmt.Errorf("record a gap: %w", err)
	}
	return nil
}

// DescribeGap returns a sentence about a gap, or "" for the zero value.
func DescribeGap(g catalog.KinesisGap) string {
	if g == (catalog.KinesisGap{}) {
		return ""
	}
	format := func(millis int64) string { return time.UnixMilli(millis).UTC().Format(time.RFC3339) }
	return fmt.Sprintf("Changes between %s and %s may be missing: %s", format(g.FromMillis), format(g.UntilMillis), g.Reason)
}

// mergeGaps returns the gap to keep. Partitions report in any order, so an earlier gap extends the
// known one, and only a later one replaces it. A single large record must not hide a lost backlog, so
// it extends one that is still reported.
func mergeGaps(known, gap catalog.KinesisGap) catalog.KinesisGap {
	switch {
	case known == catalog.KinesisGap{}:
		return gap
	case gap.FromMillis > known.UntilMillis:
		if gap.Reason != GapTooLarge || known.Reason == GapTooLarge || gap.UntilMillis-known.UntilMillis > GapReported.Milliseconds() {
			return gap
		}
		const later = ", and later " + GapTooLarge
		known.UntilMillis, known.Reason = gap.UntilMillis, strings.TrimSuffix(known.Reason, later)+later
		return known
	case gap.FromMillis >= known.FromMillis && gap.UntilMillis <= known.UntilMillis && (gap.Reason == GapTooLarge || known.Reason != GapTooLarge):
		return known
	}
	if gap.Reason == GapTooLarge {
		gap.Reason = known.Reason
	}
	gap.FromMillis, gap.UntilMillis = min(gap.FromMillis, known.FromMillis), max(gap.UntilMillis, known.UntilMillis)
	return gap
}
