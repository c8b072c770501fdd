package host

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
)

const (
	// smallSnapshot is the size up to which a snapshot may use a nearly full disk. The catalog must
	// keep working there.
	smallSnapshot = 16 << 20
	// noSpacePause is how long a group's snapshots are refused after one ran out of space midway.
	// Its size was underestimated, so the next one would fill the disk again.
	noSpacePause = time.Minute
	// savingsDoubt is how long they must fit without compression if that happens twice. The group may compress
	// less than the rest of its sender's store.
	savingsDoubt = time.Hour
	// partialLifetime is how long an interrupted snapshot is kept. Its sender gives up sooner.
	partialLifetime = 10 * time.Minute
)

// checkSpace returns an error if the rest of a snapshot would leave the disk nearly full.
func (r *snapshotReceiver) checkSpace(o offer, installer *keyspace.Installer) error {
	size := max(o.size(installer.Meta()), installer.Received())
	rest, limit := (size-installer.Received())/100*(100-o.savedPercent), engine.Tight
	if size <= smallSnapshot {
		rest, limit = 0, engine.Full
	}
	space, spaceState, err := r.engine.SpaceAfter(rest)
	if err == nil && spaceState >= limit {
		err = r.refuseForSpace(o.group, fmt.Sprintf("%d MiB are free, and about %d MiB more would leave the disk nearly full", space.Free>>20, rest>>20))
	}
	return err
}

func (r *snapshotReceiver) refuseForSpace(group cluster.GroupID, reason string) error {
	r.refusedAt.Store(group, time.Now())
	return storage.Errorf(storage.Unavailable, "not enough disk space: %s", reason)
}

// RefusedSnapshots returns the groups whose snapshots have just been refused for lack of space, and forgets
// the others. A sender keeps trying.
func (h *Host) RefusedSnapshots() (groups []cluster.GroupID) {
	for group, at := range h.receiver.refusedAt.Range {
		if time.Since(at.(time.Time)) < noSpacePause {
			groups = append(groups, group.(cluster.GroupID))
		} else {
			h.receiver.refusedAt.CompareAndDelete(group, at)
		}
	}
	slices.Sort(groups)
	return groups
}

// savedPercent is the offer's field of that name. Releases below VersionCompression cannot read it.
func (h *Host) savedPercent() uint64 {
	if h.opts.Level() < command.VersionCompression {
		return 0
	}
	return uint64(100 - 100/h.opts.Engine.Stats().CompressionRatio())
}

// partials discards interrupted snapshots that are not resumed in time, or whose space is needed.
// It is idle while there are none.
type partials struct {
	host       *Host
	woken      chan struct{}
	stop, done chan struct{}

	mu sync.Mutex
	// attempted is when each group's sender was last seen.
	attempted map[uint64]time.Time
}

func newPartials(h *Host) *partials {
	p := &partials{
		host: h, attempted: make(map[uint64]time.Time),
		woken: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{}),
	}
	for _, group := range h.registry.Suspended() {
		p.attempted[group] = time.Now()
	}
	go p.run()
	return p
}

func (p *partials) close() {
	close(p.stop)
	<-p.done
}

// suspend keeps what has arrived for the sender's next attempt, if the installer is resumable.
func (p *partials) suspend(group cluster.GroupID, installer *keyspace.Installer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	installer.Suspend()
	p.attempted[uint64(group)] = time.Now()
	loop.Signal(p.woken)
}

func (p *partials) run() {
	defer close(p.done)
	for {
		var again <-chan time.Time
		if p.expire() {
			again = time.After(diskCheckInterval)
		}
		select {
		case <-p.woken:
		case <-again:
		case <-p.stop:
			return
		}
	}
}

// expire discards what is due, and reports whether anything is left to watch.
func (p *partials) expire() bool {
	h := p.host
	_, spaceState := h.Space()
	p.mu.Lock()
	defer p.mu.Unlock()
	for group, at := range p.attempted {
		reason := "its sender has not resumed it"
		if spaceState >= engine.Tight {
			reason = "the disk is nearly full"
		} else if time.Since(at) < partialLifetime {
			continue
		}
		delete(p.attempted, group)
		if h.registry.Discard(group) {
			h.opts.Logger.Warn("discarded an incomplete snapshot", "group", group, "reason", reason)
			h.sweeps.wake()
		}
	}
	return len(p.attempted) > 0
}

// IncomingSnapshotBytes returns how much the unfinished snapshots have stored on this node.
func (h *Host) IncomingSnapshotBytes() int64 { return h.registry.IncomingBytes() }
