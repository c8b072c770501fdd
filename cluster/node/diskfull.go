package node

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/roundtabledb/roundtable/cluster/raft/wal"
	"github.com/roundtabledb/roundtable/storage/engine"
)

// IsDiskFull reports whether an error from New, Start or Close was caused by a lack of disk space.
// The files are intact, and a new process can open them once space has been freed.
func IsDiskFull(err error) bool {
	return errors.Is(err, engine.ErrDiskFull) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// checkLogSpace fails if the Raft log has no next segment, because the node would stop again as soon
// as it needs one.
func checkLogSpace(store *engine.Engine, log *wal.Log) error {
	if _, spaceState, err := store.Space(); err != nil || spaceState < engine.Tight {
		return err
	}
	if err := log.AwaitSegment(); err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	return nil
}

// freeSpareSegments deletes the log's unused files after the node has failed to open.
func freeSpareSegments(log *wal.Log) {
	if log != nil {
		_ = log.AwaitSegment() // the next segment may be one of them
		log.Economize(true)
	}
}
