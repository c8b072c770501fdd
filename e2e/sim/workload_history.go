package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
)

const (
	// sampleEvery is how often the nodes' clocks are recorded.
	sampleEvery = 50 * time.Millisecond
	// maxAhead is more than the faults can move a majority of clocks. A single clock that is a
	// year ahead excuses nothing.
	maxAhead = 2 * time.Minute
)

// history writes to the tables and records when, so that other workloads can judge a copy that was made at
// any time. Its transactions span the ledger and the orders.
var history = &workloadKind{
	name: "history", auxiliary: true, ledger: true,
	draw: func(d *drawer) { d.plan.Backups = &BackupPlan{} },
	build: func(s *simulation) workload {
		s.rec.Backups = &BackupRecord{plan: s.plan, writes: map[traffic.Key][]write{}, seen: map[observation]time.Time{}}
		b := &backupRun{simulation: s, rec: s.rec.Backups}
		s.history = b
		return workload{setUp: b.startEarlyClients, run: b.runClients}
	},
}

// backupRun is the state of the history, which the workloads that need it share.
type backupRun struct {
	*simulation
	rec *BackupRecord
	// early is the clients that write while the other workloads are set up.
	early *sync.WaitGroup
	// since is a time from which all sources can be restored, unless they have a gap.
	since time.Time
	// baselines has the items of each source at baselineTime, once a workload has asked for them.
	baselines    map[source]map[string]string
	baselineTime time.Time
}

// startEarlyClients returns halfway through their writes, so that first snapshots have items to find and to race with.
func (b *backupRun) startEarlyClients(ctx context.Context) error {
	b.background(func() { b.sampleClocks(b.life) })
	early, stop := context.WithTimeout(b.life, 2*time.Second)
	b.early = b.startClients(early, "early")
	b.background(func() {
		defer stop()
		b.early.Wait()
	})
	return b.pause(ctx, time.Second)
}

// takeBaselines reads the sources once the early clients have finished. Nothing writes to them from then until the storm.
func (b *backupRun) takeBaselines(ctx context.Context) (err error) {
	if b.baselines != nil {
		return nil
	}
	b.early.Wait()
	time.Sleep(2 * time.Second) // for the last writes to replicate
	b.baselines = map[source]map[string]string{}
	for _, s := range b.plan.sources() {
		if b.baselines[s], err = b.scan(ctx, s); err != nil {
			return err
		}
	}
	b.baselineTime = time.Now().Truncate(time.Second)
	return nil
}

// runClients ends with the storm.
func (b *backupRun) runClients(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, b.plan.Storm)
	defer stop()
	b.log.Notef("%+v, %+v", *b.plan.Backups, b.plan.Strong)
	clients := b.startClients(ctx, "storm")
	if at := b.plan.Backups.Flood; at > 0 && loop.Sleep(ctx, at) {
		(&backupClient{rec: b.rec, region: b.Regions[0]}).flood(ctx)
	}
	clients.Wait()
}

func (b *backupRun) gapExplained(region int) bool {
	b.rec.mu.Lock()
	defer b.rec.mu.Unlock()
	return b.rec.explainsGap(region)
}

func (b *backupRun) startClients(ctx context.Context, phase string) *sync.WaitGroup {
	regions, clients := b.Regions, new(sync.WaitGroup)
	if b.options.Strong != nil {
		regions = b.replicas()
	}
	for _, r := range regions {
		for i := range min(2, b.plan.Clients) {
			random := rand.New(rand.NewPCG(b.options.Seed, uint64(0xc100+10*r.index+i)))
			c := &backupClient{Rand: random, rec: b.rec, region: r, name: fmt.Sprint(r.Name, ".", phase, i)}
			clients.Go(func() { c.run(ctx) })
		}
	}
	return clients
}

// sampleClocks records the range of the nodes' region times.
func (b *backupRun) sampleClocks(ctx context.Context) {
	var latest time.Time
	_ = b.Await(ctx, sampleEvery, func() bool {
		now := time.Now()
		times := []time.Time{now}
		for _, n := range b.nodes() {
			p := n.process()
			if p == nil {
				continue
			}
			for _, member := range p.server.Clusters().Nodes() {
				// A node that does not know the time reports the epoch, and writes nothing.
				if t := member.Now(); t.Unix() > 0 && t.Sub(now) < maxAhead {
					times = append(times, t)
				}
			}
		}
		latest = slices.MaxFunc(append(times, latest), time.Time.Compare)
		b.rec.mu.Lock()
		defer b.rec.mu.Unlock()
		b.rec.clocks = append(b.rec.clocks, clockSample{at: now, earliest: slices.MinFunc(times, time.Time.Compare), latest: latest})
		return false
	})
}
