package diskrepair

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/membership/datadir"
	"github.com/roundtabledb/roundtable/e2e/must"
)

func newLoggedDisk(t *testing.T) (*Disk, *strings.Builder) {
	var log strings.Builder
	dir := &datadir.Options{ID: "a", Region: "amber", Dir: t.TempDir(), Logger: slog.New(slog.NewTextHandler(&log, nil))}
	return New(t.Context(), dir, Options{Now: time.Now}), &log
}

func TestLargerStoresAreVerifiedAfterMoreCrashes(t *testing.T) {
	for size, needed := range map[int64]int{1<<30 - 1: 2, 1 << 30: 3, 25e9: 7, 200e9: 10} {
		d, log := newLoggedDisk(t)
		must.Succeed(t, d.Open())
		for _, name := range []string{"counted", "ignored.vlog"} {
			sparse := filepath.Join(d.dir.Dir, datadir.StateDir, name)
			must.Succeed(t, os.MkdirAll(filepath.Dir(sparse), 0o700))
			must.Succeed(t, os.WriteFile(sparse, nil, 0o600))
			must.Succeed(t, os.Truncate(sparse, size))
		}

		for _, crashes := range []int{needed - 1, needed} {
			must.Succeed(t, d.identity.Update(func(r *datadir.Record) { r.ShortRuns = crashes }))
			must.Succeed(t, d.Open())
			verified := strings.Contains(log.String(), "verifying all files")
			if remembered := d.identity.Read().ShortRuns; verified != (crashes == needed) || !verified && remembered != crashes {
				t.Errorf("%d bytes, %d crashes: verified is %t, and %d crashes are remembered", size, crashes, verified, remembered)
			}
		}
	}
}

func TestLongVerificationLogsItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, log := newLoggedDisk(t)
		progress := d.progressLogger()
		for range 70 {
			time.Sleep(time.Second)
			progress(10)
		}
		if text := log.String(); strings.Count(text, "\n") != 2 || !strings.HasSuffix(text, "bytes_read=600\n") {
			t.Errorf("after 70 s, the log is %q", text)
		}
	})
}
