package integration

import (
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

func TestReplacedArchiveDoesNotFailTheRestore(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		d.fill("orders", 3)
		d.enablePITR("orders")
		time.Sleep(25 * time.Second)
		d.Deployment.Stop("eu-1")
		for _, key := range d.objects("/manifests/") {
			must.Succeed(t, d.Deployment.Store.Delete(t.Context(), key))
		}
		d.Deployment.Start("eu-1")
		time.Sleep(3 * time.Minute)
		d.lose("eu")
		if p := d.restore(regionrestore.Request{}, "orders:RESTORED"); p.Tables[0].Items != 3 {
			t.Errorf("restored %+v", p.Tables)
		}
	})
}

func TestOlderStateDoesNotSilentlyReplaceLostPITR(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		for _, table := range []string{"backed", "disabled", "renewed"} {
			d.fill(table, 1)
		}
		d.backUp("backed")
		d.backUp("disabled")
		time.Sleep(time.Second)
		beforePITR := time.Now()
		time.Sleep(time.Second)
		d.enablePITR("backed", "disabled", "renewed")
		closed, lost := d.Record("renewed").PITR.ID, []string{d.Record("backed").PITR.ID, d.Record("disabled").PITR.ID}
		must.Succeed(t, d.Backups().DisablePITR(t.Context(), "disabled"))
		must.Succeed(t, d.Backups().DisablePITR(t.Context(), "renewed"))
		d.enablePITR("renewed")
		lost = append(lost, d.Record("renewed").PITR.ID)
		d.lose("eu")
		remove := func(name, area string) {
			for _, key := range d.objects(name) {
				if strings.Contains(key, area) {
					must.Succeed(t, d.Store.Delete(t.Context(), key))
				}
			}
		}
		for _, name := range lost {
			remove(name, "/manifests/")
			remove(name, "/commits/")
		}

		d.restore(regionrestore.Request{}, "backed:FAILED disabled:RESTORED renewed:FAILED")
		for _, r := range []regionrestore.Request{{Archive: closed}, {Time: beforePITR, Tables: []string{"backed"}}} {
			if got := must.Get(d.service().Plan(t.Context(), r)).Tables[0]; got.State != regionrestore.Pending || got.Note != "" {
				t.Errorf("%+v does not need the lost archive, but got %+v", r, got)
			}
		}
		if got := must.Get(d.service().Plan(t.Context(), regionrestore.Request{AcceptInexact: true})); got.Count(regionrestore.Failed) > 0 {
			t.Errorf("the data of the lost archives prevents an inexact restore: %+v", got.Tables)
		}
		for _, name := range lost {
			remove(name, "/")
		}
		d.restore(regionrestore.Request{Latest: true, Tables: []string{"backed", "renewed"}}, "backed:FAILED renewed:FAILED")

		_, err := d.service().Plan(t.Context(), regionrestore.Request{Time: time.Now().Add(time.Hour), AcceptInexact: true})
		if err == nil || !strings.Contains(err.Error(), "what is left of it ends at") {
			t.Errorf("got %v for a time after the end of all archives", err)
		}

		const all = "backed:RESTORED disabled:RESTORED renewed:RESTORED"
		for _, got := range d.restore(regionrestore.Request{AcceptInexact: true}, all).Tables {
			if strings.Contains(got.Note, "no manifest") == (got.Name == "disabled") || strings.Contains(got.Note, "enable PITR") != (got.Name == "backed") {
				t.Errorf("the report has %+v", got)
			}
		}
		d.restore(regionrestore.Request{}, all)
	})
}

func TestPredecessorsOfLostArchives(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		for _, table := range []string{"healthy", "recreated", "renewed"} {
			d.fill(table, 1)
		}
		d.enablePITR("healthy", "recreated", "renewed")
		must.Succeed(t, d.Backups().DisablePITR(t.Context(), "renewed"))
		must.Get(d.Client.DeleteTable(t.Context(), &dynamodb.DeleteTableInput{TableName: new("recreated")}))
		time.Sleep(30 * time.Second)
		late := time.Now()
		d.fill("recreated", 2)
		d.enablePITR("recreated", "renewed")
		lost := []string{d.Record("recreated").PITR.ID, d.Record("renewed").PITR.ID}
		d.lose("eu")
		for _, name := range lost {
			for _, key := range d.objects(name) {
				must.Succeed(t, d.Store.Delete(t.Context(), key))
			}
		}

		if p := d.restore(regionrestore.Request{Tables: []string{"healthy"}}, "healthy:RESTORED"); p.Time.Before(late) {
			t.Errorf("a closed archive has moved the common time back to %v", p.Time)
		}
		d.restore(regionrestore.Request{Tables: []string{"recreated"}}, "recreated:SKIPPED recreated:FAILED")

		renewed := []string{"renewed"}
		interrupted := must.Get(d.service().Plan(t.Context(), regionrestore.Request{Tables: renewed, AcceptInexact: true}))
		must.Get(d.service().Start(t.Context(), interrupted.Tables[0].Source))
		d.restore(regionrestore.Request{Tables: renewed}, "renewed:RESTORED")
	})
}

func TestPredecessorDoesNotReplaceARegionWithoutManifests(t *testing.T) {
	runDisaster(t, func(t *testing.T, d *disaster) {
		var ids []string
		for _, table := range []string{"old", "new"} {
			d.fill(table, 1)
			d.backUp(table)
			time.Sleep(15 * time.Second)
			ids = append(ids, d.Backups().RegionDir().RegionID)
			d.lose("eu")
		}
		for _, key := range append(d.objects("/manifests/eu/"+ids[1]), d.objects("/commits/eu/"+ids[1])...) {
			must.Succeed(t, d.Store.Delete(t.Context(), key))
		}

		d.wantRefusal("several regions", ids[0], ids[1]+"  (no readable backup)")
		if _, err := d.service().Plan(t.Context(), regionrestore.Request{RegionID: ids[1]}); err == nil || !strings.Contains(err.Error(), "no manifest") {
			t.Errorf("got %v for the region without manifests", err)
		}
		d.restore(regionrestore.Request{RegionID: ids[0]}, "old:RESTORED")
	})
}

// A list without an archive would look like the loss of that archive.
func TestNextLeaderDeletesTheListAfterTheLastArchive(t *testing.T) {
	for name, area := range map[string]string{"nothing is left": "", "a later history has a manifest": "/manifests/", "a later history has only data": "/data/"} {
		t.Run(name, func(t *testing.T) {
			runDisaster(t, func(t *testing.T, d *disaster) {
				d.fill("orders", 1)
				d.enablePITR("orders")
				key, id := d.objects("/resources/eu/")[0], d.Record("orders").PITR.ID
				list := must.Get(objstore.GetBytes(t.Context(), d.Store, key, 1<<20))
				must.Succeed(t, d.Backups().DisablePITR(t.Context(), "orders"))
				d.Deployment.Stop("eu-1")
				must.Succeed(t, objstore.PutBytes(t.Context(), d.Store, key, list)) // as if its deletion had failed
				if area != "" {
					unknown := strings.Replace(d.objects(area)[0], id, "pitr-later", 1)
					must.Succeed(t, objstore.PutBytes(t.Context(), d.Store, unknown, []byte("contents")))
				}
				d.Deployment.Start("eu-1")
				time.Sleep(4 * time.Minute)
				if left := d.objects(id); len(left) > 0 {
					t.Fatalf("the disabled archive still has %v", left)
				}
				if got := d.objects("/resources/eu/"); (len(got) > 0) != (area != "") {
					t.Errorf("got the lists %v", got)
				}
			})
		})
	}
}
