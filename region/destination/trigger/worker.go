package trigger

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/raft/dispatch"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const (
	// A checkpoint follows progress after checkpointInterval, or after busyInterval if it covers
	// busyRecords. That bounds both the added log entries and the duplicates after a crash.
	checkpointInterval = 5 * time.Second
	busyInterval       = time.Second
	busyRecords        = 1000
	// handoverTimeout bounds the last checkpoint of a worker that is stopped.
	handoverTimeout = 500 * time.Millisecond
	// logInterval separates the warnings of a shard that keeps losing records, or a mapping that keeps failing.
	logInterval = time.Minute
)

// errStopped ends a worker whose cursor is gone, or whose peer has lost its leadership.
var errStopped = errors.New("this node no longer delivers the partition")

// assignment is a partition that this node delivers for a mapping.
type assignment struct {
	workerID
	hosted.Located
	partition *catalog.Partition
}

// worker delivers one partition for one mapping. It runs the lanes, and commits their position.
type worker struct {
	assignment
	service *Service
	// source has what never changes of the mapping.
	source *record
	logger *slog.Logger
	stop   context.CancelFunc
	// spans are the stream's shards in the partition.
	spans []span
	// progress wakes the checkpointer.
	progress chan struct{}

	mu struct {
		sync.Mutex
		// All records before floor are handled or lost. Those of the lanes may be further.
		floor     uint64
		lanes     []*lane
		committed uint64
		// unloggedLoss is the number of records lost since lossLogged.
		unloggedLoss uint64
		lossLogged   time.Time
	}
}

func newWorker(s *Service, a assignment) *worker {
	r := a.mapping.config.Load().record
	return &worker{
		assignment: a, service: s, source: r, progress: make(chan struct{}, 1),
		logger: s.opts.Logger.With("mapping", r.UUID, "table", r.Table, "group", a.partition.Group),
	}
}

// Run returns when the partition is finished or something fails. The scheduler then starts another
// worker if one is needed.
func (w *worker) Run(ctx context.Context) {
	ctx, w.stop = context.WithCancel(ctx)
	defer w.stop()
	err := w.ensureCursor(ctx)
	if err == nil {
		err = w.deliver(ctx)
	}
	if err == nil {
		return
	}
	if _, located := w.service.locate(w.source); errors.Is(located, errStreamGone) {
		w.abandon()
		return
	}
	if !errors.Is(err, errStopped) && !errors.Is(err, context.Canceled) {
		w.logger.Info("trigger delivery interrupted, will retry", "error", err)
		w.mapping.interruptions.add(err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), handoverTimeout)
	defer cancel()
	_ = w.checkpoint(ctx) // it only spares the next worker some duplicates
}

// abandon counts the backlog as lost, because the partition is deleted with its table.
func (w *worker) abandon() {
	m := w.peer.Machine().Meta()
	c := w.cursor(&m)
	if c == nil || len(w.spans) == 0 {
		return
	}
	end, _ := w.end(w.spans[len(w.spans)-1])
	if from := max(w.position(), c.Next); from < end {
		w.mapping.lost.Add(end - from)
		w.logger.Warn("a table was deleted before a trigger had handled its stream records", "records", end-from)
	}
}

// ensureCursor adds the cursor at the trim horizon if an open shard has lost it, in a disk rollback or
// a forced recovery.
func (w *worker) ensureCursor(ctx context.Context) error {
	for asked := false; ; asked = true {
		changed, m := w.peer.Machine().Changed(), w.peer.Machine().Meta()
		if w.cursor(&m) != nil {
			return nil
		}
		if !isOpen(m.Streams, w.source.Stream.ID) {
			return errStopped
		}
		if asked { // a follower applies it later
			if !loop.Wait(ctx, pollInterval, changed) {
				return ctx.Err()
			}
		}
		if _, err := w.service.get(ctx, w.source.UUID); errors.Is(err, ErrNotFound) {
			return errStopped
		} else if err != nil {
			return err
		}
		if err := w.replaceLostCursor(ctx); err != nil {
			return err
		}
	}
}

// replaceLostCursor checks with the leader first. A peer that is still replaying its log may lack a cursor
// that was added, and removed again at the end of the shard. A new one would deliver the whole shard once more.
func (w *worker) replaceLostCursor(ctx context.Context) error {
	log, err := readEvents(ctx, w.Node, w.partition, dispatch.EventsRequest{})
	switch {
	case err != nil || log.Cursors.Find(w.service.opts.Region, w.source.UUID) != nil:
		return err
	case !isOpen(log.Streams, w.source.Stream.ID):
		return errStopped
	}
	_, err = w.execute(ctx, command.AddCursor, 0, 0)
	return err
}

func (w *worker) cursor(m *layout.Meta) *command.StreamCursor {
	return m.Cursors.Find(w.service.opts.Region, w.source.UUID)
}

func (w *worker) execute(ctx context.Context, op command.CursorOp, next uint64, millis int64) (command.Result, error) {
	return execute(ctx, w.Node, w.partition.Group, command.CursorRequest{Op: op, StreamCursor: w.service.cursor(w.source, next), Millis: millis})
}

// deliver delivers shards to their ends, and then removes the cursor, which releases the partition.
func (w *worker) deliver(ctx context.Context) error {
	if w.spans = spansOf(w.partition, w.peer.Machine().Meta().Streams, w.source.Stream.ID); len(w.spans) > 0 {
		w.raiseFloor(w.spans[0].first) // earlier records belong to other streams
		var checkpointer sync.WaitGroup
		checkpointer.Go(func() { w.checkpointPeriodically(ctx) })
		defer checkpointer.Wait()
		defer w.stop()
	}
	for _, x := range w.spans {
		for _, ancestor := range ancestorsOf(w.Table, x.shard) {
			if err := w.awaitFinished(ctx, ancestor); err != nil {
				return fmt.Errorf("wait for parent partition %v: %w", ancestor.Group, err)
			}
		}
		for finished := false; !finished; {
			var err error
			if finished, err = w.runLanes(ctx, x); err != nil {
				return err
			}
		}
		if err := w.checkpoint(ctx); err != nil {
			return err
		}
	}
	_, err := w.execute(ctx, command.RemoveCursor, 0, 0)
	return err
}

// awaitFinished waits until the mapping has handled all records of a closed shard. A local peer could
// be too far behind to have the cursor, so the reads are consistent.
func (w *worker) awaitFinished(ctx context.Context, p *catalog.Partition) error {
	for pause := (loop.Backoff{Min: 10 * time.Millisecond, Max: 2 * time.Second}); ; {
		log, err := readEvents(ctx, w.Node, p, dispatch.EventsRequest{})
		if err != nil {
			return err
		}
		c := log.Cursors.Find(w.service.opts.Region, w.source.UUID)
		if x, ok := spanOf(p, log.Streams, w.source.Stream.ID); !ok || c == nil || x.end != 0 && c.Next >= x.end {
			return nil
		}
		delay, config := pause.Next(), w.mapping.config.Load()
		if !config.Enabled {
			delay = reloadInterval
		}
		if !loop.Wait(ctx, delay, config.replaced) {
			return ctx.Err()
		}
	}
}

// runLanes delivers a shard until it ends or the parallelization factor changes.
func (w *worker) runLanes(ctx context.Context, x span) (finished bool, _ error) {
	c := w.mapping.config.Load()
	lanes := make([]*lane, c.ParallelizationFactor)
	w.mu.Lock()
	w.mu.floor = max(w.positionLocked(), x.first)
	for i := range lanes {
		lanes[i] = newLane(w, x, c, i, w.mu.floor)
	}
	w.mu.lanes = lanes
	w.mu.Unlock()
	tasks, ctx := errgroup.WithContext(ctx)
	for _, l := range lanes {
		tasks.Go(func() error { return l.run(ctx) })
	}
	err := tasks.Wait()
	end, closed := w.end(x)
	return closed && w.position() >= end, err
}

// end returns the number after the last record that a shard has so far.
func (w *worker) end(x span) (_ uint64, closed bool) {
	m := w.peer.Machine().Meta()
	x, ok := spanOf(x.shard, m.Streams, w.source.Stream.ID)
	if ok && x.end == 0 {
		return m.NextEvent, false
	}
	return x.end, true
}

// position returns the oldest record that has not been handled.
func (w *worker) position() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.positionLocked()
}

func (w *worker) positionLocked() uint64 {
	if len(w.mu.lanes) == 0 {
		return w.mu.floor
	}
	slowest := uint64(math.MaxUint64)
	for _, l := range w.mu.lanes {
		slowest = min(slowest, l.next.Load())
	}
	return max(slowest, w.mu.floor)
}

func (w *worker) raiseFloor(to uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.floor = max(w.mu.floor, to)
}

// sync returns the position after accounting for other workers' checkpoints, and for records that
// have been deleted. first is the oldest record that a read has found, or 0.
func (w *worker) sync(first uint64) (position uint64, _ error) {
	m := w.peer.Machine().Meta()
	c := w.cursor(&m)
	if c == nil || w.Node == w.service.opts.Node() && !w.peer.IsLeader() {
		return 0, errStopped
	}
	end, _ := w.end(w.spans[len(w.spans)-1])
	first = min(max(first, m.FirstEvent), end)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.floor, w.mu.committed = max(w.mu.floor, c.Next), max(w.mu.committed, c.Next)
	if position = w.positionLocked(); position < first {
		w.mapping.lost.Add(first - position)
		w.mu.unloggedLoss += first - position
		w.mu.floor, position = first, first
	}
	if w.mu.unloggedLoss > 0 && time.Since(w.mu.lossLogged) >= logInterval {
		w.logger.Warn("stream records were deleted before a trigger had handled them", "records", w.mu.unloggedLoss)
		w.mu.unloggedLoss, w.mu.lossLogged = 0, time.Now()
	}
	return position, nil
}

// checkpointPeriodically also notices lost records while the lanes are paused. It has no timer
// while the partition is idle.
func (w *worker) checkpointPeriodically(ctx context.Context) {
	for waited := time.Duration(0); ctx.Err() == nil; {
		changed := w.peer.Machine().Changed()
		position, err := w.sync(0)
		if err != nil {
			w.stop()
			return
		}
		w.mu.Lock()
		pending := position - min(position, w.mu.committed)
		w.mu.Unlock()
		switch {
		case pending == 0:
			waited = 0
			select {
			case <-changed:
			case <-w.progress:
			case <-ctx.Done():
			}
		case waited >= checkpointInterval || pending >= busyRecords:
			if waited = 0; w.checkpoint(ctx) == nil {
				continue
			}
		}
		loop.Sleep(ctx, busyInterval)
		waited += busyInterval
	}
}

// checkpoint commits the position. It names the time of the last record handled, so that a partition
// whose history has been rolled back refuses it.
func (w *worker) checkpoint(ctx context.Context) error {
	w.mu.Lock()
	position, committed := w.positionLocked(), w.mu.committed
	w.mu.Unlock()
	if position <= committed {
		return nil
	}
	last, err := w.peer.Machine().Events(position-1, 1, 1)
	if err != nil {
		return err
	}
	var millis int64
	if len(last.Events) > 0 {
		millis = last.Events[0].Millis
	}
	if _, err := w.execute(ctx, command.AdvanceCursor, position, millis); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.committed = max(w.mu.committed, position)
	return nil
}

// health returns the latest failure of a lane that has not succeeded since, and whether one is retrying.
func (w *worker) health() (problem string, retrying bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.mu.lanes {
		if p := l.problem.Load(); p != nil {
			problem = max(problem, *p)
		}
		retrying = retrying || l.retrying.Load()
	}
	return problem, retrying
}
