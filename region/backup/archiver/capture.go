package archiver

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/backup/archive"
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

// captureManager registers captures, reads their progress, and hands them over when a table's
// partitions are replaced.
type captureManager struct {
	localRegion
	clusters      func() hosted.List
	feed          *feed.Runner
	summaries     records[summary]
	handovers     records[handovers]
	handoverParts records[handoverPart]
}

// register starts a capture with old images, which let its first snapshot serve the returned time.
// That time is above after.
func (m *captureManager) register(ctx context.Context, t *catalog.Table, c capture, after archive.Time) (start archive.Time, err error) {
	err = m.atPartitions(ctx, t, func(at hosted.Located) error {
		start, err = m.registerAt(ctx, at, c, sinkState{}, feed.Registration{OldImages: true, AfterMillis: after})
		return err
	})
	return start, err
}

func (m *captureManager) registerAt(ctx context.Context, at hosted.Located, c capture, state sinkState, r feed.Registration) (_ archive.Time, err error) {
	state.Dir, state.Cluster = c.Dir, clusterID(at)
	r.Name, r.MaxBacklogBytes = c.consumer(), maxBacklogBytes
	if r.State, err = json.Marshal(state); err != nil {
		return 0, err
	}
	return m.feed.At(at).Register(ctx, at.Table, r)
}

func clusterID(at hosted.Located) string { return at.Node.Catalog().State().Region.ID }

// barrier is feed.Client.Barrier for a table that may be moving.
func (m *captureManager) barrier(ctx context.Context, t *catalog.Table) (now archive.Time, err error) {
	err = m.atPartitions(ctx, t, func(at hosted.Located) error {
		now, err = m.feed.At(at).Barrier(ctx, t)
		return err
	})
	return now, err
}

// unregister ends a capture. If it fails, the feed removes the consumer once it is not wanted.
func (m *captureManager) unregister(ctx context.Context, t *catalog.Table, c capture) {
	_ = within(ctx, probeTimeout, func(ctx context.Context) error { return m.feed.Remove(ctx, t, c.consumer()) })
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

func (m *captureManager) consumerWanted(ctx context.Context, src feed.Source) (bool, error) {
	c, ok := parseConsumer(src.Table.ID, src.Consumer)
	if !ok {
		return false, nil
	}
	return m.wanted(ctx, c)
}

// wanted reports whether a capture is still in use.
func (m *captureManager) wanted(ctx context.Context, c capture) (bool, error) {
	t, err := m.tableByID(ctx, c.Dir.TableID)
	if err != nil {
		return false, ignore(err, ErrTableNotFound)
	}
	if !archivesTo(t, c.Dir.Name) {
		return slices.Contains(t.Holds, c.Dir.Name), nil
	}
	sum, err := m.summaries.get(ctx, c.Dir.Name)
	if err != nil {
		return true, ignore(err, ErrNotFound)
	}
	return c.Generation >= sum.Generation, nil
}

// flush waits briefly for the changes up to a time to be uploaded. A lost registration is left for
// progress to report.
func (m *captureManager) flush(ctx context.Context, t *catalog.Table, c capture, until archive.Time) error {
	ctx, cancel := context.WithTimeout(ctx, retryInterval)
	defer cancel()
	if _, err := m.feed.Flush(ctx, t, c.consumer(), until); ignore(err, feed.ErrNotRegistered) != nil {
		return fmt.Errorf("wait for changes to reach the object store: %w", err)
	}
	return nil
}
