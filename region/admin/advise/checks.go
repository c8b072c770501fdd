package advise

import (
	"time"

	"github.com/roundtabledb/roundtable/region/monitoring/history"
	"github.com/roundtabledb/roundtable/storage/limits"
	"github.com/roundtabledb/roundtable/storage/schema"
)

const (
	// minScanned is the number of items that scans or queries must read before their filters are judged.
	minScanned = 1000
	// minUnused lets daily jobs run once before an index counts as unused.
	minUnused = 24 * time.Hour
	// minSamples is the number of items or capacity units below which the absence of a
	// problem proves nothing.
	minSamples = 100
	// nearTrim is the part of the stream's retention that a reader may lag.
	nearTrim = 0.75
	// recentReads limits the stream check to where readers are now, so that a past catch-up is not reported.
	recentReads = 15 * time.Minute
)

func scanFilter(o *Observation, r *Resource) Result {
	return filter(o, r, r.Scans, "Scans",
		"Use Query on a key or an index that selects these items. A sparse index holds only the items that have its key.")
}

func queryFilter(o *Observation, r *Resource) Result {
	return filter(o, r, r.Queries, "Queries",
		"Move the filtered attribute into the sort key or an index's key, and select by key condition.")
}

func filter(o *Observation, r *Resource, p Pages, operations, advice string) Result {
	if o.Metrics.missing() {
		return o.Metrics.result()
	}
	n := Numbers{"pages": p.Count, "scannedItems": p.Scanned, "matchedItems": p.Matched}
	switch {
	case p.Count == 0:
		return notApplicable("None were recorded.")
	case p.Scanned < minScanned:
		return n.result(InsufficientData, "%s read %.0f items; needs %d.", operations, p.Scanned, minScanned)
	case 2*p.Matched >= p.Scanned:
		return n.result(OK, "%s kept %.0f of %.0f items read.", operations, p.Matched, p.Scanned)
	}
	return n.result(Finding, "%s of %s read %.0f items and kept %.0f. Filters discarded %.1f%%, which still consumed read capacity.",
		operations, r.name(), p.Scanned, p.Matched, 100*(1-p.Matched/p.Scanned)).advise("%s", advice)
}

func unusedIndex(o *Observation, r *Resource) Result {
	switch {
	case r.Building:
		return notApplicable("The index is not active.")
	case o.Metrics.missing():
		return o.Metrics.result()
	}
	reads, recorded := r.Scans.Count+r.Queries.Count, o.recorded(r)
	n := Numbers{"reads": reads, "recordedMinutes": recorded.Minutes(), "bytes": float64(r.Bytes)}
	switch units := o.unitsDuring(recorded); {
	case reads > 0:
		return n.result(OK, "Served %s.", count(int64(reads), "read"))
	case recorded < minUnused:
		return n.result(InsufficientData, "No reads in %s of metrics; needs %s.", duration(recorded), duration(minUnused))
	case units < minSamples:
		return n.result(InsufficientData, "No reads, but the whole table consumed only %.0f capacity units; needs %d.", units, minSamples)
	}
	result := n.result(Finding, "Index %s served no reads in %s. It stores %s", r.Index, duration(recorded), size(float64(r.Bytes)))
	if r.Local {
		result.Summary += "."
		result.Advice = "If no rarer job reads it, copy the items to a table without it: a local index cannot be deleted."
	} else {
		n["writeUnits"] = sum(r.WriteUnits)
		result.Summary += printer.Sprintf(" and consumed %.0f write units.", sum(r.WriteUnits))
		result.Advice = "If no rarer job reads it, delete it with UpdateTable."
	}
	if o.OtherReplicas > 0 {
		result.Advice = "Run this command in the other regions first: they may read it. " + result.Advice
	}
	return result
}

// unitsDuring returns what the table and its indexes consumed in the last d of recorded minutes.
func (o *Observation) unitsDuring(d time.Duration) (units float64) {
	for _, r := range o.Resources {
		first := max(0, len(r.ReadUnits)-int(d/time.Minute))
		units += sum(r.ReadUnits[first:]) + sum(r.WriteUnits[first:])
	}
	return units
}

func itemSize(o *Observation, table *Resource) Result {
	const advice = "Split such items under one partition key, compress large attributes, or keep them in an object store."
	s, limit := o.ItemSizes, size(limits.MaxItemSize)
	n := Numbers{"accesses": s.Count, "largeAccesses": s.Large, "maxBytes": s.MaxBytes}
	average := float64(table.Bytes) / float64(max(table.Items, 1))
	switch {
	case s.MaxBytes >= history.LargeItemBytes:
		return n.result(Finding, "%.0f of %.0f items read or written had at least %s, and the largest %s. Writes fail above %s.",
			s.Large, s.Count, size(history.LargeItemBytes), size(s.MaxBytes), limit).advise(advice)
	case table.Items > 0 && average >= history.LargeItemBytes:
		return Numbers{"items": float64(table.Items), "averageBytes": average}.result(Finding,
			"The table has %s, averaging %s. Writes fail above %s.", count(table.Items, "item"), size(average), limit).advise(advice)
	case o.Metrics.missing():
		return o.Metrics.result()
	case s.Count < minSamples:
		return n.result(InsufficientData, "Saw %s written or read by key; needs %d.", count(int64(s.Count), "item"), minSamples)
	}
	return n.result(OK, "The largest of %.0f items written or read by key had %s.", s.Count, size(s.MaxBytes))
}

func streamLag(o *Observation, _ *Resource) Result {
	switch {
	case !o.Stream:
		return notApplicable("The table has no stream.")
	case o.Metrics.missing():
		return o.Metrics.result()
	case len(o.StreamReads) == 0:
		return Result{Status: InsufficientData, Summary: "Nobody read the stream in this region."}
	}
	last := o.StreamReads[len(o.StreamReads)-1].Minute
	var lag time.Duration
	for _, read := range o.StreamReads {
		if last.Sub(read.Minute) < recentReads {
			lag = max(lag, read.Age)
		}
	}
	stopped := !o.FirstUnreadWrite.IsZero() && o.End.Sub(o.FirstUnreadWrite) > lag
	if stopped {
		lag = o.End.Sub(o.FirstUnreadWrite)
	}
	// No tag can shorten the retention, so a small lag passes even if the tags cannot be read.
	retention := max(o.StreamRetention, schema.StreamRetention*time.Millisecond)
	n := Numbers{"lagSeconds": lag.Seconds(), "retentionSeconds": retention.Seconds()}
	longer := "The tag " + schema.StreamRetentionTag + " extends the retention up to 7d."
	switch {
	case lag.Seconds() < nearTrim*retention.Seconds():
		return n.result(OK, "Readers were at most %s behind.", duration(lag))
	case o.Tags.missing():
		return Numbers{"lagSeconds": lag.Seconds()}.result(o.Tags.Status, "A reader was %s behind, but the retention is unknown. %s", duration(lag), o.Tags.Reason)
	case stopped:
		return n.result(Finding, "Nobody has read the stream since %s. The first unread write is %s old, and records are trimmed after %s.",
			moment(last), duration(lag), duration(retention)).advise("Restart the reader, or disable the stream if it is not needed. %s", longer)
	}
	return n.result(Finding, "A reader was %s behind at %s, and records are trimmed after %s.", duration(lag), moment(last), duration(retention)).
		advise("Unless it has just started at TRIM_HORIZON, speed it up or read shards in parallel. %s", longer)
}

func conflicts(o *Observation, _ *Resource) Result {
	units := o.LocalUnits + o.ReplicatedUnits
	n := Numbers{"conflicts": o.Conflicts, "writeUnits": units}
	switch {
	case o.Strong:
		return notApplicable("Strongly consistent tables lose no writes.")
	case o.OtherReplicas == 0:
		return notApplicable("The table has no other replicas.")
	case o.Metrics.missing():
		return o.Metrics.result()
	case o.Conflicts > 0:
		return n.result(Finding, "This region detected %s in %.0f write units. Each time, the last writer won and all or part of the other write was lost.",
			count(int64(o.Conflicts), "conflict"), units).
			advise(`Write each item in one region only, or use multi-region strong consistency. Attribute-level merge keeps `+
				`increments, and updates of different attributes. "roundtable conflicts %s" lists the lost writes.`, o.Table)
	case units < minSamples:
		return n.result(InsufficientData, "Saw %s; needs %d.", count(int64(units), "write unit"), minSamples)
	}
	return n.result(OK, "This region detected no conflict in %.0f write units.", units)
}

func pitr(o *Observation, table *Resource) Result {
	switch {
	case o.Backups.missing():
		return o.Backups.result()
	case o.PITR:
		return Result{Status: OK, Summary: "Point-in-time recovery is on."}
	}
	return Numbers{"items": float64(table.Items), "bytes": float64(table.Bytes)}.result(Finding,
		"Point-in-time recovery is off for %s (%s). A wrong write or delete cannot be rolled back.", count(table.Items, "item"), size(float64(table.Bytes))).
		advise("Enable it with UpdateContinuousBackups. The region needs an object store.")
}
