package integration

import (
	"bytes"
	"net/http"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/storage/seal"
)

// restore returns the outcome for the identities.
func (w *world) restore(r regionrestore.Request) string {
	region := w.At("eu").RegionRestore()
	plan := must.Get(region.Plan(w.t.Context(), r))
	must.Succeed(w.t, regionrestore.Run(w.t.Context(), region, plan, func() {}))
	if len(plan.Resources) == 0 {
		return "none"
	}
	return string(plan.Resources[0].State)
}

func TestRestoreOfARegionRestoresItsUsers(t *testing.T) {
	store, key := "shop", must.Get(seal.ParseKeys(bytes.Repeat([]byte("ab"), 32)))
	configure := func(c *process.Config) { c.IdentityStore, c.Node.Keys = store, key }
	runIdentityStore(t, processtest.Options{Durable: true, Configure: configure}, onlyAdmin, func(w *world) {
		w.At("eu").CreateTable("orders")
		must.Get(w.At("eu").Backups().EnablePITR(w.t.Context(), "orders", 7))
		kept, revoked := w.addUser("eu", "app", allow("*")), w.addKey("eu", "app")
		time.Sleep(25 * time.Second)
		w.want(w.deleteKey("eu", "app", revoked), ok)
		time.Sleep(11 * time.Second)
		for o, err := range objstore.All(w.t.Context(), w.Store, "") {
			w.wantNoSecret(kept, must.Get(o, err).Key, string(must.Get(objstore.GetBytes(w.t.Context(), w.Store, o.Key, 1<<20))))
		}
		lost := regionrestore.Request{Region: "eu", RegionID: w.At("eu").Env().RegionID()}
		replace := func(newStore string) {
			store = newStore
			w.Wipe("eu")
			w.Start("eu-1")
			time.Sleep(5 * time.Second)
		}

		for _, name := range []string{"shop", "", "of-a-new-deployment"} {
			replace(name)
			one, skip := lost, lost
			one.Tables, skip.SkipResources = []string{"orders"}, true
			w.want(w.restore(one)+" "+w.restore(skip), "none SKIPPED")
			w.wantAt(kept, unknown, "eu")
			w.want(w.restore(lost), "RESTORED")
			w.wantAt(kept, ok, "eu")
			w.wantAt(revoked, unknown, "eu")
			w.want(w.deleteKey("eu", "app", kept), ok)
			w.want(w.restore(lost), "RESTORED")
			w.wantAt(kept, unknown, "eu")
		}

		replace("production")
		w.addUser("eu", "own", allow("*"))
		w.want(w.restore(lost), "FAILED")
		w.wantAt(kept, unknown, "eu")
		w.operate("eu", http.MethodPost, "/iam/enable?store=shop&rename=true")
		w.want(w.restore(lost), "RESTORED")
		w.wantAt(kept, ok, "eu")

		w.operate("eu", http.MethodPost, "/iam/disable")
		time.Sleep(25 * time.Second)
		lost.RegionID = w.At("eu").Env().RegionID()
		replace("shop")
		w.want(w.restore(lost), "DISABLED")
		w.wantAt(kept, unknown, "eu")
	})
}
