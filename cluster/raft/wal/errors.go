package wal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"

	"github.com/roundtabledb/roundtable/storage"
)

// ErrNotFound is what Raft takes for a stable value that is missing. It
// compares the text.
var ErrNotFound = errors.New("not found")

// errClosed is the error of calls after Close.
var errClosed = &storage.Error{Kind: storage.Unavailable, Op: "raftlog", Message: "the log is closed"}

// errDestroyed is the error of calls on a peer that was destroyed.
var errDestroyed = &storage.Error{Kind: storage.Unavailable, Op: "raftlog", Message: "the peer was destroyed on this node"}

// damaged makes the error of a file that is missing, or whose bytes are not what was written.
func damaged(path, format string, args ...any) error {
	return storage.Damaged(path, fmt.Errorf(format, args...))
}

// inconsistent makes the error of a log that has valid checksums but makes no sense. A bug or a newer
// format would affect all nodes alike, so this is not damage.
func inconsistent(format string, args ...any) error {
	e := storage.Errorf(storage.Corrupt, format, args...)
	e.Op = "raftlog"
	return e
}

// readFailed makes the error of a failed read.
func readFailed(path string, err error) error {
	if errors.Is(err, syscall.EIO) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return storage.Damaged(path, err)
	}
	return diskFailed(err)
}

// broken makes the error of a call that breaks the contract of the log.
func broken(format string, args ...any) error {
	e := storage.Errorf(storage.Internal, format, args...)
	e.Op = "raftlog"
	return e
}

// diskFailed makes the error of a file system that failed.
func diskFailed(err error) error {
	e := &storage.Error{Op: "raftlog", Message: "the Raft log disk failed", Err: err}
	if errors.Is(err, syscall.ENOSPC) {
		e.Message = "the Raft log disk is full: free some space and restart the node; no acknowledged write is lost"
	}
	return e
}

// ending is why the log takes no more calls.
type ending struct {
	err error
	// reported is closed once Options.Fatal has returned. It is nil after Close.
	reported chan struct{}
}

// fail records the first reason to stop, makes every call fail, and calls
// Options.Fatal.
func (l *Log) fail(cause error) {
	err := &storage.Error{Kind: storage.Unavailable, Op: "raftlog", Message: "the log has failed", Err: cause}
	reported := make(chan struct{})
	defer close(reported)
	if !l.ended.CompareAndSwap(nil, &ending{err, reported}) {
		return
	}
	close(l.dead)
	l.options.Fatal(cause)
}

// afterFatal holds back an error on which Raft panics, so that Options.Fatal can record the damage
// and end the process first.
func (l *Log) afterFatal(err error) error {
	if e := l.ended.Load(); err != nil && e != nil && e.reported != nil {
		<-e.reported
	}
	return err
}

// usable returns nil until the log has failed or was closed.
func (l *Log) usable() error {
	if e := l.ended.Load(); e != nil {
		return e.err
	}
	return nil
}
