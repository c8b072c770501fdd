package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"
)

// BackupPlan is the part of a Plan that runs with the workload "history" have, such as those with backups.
type BackupPlan struct {
	// Encrypt gives the nodes a key for their disks and the archive.
	Encrypt bool
	// During is how many restores and backups begin in the storm, and After how many restores
	// follow it, besides one to the latest time.
	During, After int
	// Flood, if positive, is when the first region gets more changes than a full disk may keep.
	Flood time.Duration
}

// The faults of disk space, and of the object store.
const (
	DiskFull   Kind = "disk full"
	DisksFull  Kind = "all disks full in"
	DisksFreed Kind = "disks freed in"

	StoreDown  Kind = "object store down for"
	StoreSlow  Kind = "object store slow for"
	StoreLossy Kind = "object store loses responses to"
	StoreUp    Kind = "object store healthy for"
)

var storeFaults = []Kind{StoreDown, StoreSlow, StoreLossy}

// backupStorm is long enough for a first snapshot and several segments.
const backupStorm = 35 * time.Second

// DrawBackups makes the plan of a seed for a run with backups. It has the faults of Draw or, for
// every third seed, of DrawStrong, and adds full disks and faults of the object store.
func DrawBackups(seed uint64, storm time.Duration) Plan {
	storm = cmp.Or(storm, backupStorm)
	p := Draw(seed, storm)
	if seed%3 == 0 {
		p = DrawStrong(seed/3, storm)
		p.Seed = seed
	}
	d := drawer{Rand: rand.New(rand.NewPCG(seed, 0xbac0)), plan: &p}
	p.Backups = &BackupPlan{Encrypt: d.IntN(2) == 0, During: 6, After: 4}
	p.Partitions++ // so that transactions span partitions
	for range d.IntN(4) {
		e := Event{At: upTo(d.Rand, p.Storm), Kind: storeFaults[d.IntN(len(storeFaults))], Region: d.region()}
		e.Amount = upTo(d.Rand, 5*time.Second)
		d.during(e, StoreUp)
	}
	if d.IntN(3) == 0 {
		d.during(Event{At: upTo(d.Rand, p.Storm), Kind: []Kind{DiskFull, DisksFull}[d.IntN(2)], Region: d.region(), Node: d.node()}, DisksFreed)
	}
	if d.IntN(4) == 0 && p.Strong == nil {
		p = p.WithFlood(d.early())
	}
	slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return p
}

// floodLasts exceeds the time that a consumer gets to reduce its backlog.
const floodLasts = 38 * time.Second

// WithFlood adds events, which the caller must sort, that make the first region drop its journal:
// changes pile up while the object store is down, and then the disks fill.
func (p Plan) WithFlood(at time.Duration) Plan {
	p.Backups.Flood = at
	p.Events = append(p.Events,
		Event{At: at, Kind: StoreDown}, Event{At: at + 3*time.Second, Kind: DisksFull},
		Event{At: at + floodLasts, Kind: DisksFreed}, Event{At: at + floodLasts, Kind: StoreUp},
	)
	p.Storm = max(p.Storm, at+floodLasts+5*time.Second)
	return p
}

// during adds an event and its end.
func (d *drawer) during(e Event, end Kind) {
	d.add(e, Event{At: min(e.At+d.length(), d.plan.Storm), Kind: end, Region: e.Region})
}

// has reports whether the plan has an event of one of some kinds.
func (p *Plan) has(kinds ...Kind) bool {
	return slices.ContainsFunc(p.Events, func(e Event) bool { return slices.Contains(kinds, e.Kind) })
}

// mayLoseChanges reports whether a fault of the plan can interrupt a region's archive. Crashes,
// partitions and outages of the object store must not.
func (p *Plan) mayLoseChanges(region int) bool {
	if p.Backups.Flood > 0 && region == 0 {
		return true
	}
	return p.has(Convert, DeleteReplicas) || slices.ContainsFunc(p.Events, func(e Event) bool {
		return e.Kind == PutBack && (e.Region == region || p.Strong != nil)
	})
}

// source is a table of a region that is backed up.
type source struct {
	region int
	table  string
}

// sources lists the tables of the first two regions that exist throughout the run.
func (p *Plan) sources() (all []source) {
	for region := range min(2, p.Regions) {
		moves := slices.ContainsFunc(p.Events, func(e Event) bool {
			return (e.Kind == JoinEvent || e.Kind == Leave) && e.Region == region ||
				(e.Kind == Convert || e.Kind == DeleteReplicas) && region > 0
		})
		if p.Strong == nil && (region == 0 || !p.combined) {
			all = append(all, source{region, Ledger})
		}
		if !moves {
			all = append(all, source{region, p.sharedTable()})
		}
	}
	return all
}

func (p *Plan) sharedTable() string {
	if p.Strong != nil {
		return Accounts
	}
	return Orders
}
