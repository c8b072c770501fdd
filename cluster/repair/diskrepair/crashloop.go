package diskrepair

import (
	"math/bits"
	"os"
	"path/filepath"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
)

// Some damage crashes the process before it can be recorded. So all files are verified after at least
// minShortRuns runs in a row that ended uncleanly within shortRun.
const (
	minShortRuns = 2
	shortRun     = 10 * time.Minute
)

// inCrashLoop reports whether that many short runs justify reading all files before the start. It requires
// one more at 1 GiB and at each doubling. Otherwise a few power cuts would keep all nodes of a large region
// down for an hour, whereas damage soon causes more crashes.
func (d *Disk) inCrashLoop(shortRuns int) bool {
	return shortRuns >= minShortRuns && shortRuns >= minShortRuns+bits.Len64(uint64(d.storeBytes())>>30)
}

// storeBytes leaves out the files that it cannot examine, so an error never postpones a verification.
func (d *Disk) storeBytes() (size int64) {
	entries, _ := os.ReadDir(filepath.Join(d.dir.Dir, datadir.StateDir))
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); ext == ".mem" || ext == ".vlog" {
			continue // Badger's logs are mostly holes
		}
		if info, err := e.Info(); err == nil && info.Mode().IsRegular() {
			size += info.Size()
		}
	}
	return size
}
