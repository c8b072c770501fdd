package archiver

import (
	"context"
	"encoding/json"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	consumerKind = "archive"
	// retryInterval is the longest pause of work that waits for something, and the timeout of a step that is repeated.
	retryInterval = 10 * time.Second
)

// The reasons for a Gap.
const (
	reasonOverflow = "the journal overflowed"
	reasonDiskFull = "the journal was dropped to free disk space"
	reasonRollback = "a disk was rolled back or a recovery was forced"
	reasonClock    = "the region's clock was set back"
	reasonMoved    = "the table's partitions were replaced"
	reasonRebuild  = "the replica was rebuilt"
)

// sinkState is committed with the consumer's cursor in each partition.
type sinkState struct {
	Dir     archive.Dir   `json:"dir"`
	Changes archive.Chain `json:"changes,omitzero"`
	// Cluster is the ID that the partition's cluster had at registration. Forced recovery changes it.
	Cluster string `json:"cluster"`
	// Moves counts the handovers that led to this partition, and CutOver identifies the last one.
	Moves   int    `json:"moves,omitempty"`
	CutOver string `json:"cutOver,omitempty"`
	// Inherited says that the capture began in an ancestor, whose changes precede these.
	Inherited bool `json:"inherited,omitempty"`
	// Gap ends the capture: nothing more is uploaded.
	Gap *feed.Gap `json:"gap,omitempty"`
}

// decodeState returns a partition's own state. One that is still its parent's starts a new chain.
func decodeState(data []byte, inherited bool) (*sinkState, error) {
	state, err := decode[sinkState](data)
	if err == nil && inherited {
		state.Changes, state.Inherited = archive.Chain{}, true
	}
	return state, err
}

// sink uploads one partition's changes for a capture.
type sink struct {
	localRegion
	archive  *archive.Archive
	captures *captureManager
	owner    *ownerGuard
	source   feed.Source
}

func (s *Service) openSink(_ context.Context, src feed.Source) (feed.Sink, error) {
	if s.archive == nil {
		return nil, objstore.ErrNotConfigured
	}
	return sink{localRegion: s.localRegion, archive: s.archive, captures: s.captures, owner: s.owner, source: src}, nil
}

// Prepare implements feed.Sink.
func (sink) Prepare(context.Context) {}

// Deliver implements feed.Sink.
func (k sink) Deliver(ctx context.Context, b *feed.Batch) ([]byte, error) {
	state, err := decodeState(b.State, b.Inherited)
	if err != nil {
		return nil, err
	}
	if state.Dir.RegionID != k.regionID() {
		// A detached copy has the original's consumers until the feed removes them.
		if wanted, err := k.captures.consumerWanted(ctx, k.source); err != nil || !wanted {
			return b.State, err
		}
	}
	state.Gap = worseGap(state.Gap, b.Gap)
	if state.Gap == nil && len(b.Records) > 0 {
		if err := k.owner.mayUpload(ctx, state.Dir); err != nil {
			return nil, err
		}
		changes := make([]archive.Record, len(b.Records))
		for i, r := range b.Records {
			changes[i] = archive.Record{Key: r.Key, Time: r.Millis, Item: r.New, Old: r.Old, HasOld: r.HasOld}
		}
		if state.Changes, err = k.archive.AppendChanges(ctx, state.Dir, state.Changes, changes); err != nil {
			return nil, err
		}
	}
	return json.Marshal(state)
}

// onlyMisses reports whether the changes before a gap are still valid.
func onlyMisses(g *feed.Gap) bool {
	return g.Reason == command.GapOverflow || g.Reason == command.GapDiskSpace
}

// worseGap returns the first gap, unless the second one invalidates more.
func worseGap(first, second *feed.Gap) *feed.Gap {
	if first == nil || second != nil && onlyMisses(first) && !onlyMisses(second) {
		return second
	}
	return first
}

func gapReason(g *feed.Gap) string {
	switch g.Reason {
	case command.GapOverflow:
		return reasonOverflow
	case command.GapDiskSpace:
		return reasonDiskFull
	case command.GapClock:
		return reasonClock
	}
	return reasonRollback
}

func rangeOf(p *catalog.Partition) archive.Range { return archive.Range{Lo: p.Lo, Hi: p.Hi} }
