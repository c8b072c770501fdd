package archiver

import (
	"context"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/region/backup/archive"
)

// ownHeartbeatInterval is the period at which an archive that shares its heartbeats also writes one of its own.
// It limits what is lost with the shared object, and by how much earlier releases see the archive trail.
const ownHeartbeatInterval = 10 * time.Minute

// heartbeatWriter stores the heartbeats of all idle tables in one object, so that their number does not add requests.
type heartbeatWriter struct {
	localRegion
	archive *archive.Archive
	wake    chan struct{}

	mu   sync.Mutex
	next *heartbeatBatch
}

type heartbeatBatch struct {
	manifests []*archive.Manifest
	// done is closed once err is set.
	done chan struct{}
	err  error
}

// add puts a manifest's resolved time into the next batch, and returns that.
func (w *heartbeatWriter) add(m *archive.Manifest) *heartbeatBatch {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.next == nil {
		w.next = &heartbeatBatch{done: make(chan struct{})}
		loop.Signal(w.wake)
	}
	w.next.manifests = append(w.next.manifests, m)
	return w.next
}

// run writes a batch at once, unless it has just written one.
func (w *heartbeatWriter) run(ctx context.Context) {
	for {
		select {
		case <-w.wake:
		case <-ctx.Done():
			return
		}
		w.mu.Lock()
		batch := w.next
		w.next = nil
		w.mu.Unlock()
		batch.err = within(ctx, requestTimeout, func(ctx context.Context) error { return w.write(ctx, batch) })
		close(batch.done)
		loop.Sleep(ctx, min(w.interval/4, retryInterval))
	}
}

func (w *heartbeatWriter) write(ctx context.Context, batch *heartbeatBatch) error {
	current := map[string]bool{}
	for _, t := range w.storedTables() {
		if t.PITR != nil {
			current[t.PITR.ID] = true
		}
	}
	return w.archive.WriteSharedHeartbeats(ctx, w.regionDir(), batch.manifests, func(name string) bool { return current[name] })
}

// sharesHeartbeat reports whether publish may leave a later resolved time to shareHeartbeat.
func (a *archiver) sharesHeartbeat() bool {
	return a.steady && a.line.SharesHeartbeat() && a.dir.RegionID == a.regionID() && time.Since(a.wroteAt) < ownHeartbeatInterval
}

// shareHeartbeat follows a round, and stores the resolved time that it has not. It waits for other archivers' times,
// so it must not hold one of the slots for rounds.
func (a *archiver) shareHeartbeat(ctx context.Context) error {
	m := a.unshared
	if a.unshared = nil; m == nil || a.line == nil {
		return nil
	}
	err := a.rounds.do(ctx, requestTimeout, func(ctx context.Context) error { return a.recordIntent(ctx, positionOf(m)) })
	if err != nil {
		a.line = nil
		return err
	}
	batch := a.heartbeats.add(m)
	select {
	case <-batch.done:
	case <-a.wake: // the next round is urgent
		loop.Signal(a.wake)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
	if batch.err != nil {
		return batch.err
	}
	a.resolved = m.Resolved
	return a.rounds.do(ctx, requestTimeout, func(ctx context.Context) error {
		return a.summaries.update(ctx, a.dir.Name, func(sum *summary) error {
			if sum.Intent.Epoch == m.Epoch { // otherwise a successor has written since
				sum.Resolved = m.Resolved
			}
			return nil
		})
	})
}
