// Package lsm reads, writes and checks the SSTables of a Badger store on disk.
//
// Badger 4.9 drops the errors of its own background work. A compaction that cannot write an SSTable
// still deletes its input, and a flush whose manifest cannot be synced deletes an SSTable that the
// manifest lists. A Tree therefore runs all flushes and compactions, and writes the manifest. The
// files keep Badger's formats.
//
// Badger also drops the error of a block that it cannot read. A lookup then returns an older version,
// and an iterator skips the rest of the SSTable. At startup, it takes damage to a memtable's log or the
// manifest for an interrupted write. Store.Inspect therefore checks the files before Badger opens them,
// and a Tree reads the SSTables itself.
//
// All access to Badger's private parts is in private.go, and CheckVersion refuses an untested Badger
// or Ristretto.
package lsm
