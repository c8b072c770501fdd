// Package integrity detects corrupt data. It schedules the scrub of a node's files, compares the peers
// of its groups, takes outvoted peers out of service, and runs both checks across a cluster on demand.
//
// A comparison needs no log command. The leader picks a log index and asks each voter to hash its
// state at exactly that index. For an idle group that is the applied index, so nothing is logged and
// a hibernating group stays asleep. The leader then tells each voter the outcome. Every peer thus
// knows when its group was last compared, and any of them asks the leader when it is due again.
package integrity

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// Options configures a Checker.
type Options struct {
	ID cluster.NodeID
	// Dir holds the file with the times of the checks and their findings. It is empty for a node in memory.
	Dir string
	// ScrubEvery and CompareEvery are 0 for a check that runs only on demand.
	ScrubEvery, CompareEvery time.Duration

	Catalog   *catalog.Catalog
	Host      *host.Host
	Events    cluster.EventFunc
	Transport *transport.Transport
	// Peer returns the local peer of a group in the catalog.
	Peer func(cluster.GroupID) (*group.Group, bool)
	// Scrub verifies the node's files, which hold about ScrubBytes. Damage lists what was found in them.
	Scrub      func(ctx context.Context, from engine.VerifyPosition, progress func(bytes int64), reached func(engine.VerifyPosition)) error
	ScrubBytes func() int64
	Damage     func() []finding.Finding
	Now        func() time.Time
	Budget     *background.Budget
	// Go starts a goroutine that the node cancels and waits for when it closes.
	Go     func(func(context.Context))
	Logger *slog.Logger
}

// Checker runs the integrity checks of one node. It is safe for concurrent use.
type Checker struct {
	opts                        Options
	scrubs, comparisons, counts *queue
	// paceBackups, if set, paces the counts for backups.
	paceBackups atomic.Pointer[func(context.Context) func() error]
	// found wakes the loop that follows up on findings.
	found chan struct{}
	// saving serializes writes of the file. saved is its content.
	saving sync.Mutex
	saved  []byte

	mu    sync.Mutex
	state state
	// hashes are the comparisons in which this node's peers take part.
	hashes map[cluster.GroupID]*hashJob
	// cleared are the peers that have been counted for a backup.
	cleared map[cluster.GroupID]clearance
	// attempts are the groups whose last comparison was incomplete.
	attempts map[cluster.GroupID]attempt
	// scrub and pass hold the progress of the scrub and of the background comparisons.
	scrub, pass status.Check
	// scrubRetry is the earliest time for another scrub after one has failed.
	scrubRetry time.Time
	// started is when Run began.
	started time.Time
}

// New returns a Checker with the state that the node has saved.
func New(o Options) *Checker {
	c := &Checker{
		opts: o, found: make(chan struct{}, 1),
		hashes: map[cluster.GroupID]*hashJob{}, attempts: map[cluster.GroupID]attempt{},
		cleared: map[cluster.GroupID]clearance{},
	}
	c.scrubs, c.comparisons, c.counts = newQueue(c.runScrub), newQueue(c.runComparison), newQueue(c.runCount)
	c.load()
	if p := c.state.Scrubbing; p != nil {
		c.scrub.Done, c.scrub.Total = p.Read, max(p.Read, o.ScrubBytes())
	} else {
		c.scrub.Done, c.scrub.Total = c.state.ScrubbedBytes, c.state.ScrubbedBytes
	}
	c.restoreMismatches()
	return c
}

// Run performs the scheduled and the requested checks until ctx ends.
func (c *Checker) Run(ctx context.Context) {
	c.mu.Lock()
	c.started = time.Now()
	c.mu.Unlock()
	c.trackGroups(true)
	c.recordWithheldPeers()
	var wg sync.WaitGroup
	for _, loop := range []func(context.Context){
		c.scrubs.serve, c.counts.serve, c.comparisons.serve, c.scheduleScrubs, c.scheduleComparisons, c.followUp, c.watchCounts,
	} {
		wg.Go(func() { loop(ctx) })
	}
	wg.Wait()
	c.save()
}

// pace returns the function that a check of a peer's view calls between short pieces of work.
func (c *Checker) pace(ctx context.Context, g *group.Group) (pause func() error) {
	return c.opts.Budget.StartUrgent(ctx, background.Integrity, background.LocalSlice, g.Machine().ViewUrgency)
}

func (c *Checker) running() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.started.IsZero()
}
