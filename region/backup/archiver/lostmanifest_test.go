package archiver_test

import (
	"slices"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/seal"
)

var encrypted = processtest.Options{Durable: true, Configure: func(c *process.Config) { c.Node.Keys = []seal.Key{{1}} }}

// archived writes items, and waits until a manifest has them.
func (r *rig) archived(value string) moment {
	r.put(3, value)
	defer time.Sleep(25 * time.Second)
	return r.mark()
}

func TestRestartRebuildsALostManifestFromAnEarlierOne(t *testing.T) {
	run(t, encrypted, func(r *rig) {
		r.enable(0)
		first, second := r.archived("a"), r.archived("b")
		r.d.Stop("eu")
		r.lose(slices.Max(r.objects("/manifests/")))
		r.d.Start("eu")
		r.awaitWindow("the new manifest", func(w archiver.Window) bool { return w.Unusable == "" })
		r.check(first, second, r.archived("c"))
		r.checkNoGaps()
	})
}

func TestRestartReplacesAnArchiveWithoutAManifest(t *testing.T) {
	for name, areas := range map[string][]string{
		"manifests": {"/manifests/"}, "markers too": {"/manifests/", "/commits/"}, "key": {"/keys/"},
	} {
		t.Run(name, func(t *testing.T) {
			archiver.ShortenDays(t, time.Minute)
			run(t, encrypted, func(r *rig) {
				r.enable(2)
				old := r.archived("a")
				point := r.point(old.at)
				r.d.Stop("eu")
				var putBack []func()
				for _, area := range areas {
					putBack = append(putBack, r.lose(area))
				}
				kept := r.objects(point.Archive)
				r.d.Start("eu")
				r.awaitWindow("the new archive", func(w archiver.Window) bool { return w.Unusable == "" && w.Earliest.After(old.at) })
				r.refused(old.at)
				r.check(r.archived("b"))
				if now := r.objects(point.Archive); !slices.Equal(now, kept) || r.window().Days != 2 {
					r.Errorf("the old archive had %v, and has %v; the window is %+v", kept, now, r.window())
				}
				for _, f := range putBack {
					f()
				}
				r.expect("the old archive", r.read(point), old.want)
				time.Sleep(90 * time.Second)
				r.d.Await("the old archive to expire", func() bool { return len(r.objects(point.Archive)) == 0 })
			})
		})
	}
}

func TestCopyDoesNotRepairALostManifest(t *testing.T) {
	archiver.ShortenDays(t, time.Minute)
	runWithCloneOn(t, "host", func(r *rig, c *clone) {
		r.enable(0)
		r.archived("a")
		name := r.node.Record(orders).PITR.ID
		r.d.Stop("eu")
		c.copyDisk(r)
		r.lose("/manifests/")
		copied := r.start("clone")
		time.Sleep(time.Minute)
		if written := r.objects("/manifests/"); len(written) > 0 || copied.node.Record(orders).PITR.ID != name {
			r.Errorf("the copy started an archive, and wrote %v", written)
		}
	})
}
