package audit

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// OldSuffix is appended to the name of a full file.
const OldSuffix = ".old"

// LimitSize bounds the disk space of the log. A part is set aside for the file with ChangesSuffix. A file that
// reaches half of the rest replaces the one with OldSuffix. 0 means no limit. Only a regular file is limited.
func (l *Log) LimitSize(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.changesLimit = min(bytes/8, maxChangesBytes)
	// While the file of changes is trimmed, a copy of half its size exists too.
	l.mu.fileLimit = (bytes - l.mu.changesLimit*3/2) / 2
}

// freeSpaceLocked starts a new file if n more bytes do not fit. If that fails, the file grows beyond its limit,
// because no event should be lost while the disk has space.
func (l *Log) freeSpaceLocked(n int) {
	f, ok := l.mu.to.(*os.File)
	if !ok || l.mu.fileLimit == 0 {
		return
	}
	// Another program may have truncated the file, so its size is not tracked.
	info, err := f.Stat()
	if err == nil && (!info.Mode().IsRegular() || info.Size() == 0 || info.Size()+int64(n) <= l.mu.fileLimit) {
		return
	}
	if err == nil {
		err = l.rotateLocked(info)
	}
	if err != nil && !l.mu.oversized {
		l.logger.Error("failed to rotate the audit log; it grows beyond its limit", "file", l.name, "error", err)
	}
	l.mu.oversized = err != nil
}

// rotateLocked renames the full file, unless another program has already moved it, and opens a new one.
func (l *Log) rotateLocked(full fs.FileInfo) error {
	name, err := filepath.EvalSymlinks(l.name)
	var named fs.FileInfo
	if err == nil {
		named, err = os.Stat(name)
	}
	if err == nil && os.SameFile(full, named) {
		err = os.Rename(name, name+OldSuffix)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return l.reopenLocked()
}
