//go:build unix && !linux

package wal

import "os"

// dataSync makes the file durable; here there is nothing faster.
func (f *osFile) dataSync() error { return f.File.Sync() }

// reserve does nothing: the zeros that follow take the space.
func reserve(*os.File, int64) error { return nil }

// evict does nothing: reads may come from the page cache.
func evict(File) {}
