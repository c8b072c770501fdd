package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/keyspace"
)

// sweeper deletes the data of destroyed, replaced and emptied peers: whole files first, and the rest in small portions.
type sweeper struct {
	registry *keyspace.Registry
	logger   *slog.Logger
	paused   lock
	woken    chan struct{}
	cancel   context.CancelFunc
	done     chan struct{}
	// nextDrop is when a failed drop may be repeated.
	nextDrop time.Time
}

const (
	sweepPortion = 1000
	sweepPause   = 20 * time.Millisecond
	// sweepRetry is the pause after a read error, which the engine has reported for repair.
	sweepRetry = 5 * time.Second
	dropRetry  = 30 * time.Second
)

func newSweeper(r *keyspace.Registry, logger *slog.Logger, fatal func(error)) *sweeper {
	ctx, cancel := context.WithCancel(context.Background())
	s := &sweeper{registry: r, logger: logger, paused: make(lock, 1), woken: make(chan struct{}, 1), cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(s.done)
		if err := s.run(ctx); err != nil {
			fatal(fmt.Errorf("host: delete obsolete data: %w", err))
		}
	}()
	return s
}

func (s *sweeper) close() {
	s.cancel()
	<-s.done
}

func (s *sweeper) wake() { loop.Signal(s.woken) }

func (s *sweeper) run(ctx context.Context) error {
	for {
		var again <-chan time.Time
		switch more, err := s.step(ctx); {
		case errors.Is(err, engine.ErrDamagePending):
			again = time.After(sweepRetry)
		case err != nil:
			return err
		case more:
			again = time.After(sweepPause)
		}
		select {
		case <-s.woken:
		case <-again:
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *sweeper) step(ctx context.Context) (more bool, err error) {
	s.paused.Lock()
	defer s.paused.Unlock()
	if !time.Now().Before(s.nextDrop) {
		err = s.registry.Drop(ctx)
	}
	if ctx.Err() != nil {
		return false, nil
	}
	if err != nil {
		s.nextDrop = time.Now().Add(dropRetry)
		s.logger.Warn("failed to drop the files of obsolete data; deleting it key by key until the next attempt", "error", err, "after", dropRetry)
	}
	return s.registry.Sweep(sweepPortion)
}
