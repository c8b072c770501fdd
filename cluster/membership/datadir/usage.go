package datadir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/roundtabledb/roundtable/storage/engine"
)

// Usage is the disk space of a node and its embedded nodes. The kinds add up to Total.
//
// The total and the WAL are measured from the files. The store's files mix all other kinds, so those
// are estimated from the partitions' counters and the engine's samples of garbage, without reading stored data.
type Usage struct {
	Total int64 `json:"totalBytes"`
	WAL   int64 `json:"walBytes"`
	// Other is the files that hold neither the WAL nor the store's data, and those that a repair has set aside.
	Other     int64         `json:"otherBytes"`
	Estimated UsageEstimate `json:"estimated"`
	// AgeSeconds is the time since the measurement.
	AgeSeconds int64 `json:"ageSeconds"`
}

// UsageEstimate divides the data files of the stores.
type UsageEstimate struct {
	// Items includes tombstones.
	Items int64 `json:"itemBytes"`
	// Indexes is the co-located, partitioned and vector indexes.
	Indexes int64 `json:"indexBytes"`
	Streams int64 `json:"streamBytes"`
	// Journals is the change journals, the change logs of replication and the conflict records.
	Journals int64 `json:"journalBytes"`
	// Snapshots is those that are being received.
	Snapshots int64 `json:"snapshotBytes"`
	// Garbage is the overwritten and deleted data that the engine has found.
	Garbage int64 `json:"garbageBytes"`
	// Unclassified is the remainder: live records without a counter, and garbage that is not known yet.
	Unclassified int64 `json:"unclassifiedBytes"`
}

// Kinds yields the name and the bytes of each kind.
func (u *Usage) Kinds(yield func(string, int64) bool) {
	e := &u.Estimated
	_ = yield("items", e.Items) && yield("indexes", e.Indexes) && yield("streams", e.Streams) && yield("journals", e.Journals) &&
		yield("snapshots", e.Snapshots) && yield("garbage", e.Garbage) && yield("unclassified", e.Unclassified) &&
		yield("wal", u.WAL) && yield("other", u.Other)
}

// MeasureUsage returns the usage of a data directory. stores has the open stores in it, by their node's
// directory. The files of any other store count as Other.
func MeasureUsage(ctx context.Context, dir string, stores map[string]StoreUsage) (*Usage, error) {
	w := walker{dataBytes: map[string]int64{}}
	if err := w.walk(ctx, filepath.Clean(dir), maxDepth); err != nil {
		return nil, err
	}
	u := &Usage{Total: w.total, WAL: w.wal, Other: w.total - w.wal}
	for dir, store := range stores {
		size := w.dataBytes[filepath.Join(dir, StateDir)]
		u.Other -= size
		u.Estimated.addFitted(store.estimate(), size)
	}
	return u, nil
}

// addFitted adds a store whose data files have the given size. It scales down an estimate that exceeds
// them, as when recent writes are only in memory and the WAL. Garbage is the least exact, so it gets
// at most what the live data leaves.
func (e *UsageEstimate) addFitted(store UsageEstimate, size int64) {
	sum := store.Items + store.Indexes + store.Streams + store.Journals + store.Snapshots
	scale := min(1, float64(size)/float64(max(sum, 1)))
	take := func(bytes int64) int64 {
		bytes = min(int64(scale*float64(bytes)), size)
		size -= bytes
		return bytes
	}
	e.Items += take(store.Items)
	e.Indexes += take(store.Indexes)
	e.Streams += take(store.Streams)
	e.Journals += take(store.Journals)
	e.Snapshots += take(store.Snapshots)
	e.Garbage += take(store.Garbage)
	e.Unclassified += size
}

// maxDepth ends a cycle of symbolic links.
const maxDepth = 8

// walker adds up the allocated size of files.
type walker struct {
	total, wal int64
	// dataBytes is the size of the data files, by directory.
	dataBytes map[string]int64
}

func (w *walker) walk(ctx context.Context, dir string, depth int) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		// Files come and go during the walk, and lost+found belongs to root.
		if err := w.add(ctx, dir, entry.Name(), depth); err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return nil
}

func (w *walker) add(ctx context.Context, dir, name string, depth int) error {
	path, stat := filepath.Join(dir, name), os.Lstat
	if name == LogDir || name == StateDir || name == EmbeddedDir {
		stat = os.Stat // it may be a link to another disk
	}
	info, err := stat(path)
	if err != nil {
		return err
	}
	size := engine.Allocated(info)
	w.total += size
	switch {
	case info.IsDir() && depth > 0:
		return w.walk(ctx, path, depth-1)
	case filepath.Base(dir) == LogDir:
		w.wal += size
	case engine.IsDataFile(name):
		w.dataBytes[dir] += size
	}
	return ctx.Err()
}
