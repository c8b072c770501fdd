package writeback

import (
	"os"

	"golang.org/x/sys/unix"
)

// Start begins to write a range of a file to the disk. It makes nothing durable. It does not wait, so
// it does not consume a write error either: the file's next sync reports that.
func Start(f *os.File, from, to uint64) {
	_ = unix.SyncFileRange(int(f.Fd()), int64(from), int64(to-from), unix.SYNC_FILE_RANGE_WRITE)
}
