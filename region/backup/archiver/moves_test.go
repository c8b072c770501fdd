package archiver_test

import (
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/raft/group"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/e2e/sparse"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// mover runs the only node of eu from one of several data directories.
type mover struct {
	*rig
	dir  string
	keys []seal.Key
}

// runMover leaves the region "other" stopped. A day lasts 40 s.
func runMover(t *testing.T, test func(*mover)) {
	archiver.ShortenDays(t, 40*time.Second)
	m := &mover{dir: t.TempDir(), keys: []seal.Key{{1}}}
	configure := func(c *process.Config) {
		c.Remotes, c.Node.Host, c.Node.Keys = nil, "host", m.keys
		if c.Node.Region == "eu" {
			c.Node.Dir = m.dir
		}
	}
	run(t, processtest.Options{Regions: map[string]int{"eu": 1, "other": 1}, Durable: true, Configure: configure}, func(r *rig) {
		m.rig = r
		r.d.Stop("other")
		r.enable(0)
		test(m)
	})
}

// switchTo restarts the node from a directory, and returns the previous one.
func (m *mover) switchTo(dir string) (previous string) {
	m.d.Stop("eu")
	previous, m.dir = m.dir, dir
	m.d.Start("eu")
	return previous
}

// moveTo is switchTo with a copy of the present directory.
func (m *mover) moveTo(dir string) (previous string) {
	m.d.Stop("eu")
	m.must(os.RemoveAll(dir))
	m.must(os.CopyFS(dir, os.DirFS(m.dir)))
	previous, m.dir = m.dir, dir
	m.d.Start("eu")
	return previous
}

// write returns once a stored manifest has the items.
func (m *mover) write(n int, value string) moment {
	m.Helper()
	m.put(n, value)
	written := m.mark()
	m.d.Await("the archive to have "+value, func() bool {
		time.Sleep(time.Second)
		latest, _ := m.manifest().Latest()
		return latest > written.at.UnixMilli()
	})
	return written
}

func (m *mover) confirm(discards int) {
	m.Helper()
	c, err := m.service().ConfirmMove(m.ctx, false)
	if err != nil && !c.OtherArchived.IsZero() { // the other disks have only just stopped
		time.Sleep(time.Until(c.OtherArchived.Add(time.Minute + time.Second)))
		c, err = m.service().ConfirmMove(m.ctx, false)
	}
	if err != nil || !c.Confirmed || len(c.Discards) != discards {
		m.Fatalf("got %+v, %v", c, err)
	}
	m.d.Await("the branches to go", func() bool { return len(m.objects("/branches/")) == 0 })
	m.awaitHealth("no errors", func(h *status.ArchiveHealth) bool { return !h.Degraded() })
	if c := must.Get(m.service().ConfirmMove(m.ctx, false)); c.Confirmed || c.Needed() {
		m.Errorf("a second confirmation got %+v", c)
	}
}

func (m *mover) checkKept(objects []string) {
	m.Helper()
	now := m.objects("")
	if lost := slices.DeleteFunc(objects, func(key string) bool { return slices.Contains(now, key) }); len(lost) > 0 {
		m.Errorf("the store has lost %v", lost)
	}
}

// checkRestore restores a history of eu into the other region.
func (m *mover) checkRestore(move string, want moment) {
	m.Helper()
	other := m.start("other")
	s := other.node.RegionRestore()
	_, planErr := s.Plan(m.ctx, regionrestore.Request{Region: "eu"})
	_, timeErr := other.service().ResolveTime(m.ctx, "eu", orders, time.Time{})
	if ambiguous := move != ""; ambiguous != (planErr != nil && strings.Contains(planErr.Error(), "--move "+move)) || ambiguous != (timeErr != nil) {
		m.Errorf("restores that choose no history got %v and %v", planErr, timeErr)
	}
	if _, err := s.Plan(m.ctx, regionrestore.Request{Region: "eu", Move: "typo"}); err == nil {
		m.Error("an unknown move was accepted")
	}
	p := must.Get(s.Plan(m.ctx, regionrestore.Request{Region: "eu", Move: move}))
	m.must(regionrestore.Run(m.ctx, s, p, func() {}))
	m.expect("the history "+move, other.scan(orders), want.want)
	m.d.Stop("other")
	m.d.Wipe("other")
}

func TestPITRContinuesThroughMoves(t *testing.T) {
	runMover(t, func(m *mover) {
		atA := m.write(3, "a")
		a := m.moveTo(m.TempDir())
		inherited := append(m.objects("/manifests/"), m.objects("/data/")...)
		atB := m.write(2, "b")
		m.finished(m.create())
		first := m.awaitUnconfirmed(movedText)
		b := m.moveTo(a)
		back := m.write(1, "a again")
		if c := must.Get(m.service().ConfirmMove(m.ctx, true)); !c.Moved || c.Confirmed {
			m.Errorf("a dry run got %+v", c)
		}
		m.check(atA, atB, back)
		m.checkKept(inherited)
		m.checkRestore(path.Base(m.awaitUnconfirmed(movedText)), back)

		m.confirm(0)
		m.check(atA, atB, back)
		m.checkNoGaps()
		m.checkKept([]string{first}) // it confirms the backup
		m.switchTo(b)
		m.awaitUnconfirmed("predate a confirmed move")
		m.switchTo(a)
		snapshot := m.manifest().Snapshots[0].ID
		m.enable(1)
		time.Sleep(2 * time.Minute)
		m.d.Await("the first snapshot to expire", func() bool { return len(m.objects(snapshot)) == 0 })
	})
}

func TestOldDisksLeaveAnUnconfirmedMoveAlone(t *testing.T) {
	runMover(t, func(m *mover) {
		before := m.write(3, "before")
		old := m.moveTo(m.TempDir())
		moved := m.write(5, "moved")
		name, data := path.Base(m.awaitUnconfirmed(movedText)), m.objects("/data/")
		current := m.switchTo(old)
		stale := m.write(2, "stale")
		m.awaitUnconfirmed(name)
		time.Sleep(100 * time.Second) // two collections
		m.check(before, stale)
		m.must(m.service().DisablePITR(m.ctx, orders))
		m.enable(0)
		time.Sleep(10 * time.Second)
		m.checkKept(data)
		m.checkRestore(name, moved)
		m.checkRestore("none", stale)

		m.switchTo(current)
		time.Sleep(35 * time.Second)
		m.confirm(0)
		m.check(before, moved)
		m.checkRestore("", m.write(1, "confirmed"))
	})
}

func TestOldDisksDoNotSupersedeAConfirmedMove(t *testing.T) {
	runMover(t, func(m *mover) {
		old := m.moveTo(m.TempDir())
		m.confirm(0)
		moved := m.write(5, "moved")
		current := m.switchTo(old)
		m.put(4, "overtaking") // its journal passes the position at which the moved region's ends
		stale := m.write(3, "stale")
		m.checkRestore(path.Base(m.awaitUnconfirmed("predate a confirmed move")), stale)
		m.checkRestore("none", moved)
		m.switchTo(current)
		m.confirm(1)
		m.check(moved, m.write(1, "later"))
		m.checkNoGaps()
	})
}

func TestKeysOfACopyStayApart(t *testing.T) {
	runMover(t, func(m *mover) {
		before := m.write(3, "before")
		m.keys = []seal.Key{{1}, {2}}
		original := m.moveTo(m.TempDir())
		m.write(2, "added")
		m.keys = []seal.Key{{2}, {1}}
		m.switchTo(m.dir)
		m.write(1, "rotated")
		if keys := m.objects("/keys/eu/" + m.keys[1].ID()); len(keys) != 1 {
			m.Errorf("the original's archive key is stored as %v", keys)
		}
		offline := archive.New(archive.Config{Store: objstore.Over(m.d.Store).Archive(), Keys: m.keys})
		must.Get(offline.Rewrap(m.ctx, "eu"))
		if _, err := offline.Retire(m.ctx, "eu", m.keys[1].ID(), nil); err == nil || !strings.Contains(err.Error(), "confirm-move") {
			m.Errorf("retiring the original's key: %v", err)
		}
		m.keys = m.keys[1:]
		m.switchTo(original)
		m.confirm(1)
		m.check(before, m.write(1, "later"))
	})
}

func TestConfirmationEndsAConflictWithARunningCopy(t *testing.T) {
	shortHour(t)
	runWithCloneOn(t, "host", func(r *rig, c *clone) {
		r.enable(0)
		c.copyDisk(r)
		moved := &mover{rig: r.start("clone")}
		moved.awaitConflict()
		if branches := r.objects("/branches/"); len(branches) > 0 {
			r.Errorf("the copy of a running region wrote %v", branches)
		}
		if c, err := moved.service().ConfirmMove(r.ctx, false); err == nil || !strings.Contains(err.Error(), "still archiving") {
			r.Fatalf("while the original runs: got %+v, %v", c, err)
		}
		r.d.Stop("eu")
		moved.confirm(0)
		moved.checkStored(moved.write(2, "moved").want)
	})
}

// Such a copy inherits the name of the branch that the original is still writing.
func TestConfirmationIsRefusedAtTheCopyOfAnUnconfirmedRegion(t *testing.T) {
	runWithCloneOn(t, "host", func(r *rig, c *clone) {
		r.enable(0)
		r.d.Stop("eu")
		c.copyDisk(r)
		original := &mover{rig: r.start("clone")}
		original.write(2, "moved")
		synctest.Wait()
		r.must(os.RemoveAll(c.source))
		r.must(sparse.CopyDir(c.source, c.dir))
		copied := r.start("eu")
		copied.awaitConflict()
		original.write(1, "later")
		if c, err := copied.service().ConfirmMove(r.ctx, false); err == nil || !strings.Contains(err.Error(), "still archiving") {
			r.Fatalf("while the original runs: got %+v, %v", c, err)
		}
		original.confirm(0)
	})
}

// The original's manifest trails, so at first it ends before the copy has started.
func TestConfirmationIsRefusedAtACopyThatHasJustStarted(t *testing.T) {
	runWithCloneOn(t, "host", func(r *rig, c *clone) {
		r.enable(0)
		c.copyDisk(r)
		time.Sleep(25 * time.Second)
		(&mover{rig: r}).write(1, "later")
		copied := r.start("clone")
		r.d.Await("the copy to read the archive", func() bool { return strings.Contains(copied.archiveError(), "ahead of this region's disks") })
		if c, err := copied.service().ConfirmMove(r.ctx, false); err == nil || c.Confirmed {
			r.Errorf("while the original runs: got %+v, %v", c, err)
		}
	})
}

func TestConfirmationIsRefusedWhileOtherDisksArchive(t *testing.T) {
	runWithCloneOn(t, "host", func(r *rig, c *clone) {
		r.enable(0)
		r.d.Stop("eu")
		c.copyDisk(r)
		moved := &mover{rig: r.start("clone")}
		moved.write(2, "moved")
		old := &mover{rig: r.start("eu")}
		old.write(1, "stale")
		for name, m := range map[string]*mover{"moved": moved, "old": old} {
			if c, err := m.service().ConfirmMove(r.ctx, false); err == nil || c.Confirmed || !strings.Contains(err.Error(), "still archiving") {
				r.Fatalf("at the %s disks: got %+v, %v", name, c, err)
			}
		}
		r.d.Stop("eu")
		time.Sleep(time.Minute)
		if c := must.Get(moved.service().ConfirmMove(r.ctx, false)); !c.Confirmed || c.OtherArchived.IsZero() {
			r.Errorf("got %+v", c)
		}
	})
}

// The old machines may start again with their release, which would collect a branch's data.
func TestMoveFromAnEarlierReleaseWritesNoBranch(t *testing.T) {
	runMover(t, func(m *mover) {
		m.write(1, "before")
		m.must(m.service().RecordLocationsAsBefore(m.ctx))
		m.moveTo(m.TempDir())
		m.put(3, "paused")
		paused := m.mark()
		m.d.Await("PITR to pause", func() bool { return strings.Contains(m.archiveError(), "as is point-in-time recovery") })
		if branches := m.objects("/branches/"); len(branches) > 0 {
			m.Errorf("the store has %v", branches)
		}
		m.confirm(0)
		m.moveTo(m.TempDir())
		m.check(paused, m.write(1, "moved again"))
	})
}

func TestRollbackToBeforeTheConfirmationKeepsTheArchive(t *testing.T) {
	runMover(t, func(m *mover) {
		before, snapshot := m.write(3, "before"), m.TempDir()
		m.moveTo(m.TempDir())
		moved := m.write(2, "moved")
		m.d.Stop("eu")
		m.must(os.CopyFS(snapshot, os.DirFS(m.dir)))
		m.d.Start("eu")
		m.confirm(0)
		m.d.Stop("eu")
		m.must(os.RemoveAll(m.dir))
		m.must(os.Rename(snapshot, m.dir))
		m.d.Start("eu")
		m.check(before, moved, m.write(1, "restored"))
	})
}

// After a rollback to a release without branches, only the parents link the manifest to their children.
func TestUnconfirmedRegionKeepsSplitPartitions(t *testing.T) {
	runMover(t, func(m *mover) {
		m.moveTo(m.TempDir())
		m.node.Split(orders)
		m.write(3, "split")
		time.Sleep(30 * time.Second)
		if !slices.ContainsFunc(m.node.Node().Host().Groups(), func(g *group.Group) bool {
			s := g.Machine().Journal()
			return s.Retired() && len(s.Consumers) > 0
		}) {
			m.Error("the parents were released")
		}
		m.confirm(0)
		m.awaitParentsReleased()
	})
}
