package catalog

import (
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/storage/schema"
)

// As on AWS, a table with replicas always has a stream, and keeps it when the last of them leaves.
// The stream starts in the catalog transaction that adds the first replica. In records of a7c88cf7 and
// earlier, it is only reported, and idle until the catalog's leader starts it.

// StreamSetting is the entry of Global.Each with the stream's view type. It has no value once the
// stream is disabled.
const StreamSetting = "stream"

// VisibleStream is the newest stream of t as clients see it, or nil. idle says that it has yet to be
// started with StartVisibleStream.
func (t *Table) VisibleStream() (s *schema.Stream, idle bool) {
	if t.OpenStream() != nil || !t.unasked() {
		return t.LatestStream(), false
	}
	shown := t.Table
	shown.StartStream("NEW_AND_OLD_IMAGES", t.CreatedMillis)
	shown.LatestStream().Automatic = true
	return shown.LatestStream(), true
}

// unasked reports whether t has an implicit stream: it has replicas, or it had some and the stream has not been
// disabled since.
func (t *Table) unasked() bool {
	if t.Global == nil || t.Global.HasSeveralReplicas() {
		return t.Global != nil
	}
	latest, setting := t.LatestStream(), t.Global.Each[StreamSetting]
	for _, m := range t.Global.Members {
		// After a fast clock, a member's version stays in the future. Only another version can follow it.
		disabled := setting.Value == nil && setting.Version.Newer(m.Version)
		if !m.Present && (latest == nil || !disabled && latest.ClosedMillis < m.Version.Time.Millis()) {
			return true
		}
	}
	return false
}

// StartVisibleStream starts an idle stream, by adding it to the settings of t's partitions.
func (t *Table) StartVisibleStream() {
	if s, idle := t.VisibleStream(); idle {
		t.Streams = append(t.Streams[:len(t.Streams):len(t.Streams)], *s)
		t.Epoch++
	}
}

// HasSeveralReplicas reports whether there is more than one replica.
func (g *Global) HasSeveralReplicas() bool {
	if g == nil {
		return false
	}
	present := 0
	for _, m := range g.Members {
		if m.Present {
			present++
		}
	}
	return present > 1
}

// StreamRetentionMillis is the stream retention in milliseconds. The replicas of a strong table share one
// stream, so the longest retention of any of them applies.
func (t *Table) StreamRetentionMillis() int64 {
	keep := t.Table.StreamRetentionMillis()
	if t.Strong != nil {
		for _, millis := range t.Strong.Retention {
			keep = max(keep, millis)
		}
	}
	return keep
}

// StreamExpired reports whether a stream was disabled more than StreamRetentionMillis ago.
func (t *Table) StreamExpired(s *schema.Stream, nowMillis int64) bool {
	return s.ClosedMillis != 0 && nowMillis-s.ClosedMillis > t.StreamRetentionMillis()
}

// PruneStreams removes the streams whose retention has ended, with their policies and tags. The latest
// stays: DescribeTable shows it, and the next stream's ID follows from it.
func (t *Table) PruneStreams(nowMillis int64) {
	t.Streams = slices.DeleteFunc(slices.Clone(t.Streams), func(s schema.Stream) bool {
		return s.ID != t.LatestStream().ID && t.StreamExpired(&s, nowMillis)
	})
	t.PrunePolicies(nowMillis)
}

// PrunePolicies removes the policies and tags of streams that clients no longer see.
func (t *Table) PrunePolicies(nowMillis int64) {
	keep := map[string]bool{"": true}
	if s, _ := t.VisibleStream(); s != nil {
		keep[s.Label()] = true
	}
	for _, s := range t.Streams {
		if s.ID == t.LatestStream().ID || !t.StreamExpired(&s, nowMillis) {
			keep[s.Label()] = true
		}
	}
	t.Policies = maps.Clone(t.Policies)
	maps.DeleteFunc(t.Policies, func(label string, _ schema.Policy) bool { return !keep[label] })
	for _, sets := range [...]*schema.TagSets{&t.StreamTags, &t.InheritedTags} {
		for label := range *sets {
			if !keep[label] {
				*sets = sets.With(label, nil)
			}
		}
	}
}
