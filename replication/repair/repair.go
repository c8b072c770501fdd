// Package repair compares tables between regions in the background, and mends what
// differs though everything was delivered. That is what no other part of the system
// expects: a disk that lost something without a word, or a fault of this program.
//
// Of two regions, the one whose name comes first compares, at the node that leads its
// catalog. Both add up the keys and versions of their items in buckets (package machine,
// digest.go), each in its own order and at its own pace, while writes go on. So buckets
// may differ for no reason but that. In those that do, each region asks the other which of
// its states that lacks. It waits until the other has acknowledged all changes that there
// were then, asks again, reads what is still lacked anew, and ships it: part.go.
//
// A region ships here, too, only what it made itself, what the other made, and what was
// made in regions that have left: a third one is compared with each of the two. Nothing is
// ever deleted because another region does not have it. A deletion is shipped where there is
// still an item, and shipments say in which turn they were read, so what was deleted and
// forgotten does not come back.
//
// A comparison is in memory only. When another node leads the catalog, it begins anew.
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
	"github.com/roundtabledb/roundtable/replication/globaltable"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Tables is the tables of this region.
type Tables interface {
	State() *catalog.State
	// Digest adds up some items of a partition.
	Digest(ctx context.Context, p *catalog.Partition, q machine.DigestRequest) (machine.Digest, error)
	// Stored reads the state of a key, a tombstone included.
	Stored(ctx context.Context, t *catalog.Table, key []byte, consistent bool) (machine.Stored, error)
	// Progress asks all nodes of the region how far their senders are.
	Progress(ctx context.Context, globalID, remote string) ([]globaltable.Progress, error)
	// Coordinator reports whether this node is the one that compares.
	Coordinator() bool
}

// Link leads to another region.
type Link interface {
	Up() bool
	Compare(ctx context.Context, c link.Comparison) (link.Compared, error)
	Lack(ctx context.Context, states *link.Shipment) ([]int, error)
	Ship(s *link.Shipment, done func(link.Verdict, error))
}

var _ Link = (*link.Link)(nil)

// Options says what a Repairer compares.
type Options struct {
	// Self is this region.
	Self   string
	Tables Tables
	// Links are those to the other regions.
	Links map[string]Link
	// Every is how often a table is compared with each other region. Default an hour;
	// negative is never.
	Every time.Duration
	// Now is this node's clock. Default time.Now.
	Now func() time.Time
	// Logger hears of comparisons that are not complete. Default: none.
	Logger *slog.Logger
}

const (
	defaultEvery = time.Hour
	// lookEvery is how often it is looked for tables whose time has come, and retryEvery
	// the wait after a comparison that came to nothing. Both are shorter where Every is.
	lookEvery  = 10 * time.Second
	retryEvery = 5 * time.Minute
	// longAway is how long a region has to be cut off to be compared as soon as it is back.
	longAway = 10 * time.Minute
)

// Repairer compares the tables of one region with those of others. It is safe for
// concurrent use.
type Repairer struct {
	options Options
	ctx     context.Context
	cancel  context.CancelFunc
	tasks   sync.WaitGroup

	// agenda and away belong to the goroutine of run.
	agenda map[Pair]appointment
	away   map[string]time.Time // since when regions cannot be reached

	mu struct {
		sync.Mutex
		compared map[Pair]time.Time
		older    map[string]bool
		runs     map[string]*run // by table
	}
}

// Pair is a global table and another region that has it.
type Pair struct{ Region, TableID string }

// appointment is when a table is to be compared next.
type appointment struct {
	at time.Time
	// set is the replica set of the last comparison.
	set string
}

// Start begins to compare. The caller must Close.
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
	r := &Repairer{options: o, agenda: map[Pair]appointment{}, away: map[string]time.Time{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.mu.compared, r.mu.older, r.mu.runs = map[Pair]time.Time{}, map[string]bool{}, map[string]*run{}
	if o.Every > 0 {
		r.tasks.Go(r.run)
	}
	return r
}

// Close ends comparisons and waits for them. Links must be open until then.
func (r *Repairer) Close() {
	r.mu.Lock()
	r.cancel() // no more is begun
	r.mu.Unlock()
	r.tasks.Wait()
}

func (r *Repairer) run() {
	ticker := time.NewTicker(min(lookEvery, r.options.Every))
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			r.look(time.Now())
		case <-r.ctx.Done():
			return
		}
	}
}

// look compares the tables whose time has come, one after the other.
func (r *Repairer) look(now time.Time) {
	back := r.back(now)
	s := r.options.Tables.State()
	r.forget(s)
	if !r.options.Tables.Coordinator() {
		clear(r.agenda)
		return
	}
	for _, name := range s.TableNames() {
		t := s.Tables[name]
		for _, region := range t.Global.Others(r.options.Self) {
			p := Pair{region, t.Global.ID}
			switch {
			case region < r.options.Self: // it compares
			case !r.comparable(t, region) || !r.options.Links[region].Up():
			case r.due(p, t.Global.Set(), back[region], now):
				r.keep(p, t)
			}
		}
	}
}

// forget drops what is known of tables and replicas that are gone.
func (r *Repairer) forget(s *catalog.State) {
	there := map[Pair]bool{}
	for _, t := range s.Tables {
		for _, region := range t.Global.Others(r.options.Self) {
			there[Pair{region, t.Global.ID}] = true
		}
	}
	maps.DeleteFunc(r.agenda, func(p Pair, _ appointment) bool { return !there[p] })
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.compared, func(p Pair, _ time.Time) bool { return !there[p] })
}

// back is the regions that can be reached again after they were away for long.
func (r *Repairer) back(now time.Time) map[string]bool {
	back := map[string]bool{}
	for region, l := range r.options.Links {
		since, away := r.away[region]
		switch {
		case !l.Up() && !away:
			r.away[region] = now
		case l.Up() && away:
			back[region] = now.Sub(since) >= min(longAway, r.options.Every)
			delete(r.away, region)
		}
	}
	return back
}

// comparable reports whether a table can be compared with a region now.
func (r *Repairer) comparable(t *catalog.Table, region string) bool {
	return t.Status == catalog.Active && t.Global.Settled(r.options.Self) && r.options.Links[region] != nil && !slices.Contains(t.Paused, region)
}

// due reports whether a table is to be compared now: after a while, and as soon as others
// share it than before, or the region is back. Tables that this node has not met yet are
// spread over the while.
func (r *Repairer) due(p Pair, set string, back bool, now time.Time) bool {
	next, ok := r.agenda[p]
	switch {
	case !ok:
		h := fnv.New32a()
		h.Write([]byte(p.Region + p.TableID))
		next = appointment{at: now.Add(r.options.Every / 64 * time.Duration(h.Sum32()%64)), set: set}
	case back || next.set != set:
		next = appointment{at: now, set: set}
	}
	r.agenda[p] = next
	return !now.Before(next.at)
}

// keep keeps an appointment, and makes the next one.
func (r *Repairer) keep(p Pair, t *catalog.Table) {
	next := r.options.Every
	_, err := r.compare(r.ctx, t, p.Region, func(int) {})
	if err != nil {
		next = min(next, retryEvery)
		if r.ctx.Err() == nil && !errors.Is(err, link.ErrOlder) {
			r.options.Logger.Debug("repair: failed to compare a table, will retry", "table", t.Name, "remote_region", p.Region, "error", err)
		}
	}
	r.agenda[p] = appointment{at: time.Now().Add(next), set: t.Global.Set()}
}

// Compared is when tables were last compared by this node, all of them.
func (r *Repairer) Compared() map[Pair]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.mu.compared)
}

// Older is the regions that cannot be compared, as they run an older version.
func (r *Repairer) Older() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.mu.older))
}

// note keeps what became of a comparison.
func (r *Repairer) note(p Pair, err error) {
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
