package local

import (
	"io"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/cluster/raft/wal"
)

// slowDisk is a directory on the real file system, with injectable sync latency.
type slowDisk struct {
	wal.FS
	dir      string
	injector *Injector
}

func (d slowDisk) at(name string) string { return filepath.Join(d.dir, name) }

// For returns the same disk for the log of an embedded node with the given data directory.
func (d slowDisk) For(dir string) wal.FS { return d.injector.Disk(dir) }

// MkdirAll makes a folder and those above it.
func (d slowDisk) MkdirAll(dir string) error { return d.FS.MkdirAll(d.at(dir)) }

// Rename gives a file another name.
func (d slowDisk) Rename(from, to string) error { return d.FS.Rename(d.at(from), d.at(to)) }

// Remove removes a file.
func (d slowDisk) Remove(name string) error { return d.FS.Remove(d.at(name)) }

// List returns the names of the files in a folder.
func (d slowDisk) List(dir string) ([]string, error) { return d.FS.List(d.at(dir)) }

// SyncDir makes the names in a folder durable.
func (d slowDisk) SyncDir(dir string) error { return d.FS.SyncDir(d.at(dir)) }

// Lock takes a lock.
func (d slowDisk) Lock(name string) (io.Closer, error) { return d.FS.Lock(d.at(name)) }

// Create makes an empty file.
func (d slowDisk) Create(name string) (wal.File, error) { return d.slow(d.FS.Create(d.at(name))) }

// Open opens a file.
func (d slowDisk) Open(name string) (wal.File, error) { return d.slow(d.FS.Open(d.at(name))) }

func (d slowDisk) slow(f wal.File, err error) (wal.File, error) {
	if err != nil {
		return nil, err
	}
	return slowFile{f, d.injector}, nil
}

// slowFile is a file with injected sync latency.
type slowFile struct {
	wal.File
	injector *Injector
}

// Sync makes all writes durable, with the injected delay.
func (f slowFile) Sync() error {
	time.Sleep(f.injector.now.Load().Sync)
	return f.File.Sync()
}
