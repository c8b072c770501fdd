package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/hosted"
	"github.com/roundtabledb/roundtable/region/pipeline/archive"
	"github.com/roundtabledb/roundtable/region/pipeline/objstore"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	consumerKind = "archive"
	// archiveInterval is the period of both segments and manifests, so the archive trails by at
	// most twice as much.
	archiveInterval = 10 * time.Second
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

// capture is one registration of a journal consumer: an unbroken series of a table's changes.
// A backup has one, and a PITR archive begins another after each gap.
type capture struct {
	Dir        archive.Dir `json:"dir"`
	Generation int         `json:"generation,omitempty"`
}

func (c capture) consumer() string {
	return fmt.Sprintf("%s/%s/%d", consumerKind, c.Dir.Name, c.Generation)
}

// register starts a capture with old images, which let its first snapshot serve the returned time.
// That time is above after.
func (s *Service) register(ctx context.Context, t *catalog.Table, c capture, after archive.Time) (start archive.Time, err error) {
	err = s.atPartitions(ctx, t, func(at hosted.Located) error {
		start, err = s.registerAt(ctx, at, c, sinkState{}, feed.Registration{OldImages: true, AfterMillis: after})
		return err
	})
	return start, err
}

func (s *Service) registerAt(ctx context.Context, at hosted.Located, c capture, state sinkState, r feed.Registration) (_ archive.Time, err error) {
	state.Dir, state.Cluster = c.Dir, clusterID(at)
	r.Name, r.MaxBacklogBytes = c.consumer(), maxBacklogBytes
	if r.State, err = json.Marshal(state); err != nil {
		return 0, err
	}
	return s.env.Feed.At(at).Register(ctx, at.Table, r)
}

func clusterID(at hosted.Located) string { return at.Node.Catalog().State().Region.ID }

// barrier is feed.Client.Barrier for a table that may be moving.
func (s *Service) barrier(ctx context.Context, t *catalog.Table) (now archive.Time, err error) {
	err = s.atPartitions(ctx, t, func(at hosted.Located) error {
		now, err = s.env.Feed.At(at).Barrier(ctx, t)
		return err
	})
	return now, err
}

// unregister ends a capture. If it fails, the feed removes the consumer once it is not wanted.
func (s *Service) unregister(ctx context.Context, t *catalog.Table, c capture) {
	_ = within(ctx, probeTimeout, func(ctx context.Context) error { return s.env.Feed.Remove(ctx, t, c.consumer()) })
}

// parseConsumer is the inverse of capture.consumer, but yields only the ID of the table and the
// name of the directory.
func parseConsumer(tableID, consumer string) (c capture, ok bool) {
	parts := strings.Split(consumer, "/")
	if len(parts) != 3 || parts[0] != consumerKind {
		return c, false
	}
	generation, err := strconv.Atoi(parts[2])
	return capture{archive.Dir{TableID: tableID, Name: parts[1]}, generation}, err == nil
}

func (s *Service) consumerWanted(ctx context.Context, src feed.Source) (bool, error) {
	c, ok := parseConsumer(src.Table.ID, src.Consumer)
	if !ok {
		return false, nil
	}
	return s.wanted(ctx, c)
}

// wanted reports whether a capture is still in use.
func (s *Service) wanted(ctx context.Context, c capture) (bool, error) {
	t, err := s.tableByID(ctx, c.Dir.TableID)
	if err != nil {
		return false, ignore(err, ErrTableNotFound)
	}
	if !archivesTo(t, c.Dir.Name) {
		return slices.Contains(t.Holds, c.Dir.Name), nil
	}
	sum, err := s.summaries.get(ctx, c.Dir.Name)
	if err != nil {
		return true, ignore(err, ErrNotFound)
	}
	return c.Generation >= sum.Generation, nil
}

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

type sink struct {
	*Service
	source feed.Source
}

func (s *Service) openSink(_ context.Context, src feed.Source) (feed.Sink, error) {
	if s.env.Archive == nil {
		return nil, objstore.ErrNotConfigured
	}
	return sink{s, src}, nil
}

// Deliver implements feed.Sink.
func (k sink) Deliver(ctx context.Context, b *feed.Batch) ([]byte, error) {
	state, err := decodeState(b.State, b.Inherited)
	if err != nil {
		return nil, err
	}
	if state.Dir.RegionID != k.regionID() {
		// A detached copy has the original's consumers until the feed removes them.
		if wanted, err := k.consumerWanted(ctx, k.source); err != nil || !wanted {
			return b.State, err
		}
	}
	state.Gap = worseGap(state.Gap, b.Gap)
	if state.Gap == nil && len(b.Records) > 0 {
		if err := k.mayUpload(ctx, state.Dir); err != nil {
			return nil, err
		}
		changes := make([]archive.Record, len(b.Records))
		for i, r := range b.Records {
			changes[i] = archive.Record{Key: r.Key, Time: r.Millis, Item: r.New, Old: r.Old, HasOld: r.HasOld}
		}
		if state.Changes, err = k.env.Archive.AppendChanges(ctx, state.Dir, state.Changes, changes); err != nil {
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

// flush waits briefly for the changes up to a time to be uploaded. A lost registration is left for
// progress to report.
func (s *Service) flush(ctx context.Context, t *catalog.Table, c capture, until archive.Time) error {
	ctx, cancel := context.WithTimeout(ctx, archiveInterval)
	defer cancel()
	if _, err := s.env.Feed.Flush(ctx, t, c.consumer(), until); ignore(err, feed.ErrNotRegistered) != nil {
		return fmt.Errorf("wait for changes to reach the object store: %w", err)
	}
	return nil
}

func rangeOf(p *catalog.Partition) archive.Range { return archive.Range{Lo: p.Lo, Hi: p.Hi} }
