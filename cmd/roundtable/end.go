package main

import (
	"context"
	"log/slog"
	"os"
	"sync"
	"time"
)

// closeTimeout is how long a process may take to close what it has open, once it
// has handed over what it leads or has given up on that.
const closeTimeout = 8 * time.Second

// endAtOnce returns what a node calls when it cannot keep its promises any more: it
// ends the process, also while that starts or stops. What is acknowledged is
// durable, and nothing that the process could still do would make it more so. It may
// even hang, if a disk does.
func endAtOnce(logger *slog.Logger) func(error) {
	var once sync.Once
	return func(err error) {
		once.Do(func() {
			logFatal(logger, err)
			os.Exit(exitStatus(err))
		})
	}
}

// endAfter ends the process if it still runs so long after ctx has ended, and with it
// all reason to: it waits for something that does not come, such as a disk.
func endAfter(ctx context.Context, patience time.Duration, logger *slog.Logger) {
	context.AfterFunc(ctx, func() {
		time.Sleep(patience)
		logger.Error("shutdown timed out, forcing exit; acknowledged writes are safe, and the next start replays more of the Raft log", "after", patience)
		os.Exit(1)
	})
}
