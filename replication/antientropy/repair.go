// Package antientropy implements anti-entropy repair between regions. It fixes differences that
// remain after all changes were delivered, such as silent data loss on a disk or the
// effects of a bug.
//
// For each pair of regions, the one whose name sorts first runs the comparison on its
// catalog leader. Both regions hash their keys and versions into buckets (machine.Digest).
// They scan independently while writes continue, so a differing bucket does not prove
// damage. For those buckets, each region asks which of its item states the other lacks
// (scan.go). It waits until the other has acknowledged all changes up to that point, asks
// again, then rereads and sends what is still missing (resend.go).
//
// A region sends only states written by one of the pair or by a removed region; a third
// region is compared with each of the two. An item is never deleted just because another
// region lacks it. A tombstone is sent only where the item is still live. Batches carry the
// tombstone GC round in which they were read, so they cannot resurrect an item whose
// tombstone was collected.
//
// An evacuation uses the same steps to pass on the writes of third regions (relay.go).
//
// Replicas with the same hash seed do all this for one short key range at a time, so that few
// writes fall between their scans (compare_range.go). Tables are compared in time slices (schedule.go), and a new
// catalog leader resumes long comparisons (store.go).
package antientropy

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Tables gives access to this region's tables.
type Tables interface {
	State() *catalog.State
	// Digest computes checksums over a range of a partition.
	Digest(ctx context.Context, p *catalog.Partition, q machine.DigestRequest) (machine.Digest, error)
	// Stored reads the state of a key, a tombstone included.
	Stored(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (layout.Record, error)
	// Progress collects the status of the senders on all nodes of the region.
	Progress(ctx context.Context, globalID, remote string) ([]globaltable.Progress, error)
	// Coordinator reports whether this node runs the region's comparisons.
	Coordinator() bool
	// VerifiedState reads a key from a peer whose items match their counts.
	VerifiedState(ctx context.Context, t *catalog.Table, key []byte) (layout.Record, error)
	// LoadPasses returns the positions of long comparisons by key. They are kept for the region's next coordinator.
	LoadPasses(ctx context.Context) (map[string][]byte, error)
	// SavePass stores a record of up to 256 KiB for a time, or deletes it if it is nil.
	SavePass(ctx context.Context, key string, record []byte, keep time.Duration) error
}

// Link is the connection to a remote region.
type Link interface {
	Up() bool
	Compare(ctx context.Context, c link.Comparison) (link.Compared, error)
	Lack(ctx context.Context, states *link.Shipment) ([]int, error)
	Ship(s *link.Shipment, done func(link.Verdict, error))
}

var _ Link = (*link.Link)(nil)

// Options configures a Repairer.
type Options struct {
	// Self is this region.
	Self   string
	Tables Tables
	// Links holds the link to each remote region.
	Links map[string]Link
	// LinkedRegions and Link, if set, replace Links with a set that can change. Link must not
	// return nil, even for a region that is no longer linked.
	LinkedRegions func() []string
	Link          func(region string) Link
	// Every is how often a table is compared with each other region. Default an hour;
	// negative is never.
	Every time.Duration
	// Pace returns what a scan calls between its steps. Default: it works a quarter of the time.
	Pace func(context.Context) (pause func() error)
	// Now is this node's clock. Default time.Now.
	Now func() time.Time
	// Logger receives failed comparisons. Default: none.
	Logger *slog.Logger
}

const (
	defaultEvery = time.Hour
	// scheduleInterval is how often the schedule is checked, and retryEvery the wait after a failed
	// comparison. Options.Every caps both.
	scheduleInterval = 10 * time.Second
	retryEvery       = 5 * time.Minute
	// longOutage is how long a region must be unreachable to be compared as soon as it reconnects.
	longOutage = 10 * time.Minute
)

// Repairer compares the tables of one region with those of others. It is safe for
// concurrent use.
type Repairer struct {
	options Options
	ctx     context.Context
	cancel  context.CancelFunc
	tasks   sync.WaitGroup

	// Only run uses these.
	schedule            map[Pair]*scheduleEntry
	downSince           map[string]time.Time // by region
	resumed, storeFails bool

	mu struct {
		sync.Mutex
		compared  map[Pair]time.Time
		comparing map[Pair]float64
		runs      map[string]*verification // by table
	}
}

// Pair is a global table and another region that has it.
type Pair struct{ Region, TableID string }

// Start starts background repair. The caller must call Close.
func Start(o Options) *Repairer {
	if o.Every == 0 {
		o.Every = defaultEvery
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Link == nil {
		o.LinkedRegions = func() []string { return slices.Collect(maps.Keys(o.Links)) }
		o.Link = func(region string) Link { return o.Links[region] }
	}
	r := &Repairer{options: o, schedule: map[Pair]*scheduleEntry{}, downSince: map[string]time.Time{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.mu.compared, r.mu.runs = map[Pair]time.Time{}, map[string]*verification{}
	if o.Every > 0 {
		r.tasks.Go(r.run)
	}
	return r
}

// Close ends comparisons and waits for them. Links must be open until then.
func (r *Repairer) Close() {
	r.mu.Lock()
	r.cancel() // under mu, so that no new task starts
	r.mu.Unlock()
	r.tasks.Wait()
}

// prune drops the state of deleted tables and replicas.
func (r *Repairer) prune(s *catalog.State) {
	current := map[Pair]bool{}
	for _, t := range s.Tables {
		for _, region := range t.Global.Others(r.options.Self) {
			current[Pair{region, t.Global.ID}] = true
		}
	}
	maps.DeleteFunc(r.schedule, func(p Pair, _ *scheduleEntry) bool { return !current[p] })
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.compared, func(p Pair, _ time.Time) bool { return !current[p] })
}

// reconnected returns the regions that have just recovered from a long outage.
func (r *Repairer) reconnected(now time.Time) map[string]bool {
	back := map[string]bool{}
	regions := r.options.LinkedRegions()
	maps.DeleteFunc(r.downSince, func(region string, _ time.Time) bool { return !slices.Contains(regions, region) })
	for _, region := range regions {
		l := r.options.Link(region)
		since, away := r.downSince[region]
		switch {
		case !l.Up() && !away:
			r.downSince[region] = now
		case l.Up() && away:
			back[region] = now.Sub(since) >= min(longOutage, r.options.Every)
			delete(r.downSince, region)
		}
	}
	return back
}

// comparable reports whether a table can be compared with a region now.
func (r *Repairer) comparable(t *catalog.Table, region string) bool {
	return t.Status == catalog.Active && t.Global.Settled(r.options.Self) &&
		slices.Contains(r.options.LinkedRegions(), region) && !slices.Contains(t.Paused, region)
}

// Comparing returns the progress, from 0 to 1, of the scheduled comparisons that this node is running.
func (r *Repairer) Comparing() map[Pair]float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.mu.comparing)
}

// Compared returns when this node last completed a comparison of each pair.
func (r *Repairer) Compared() map[Pair]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.mu.compared)
}

// recordCompared records that a comparison has completed.
func (r *Repairer) recordCompared(p Pair) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.compared[p] = r.options.Now()
}
