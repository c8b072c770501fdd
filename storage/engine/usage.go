package engine

import (
	"io/fs"
	"path/filepath"
)

// SSTable describes one file of the store. Its keys are read-only.
type SSTable struct {
	First, Last []byte
	// Bytes is its size on the disk, and PlainBytes that without compression.
	Keys, Bytes, PlainBytes int64
}

// SampleSSTables describes the SSTables that are not known to hold deletions, without reading them. It
// returns nil for a store that is closed or in memory.
func (e *Engine) SampleSSTables() (all []SSTable) {
	if e.acquire() != nil {
		return nil
	}
	defer e.release()
	if e.tree == nil {
		return nil
	}
	for _, t := range e.tree.Tables() {
		if t.StaleDataSize == 0 {
			all = append(all, SSTable{
				First: t.Left[:len(t.Left)-versionBytes], Last: t.Right[:len(t.Right)-versionBytes],
				Keys: int64(t.KeyCount), Bytes: int64(t.OnDiskSize), PlainBytes: int64(t.UncompressedSize),
			})
		}
	}
	return all
}

// IsDataFile reports whether a file of a store is an SSTable, a part of the value log or a memtable's log.
func IsDataFile(name string) bool {
	ext := filepath.Ext(name)
	return ext == ".sst" || ext == ".values" || ext == ".mem"
}

// Allocated is the disk space of a file, which may be sparse.
func Allocated(info fs.FileInfo) int64 { return allocated(info) }
