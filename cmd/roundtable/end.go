package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// closeTimeout is how long a process may take to close its resources, after it has transferred leadership or given
// up on that.
const closeTimeout = 8 * time.Second

// endAtOnce returns a node's handler for fatal errors. It exits the process, even during startup or shutdown.
// Acknowledged writes are already durable, so a graceful shutdown would gain nothing, and it could hang on a hung
// disk.
func endAtOnce(ctx context.Context, logger *slog.Logger) func(error) {
	var once sync.Once
	return func(err error) {
		once.Do(func() {
			restartIfRequested(ctx, logger, err)
			if ctx.Err() != nil && errors.Is(err, engine.ErrDiskFull) { // a commit was waiting for space
				logger.Warn(stoppingOnFullDisk, "error", err)
				os.Exit(0)
			}
			logFatal(logger, err)
			os.Exit(exitStatus(err))
		})
	}
}

// restartIfRequested replaces the process with a new one if err asks for that, so that a node repairs itself
// without a service manager. It returns if the process is shutting down or cannot be replaced.
func restartIfRequested(ctx context.Context, logger *slog.Logger, err error) {
	if !errors.Is(err, node.ErrRestart) || ctx.Err() != nil {
		return
	}
	logger.Warn("restarting to repair damaged files", "reason", err)
	logger.Error("failed to restart; start the node again to continue the repair", "error", execSelf())
}

// execSelf replaces the process with a new one. It returns only if that fails.
func execSelf() error {
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	keepParentDeathSignal()
	return syscall.Exec(binary, os.Args, os.Environ())
}

// endAfter exits the process if it is still running timeout after ctx has ended. The shutdown is then blocked, for
// example by a hung disk.
func endAfter(ctx context.Context, timeout time.Duration, logger *slog.Logger) {
	context.AfterFunc(ctx, func() {
		time.Sleep(timeout)
		logger.Error("shutdown timed out, forcing exit; acknowledged writes are safe, and the next start replays more of the Raft log", "after", timeout)
		os.Exit(1)
	})
}
