// Package repair implements anti-entropy repair between regions. It fixes differences that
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
// Progress is kept in memory. A new catalog leader starts over.
package repair

import (
	"context"
	"errors"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Tables gives access to this region's tables.
type Tables interface {
	State() *catalog.State
	// Digest computes checksums over a range of a partition.
	Digest(ctx context.Context, p *catalog.Partition, q machine.DigestRequest) (machine.Digest, error)
	// Stored reads the state of a key, a tombstone included.
	Stored(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (machine.Stored, error)
	// Progress collects the status of the senders on all nodes of the region.
	Progress(ctx context.Context, globalID, remote string) ([]globaltable.Progress, error)
	// Coordinator reports whether this node runs the region's comparisons.
	Coordinator() bool
}

// CheckedTables is an optional extension of Tables.
type CheckedTables interface {
	// VerifiedState reads a key from a peer whose items match their counts.
	VerifiedState(ctx context.Context, t *catalog.Table, key []byte) (machine.Stored, error)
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

	// Only run uses schedule and downSince.
	schedule  map[Pair]scheduleEntry
	downSince map[string]time.Time // by region

	mu struct {
		sync.Mutex
		compared map[Pair]time.Time
		older    map[string]bool
		runs     map[string]*verification // by table
	}
}

// Pair is a global table and another region that has it.
type Pair struct{ Region, TableID string }

// scheduleEntry is the next comparison of a Pair.
type scheduleEntry struct {
	at time.Time
	// set is the replica set of the last comparison.
	set string
}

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
	r := &Repairer{options: o, schedule: map[Pair]scheduleEntry{}, downSince: map[string]time.Time{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.mu.compared, r.mu.older, r.mu.runs = map[Pair]time.Time{}, map[string]bool{}, map[string]*verification{}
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

func (r *Repairer) run() {
	for duty.Sleep(r.ctx, min(scheduleInterval, r.options.Every)) {
		r.runDue(time.Now())
	}
}

// runDue runs the comparisons that are due, one at a time.
func (r *Repairer) runDue(now time.Time) {
	back := r.reconnected(now)
	s := r.options.Tables.State()
	r.prune(s)
	if !r.options.Tables.Coordinator() {
		clear(r.schedule)
		return
	}
	for _, name := range s.TableNames() {
		t := s.Tables[name]
		for _, region := range t.Global.Others(r.options.Self) {
			p := Pair{region, t.Global.ID}
			switch {
			case region < r.options.Self: // the remote region runs this comparison
			case !r.comparable(t, region) || !r.options.Link(region).Up():
			case r.due(p, t.Global.Set(), back[region], now):
				r.runScheduled(p, t)
			}
		}
	}
}

// prune drops the state of deleted tables and replicas.
func (r *Repairer) prune(s *catalog.State) {
	there := map[Pair]bool{}
	for _, t := range s.Tables {
		for _, region := range t.Global.Others(r.options.Self) {
			there[Pair{region, t.Global.ID}] = true
		}
	}
	maps.DeleteFunc(r.schedule, func(p Pair, _ scheduleEntry) bool { return !there[p] })
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.compared, func(p Pair, _ time.Time) bool { return !there[p] })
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

// due reports whether to compare a table now: the interval has elapsed, the replica set has
// changed, or the region has reconnected. First comparisons are spread over the interval.
func (r *Repairer) due(p Pair, set string, back bool, now time.Time) bool {
	next, ok := r.schedule[p]
	switch {
	case !ok:
		h := fnv.New32a()
		h.Write([]byte(p.Region + p.TableID))
		next = scheduleEntry{at: now.Add(r.options.Every / 64 * time.Duration(h.Sum32()%64)), set: set}
	case back || next.set != set:
		next = scheduleEntry{at: now, set: set}
	}
	r.schedule[p] = next
	return !now.Before(next.at)
}

// runScheduled runs a comparison and schedules the next.
func (r *Repairer) runScheduled(p Pair, t *catalog.Table) {
	next := r.options.Every
	_, err := r.compare(r.ctx, t, p.Region, func(int) {})
	if err != nil {
		next = min(next, retryEvery)
		if r.ctx.Err() == nil && !errors.Is(err, link.ErrOlder) {
			r.options.Logger.Debug("repair: failed to compare a table, will retry", "table", t.Name, "remote_region", p.Region, "error", err)
		}
	}
	r.schedule[p] = scheduleEntry{at: time.Now().Add(next), set: t.Global.Set()}
}

// Compared returns when this node last completed a comparison of each pair.
func (r *Repairer) Compared() map[Pair]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.mu.compared)
}

// Older lists the regions whose release does not support comparisons.
func (r *Repairer) Older() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.mu.older))
}

// recordOutcome records the outcome of a comparison.
func (r *Repairer) recordOutcome(p Pair, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.mu.compared[p] = r.options.Now()
		delete(r.mu.older, p.Region)
	case errors.Is(err, link.ErrOlder):
		r.mu.older[p.Region] = true
	}
}
