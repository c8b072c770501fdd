package archiver_test

import (
	"errors"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/storage"
)

func TestRemoteArchiveIsChosenByIdentity(t *testing.T) {
	run(t, twoRegions, func(r *rig) {
		us := r.at("us")
		latest := func(region string) (archiver.Point, error) {
			return us.service().ResolveTime(r.ctx, region, orders, time.Time{})
		}
		r.put(3, "a")
		r.enable(0)
		r.must(r.service().DisablePITR(r.ctx, orders))
		if _, err := latest("eu"); !errors.Is(err, archiver.ErrPITRDisabled) {
			r.Errorf("while the disabled archive awaits deletion: %v", err)
		}
		r.put(4, "b")
		want := r.scan(orders)
		r.failUploads("/manifests/")
		_, err := r.service().EnablePITR(r.ctx, orders, 0)
		r.must(err)
		if _, err := latest("eu"); storage.KindOf(err) != storage.Unavailable {
			r.Errorf("before the first manifest: %v", err)
		}
		r.healStore()
		r.read(r.point(time.Time{}))

		a := us.node.Backups().Archive()
		entries, err := a.Inventory(r.ctx, archive.Dir{})
		r.must(err)
		for _, region := range [][2]string{{"eu", "drill"}, {"unlinked", "one"}, {"unlinked", "two"}} {
			m := entries[0].Manifest
			m.Dir = archive.Dir{Region: region[0], RegionID: region[1], TableID: "other", Name: "pitr-9"}
			r.must(a.WriteManifest(r.ctx, m))
		}
		if _, err := latest("unlinked"); storage.KindOf(err) != storage.Validation {
			r.Errorf("with two regions of one name: %v", err)
		}
		for _, state := range []string{"up", "down"} {
			if state == "down" {
				r.d.Stop("eu")
			}
			p, err := latest("eu")
			r.must(err)
			us.expect("while the region is "+state, us.read(p), want)
		}
	})
}
