package strong

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
)

const (
	// archiverTimeout bounds each call of the Archiver. Fenced requests wait longer than this.
	archiverTimeout = 5 * time.Second
	// A move waits up to maxArchiveWait for backups, and is reported as stalled after quietArchiveWait.
	maxArchiveWait, quietArchiveWait = 10 * time.Minute, 15 * time.Second
	// maxBacklogChecks limits the checks in a row that destinations must pass before a cut-over.
	maxBacklogChecks = 10
)

// ErrBacklog is an error of an Archiver that keeps a table in its partitions. A move waits without a limit,
// because the operator can give the backlog up.
var ErrBacklog = errors.New("a destination has not sent its backlog")

// Archiver follows the changes of the region's tables. See docs/design/backups.md.
type Archiver interface {
	// CatchUp returns once the changes made so far have been archived.
	CatchUp(ctx context.Context, t *catalog.Table) error
	// HandOver archives the last changes of partitions that are fenced, and continues in those that
	// are about to replace them. It may be repeated.
	HandOver(ctx context.Context, t *catalog.Table, from, to hosted.Located) error
}

// archives calls an optional Archiver.
type archives struct {
	site
	archiver Archiver
}

func (a archives) catchUp(ctx context.Context, t *catalog.Table) error {
	if a.archiver == nil || !t.Held() && !t.HasDestinations() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, archiverTimeout)
	defer cancel()
	return a.archiver.CatchUp(ctx, t)
}

// handOver returns an error if the switch would cost a destination its changes. The caller must then give the
// cut-over up, because clients are waiting. Any other failure costs a gap in the archive and stops nothing.
func (a archives) handOver(ctx context.Context, t *catalog.Table, from, to hosted.Located) error {
	if a.archiver == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, archiverTimeout)
	defer cancel()
	err := a.archiver.HandOver(ctx, t, from, to)
	// t may be older than a destination.
	if now, ok := a.state().TableByID(t.ID); ok && now.HasDestinations() && errors.Is(err, ErrBacklog) {
		return err
	}
	if err != nil {
		a.logger.Warn("failed to continue backups in a table's new partitions", "table", t.Name, "error", err)
	}
	return nil
}

// awaitArchives delays the start of a move while that would cost a backup or a backlog: this region is
// behind, or a deleted replica is still being archived. Clients are served meanwhile.
func (mv *mover) awaitArchives(ctx context.Context, t *catalog.Table) {
	reported := false
	for began := time.Now(); ctx.Err() == nil; {
		err := mv.archivesReady(ctx, t)
		if err == nil || time.Since(began) >= maxArchiveWait && !errors.Is(err, ErrBacklog) {
			return
		}
		if !reported && time.Since(began) > quietArchiveWait {
			reported = true
			mv.reportMove(ctx, t, func(m *catalog.Move) { m.Stalled = fmt.Sprintf("%.300s", err) })
		}
		loop.Sleep(ctx, pollInterval)
	}
}

func (mv *mover) archivesReady(ctx context.Context, t *catalog.Table) error {
	now, ok := mv.state().TableByID(t.ID)
	shared := mv.nodes.Stored(t)
	if !ok || shared == nil {
		return nil // the next step reports it
	}
	err := mv.archives.catchUp(ctx, now)
	if i := slices.IndexFunc(t.Moving().Replicas, shared.HeldBy); i >= 0 && !errors.Is(err, ErrBacklog) {
		return fmt.Errorf("waiting for region %s to back up its replica, or to send its last changes", t.Moving().Replicas[i])
	}
	return err
}

// backlogCheck delays the cut-over of one attempt while a destination is behind.
type backlogCheck struct {
	*mover
	table  *catalog.Table
	from   hosted.Located
	passed int
	// stalled is why the last check failed, or empty.
	stalled string
}

// sent needs one more success in a row with each attempt, because a failed cut-over costs a pause and another copy.
func (c *backlogCheck) sent(ctx context.Context) bool {
	now, ok := c.state().TableByID(c.table.ID)
	if c.stalled = ""; !ok || !now.HasDestinations() {
		return true
	}
	err := c.archives.catchUp(ctx, now)
	if !errors.Is(err, ErrBacklog) {
		c.passed++
		return c.passed >= min(c.table.Moving().Attempt, maxBacklogChecks)
	}
	c.passed, c.stalled = 0, fmt.Sprintf("%.300s", err)
	if now.Moving() != nil && now.Moving().Stalled == "" {
		c.reportMove(ctx, c.table, func(m *catalog.Move) { m.Stalled = c.stalled })
	}
	// The wait has no limit, and a deposed coordinator may have set a fence late. The next check tries again.
	_ = liftMoveFences(ctx, c.table.Moving(), c.from)
	return false
}
