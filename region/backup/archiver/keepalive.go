package archiver

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	keepAliveInterval = 15 * time.Second
	// keepAliveTimeout lets a running region miss one keep-alive, and be slow with the next.
	keepAliveTimeout = 40 * time.Second
)

// keepAlive tells a restart from a copy of the disks sooner than archives with a long interval can. The
// catalog's leader replaces a token in the store, and records each in the system table first. A copy is older
// than its processes, so after keepAliveTimeout they find a token that they have no record of.
type keepAlive struct {
	localRegion
	archive  *archive.Archive
	presence records[presence]
	owner    *ownerGuard
	health   *healthTracker

	// alone says that this process has run for keepAliveTimeout, and has never seen another history's token.
	alone atomic.Bool
	// archiving says that this process has written an archive.
	archiving atomic.Bool
	sawOther  bool
}

func (k *keepAlive) enabled() bool {
	return k.interval > objstore.DefaultPITRInterval && k.catalog().State().Region.Level >= command.VersionArchiveKeepAlive
}

// run also wakes when the timeout ends, so that of two processes that wait, the older goes first.
func (k *keepAlive) run(ctx context.Context) {
	schedule := loop.Pauses(ctx, func() time.Duration {
		if left := keepAliveTimeout - time.Since(k.owner.started); left > 0 {
			return min(keepAliveInterval, left)
		}
		return keepAliveInterval
	})
	k.health.maintain(ctx, schedule, "write the region's keep-alive", func(ctx context.Context) error {
		if !k.enabled() || !slices.ContainsFunc(k.storedTables(), func(t *catalog.Table) bool { return t.PITR != nil }) {
			return nil
		}
		return within(ctx, keepAliveInterval, k.renew)
	})
}

// renew replaces the token, unless this process may belong to a copy.
func (k *keepAlive) renew(ctx context.Context) error {
	waited := time.Since(k.owner.started) >= keepAliveTimeout
	// The record is read second, so it covers every write of this history that the store can show.
	stored, err := k.archive.ReadKeepAlive(ctx, k.regionDir())
	if err != nil {
		return err
	}
	p, err := k.presence.get(ctx, presenceKey)
	if ignore(err, ErrNotFound) != nil {
		return err
	}
	k.sawOther = k.sawOther || stored != 0 && (err != nil || !slices.Contains(p.KeepAlives, stored))
	k.alone.Store(waited && !k.sawOther)
	if !k.alone.Load() && !k.archiving.Load() || k.owner.mayWrite(ctx) != nil {
		return nil // the archivers report a conflict
	}
	next := rand.Int64() | 1
	if _, err := k.presence.upsert(ctx, presenceKey, func(p *presence) { p.KeepAlives, p.Announced = []int64{stored, next}, true }); err != nil {
		return err
	}
	return k.archive.WriteKeepAlive(ctx, k.regionDir(), next)
}
