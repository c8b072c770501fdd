// Package lsm detects damage to Badger's files, which Badger itself often hides.
//
// Badger 4.9 drops the error of a block that it cannot read. A lookup then returns an older version,
// an iterator skips the rest of the SSTable, and a compaction loses it. An SSTable's index and Bloom
// filter are verified only when it is opened. At startup, Badger takes damage to a memtable's log or
// the manifest for an interrupted write, and deletes what follows it.
//
// Inspect therefore checks the files before Badger opens them, and a Guard checks the bytes that
// Badger is about to read. Both depend on Badger's file formats, and the Guard on private fields too.
// The engine's damage tests fail if an upgrade changes either.
//
// All other use of Badger's private parts is here too: a Guard looks keys up, and a Compactor runs
// compactions and adds SSTables.
package lsm
