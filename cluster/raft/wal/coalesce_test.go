package wal_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop/coalesce"
	"github.com/roundtabledb/roundtable/cluster/raft/wal/memfs"
)

func TestPendingAppendsShareOneSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups, apart = 8, 100 * time.Microsecond
		l, tracker, tasks := open(t, options(t, memfs.NewDisk())), coalesce.New(), make([]coalesce.Task, groups)
		defer closeLog(t, l)
		l.Coalesce(tracker)
		var appends []func()
		for i := range tasks {
			g := group(t, l, clusterID(i))
			g.AppendAs(&tasks[i])
			appends = append(appends, func() {
				time.Sleep(time.Duration(i) * apart)
				if err := g.StoreLogs(entries(1, 1, 1, 10)); err != nil || !tracker.End(&tasks[i]) {
					t.Errorf("the task of group %d is not pending after its append: %v", i, err)
				}
			})
		}
		before, began := l.Stats().Frames, time.Now()
		for i := range tasks {
			tracker.Begin(&tasks[i])
		}
		var all sync.WaitGroup
		for _, f := range appends {
			all.Go(f)
		}
		if all.Wait(); l.Stats().Frames != before+1 || time.Since(began) != (groups-1)*apart {
			t.Errorf("%d appends took %d syncs and %v", groups, l.Stats().Frames-before, time.Since(began))
		}
	})
}
