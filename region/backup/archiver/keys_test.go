package archiver_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/archive"
	"github.com/roundtabledb/roundtable/region/backup/archiver"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/objstore"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage/seal"
)

func TestLostKeyHidesWhatItEncryptsUntilItIsBack(t *testing.T) {
	archiver.VerifyEvery(t, 10*time.Second)
	keys := []seal.Key{{1}}
	run(t, processtest.Options{Durable: true, Configure: func(c *process.Config) { c.Node.Keys = keys }}, func(r *rig) {
		r.put(5, "a")
		r.enable(0)
		old, b := r.mark(), r.create()
		r.finished(b)
		r.d.Stop("eu")
		keys = []seal.Key{{2}, {1}} // writers put back only their current archive key
		r.d.Start("eu")
		time.Sleep(30 * time.Second)

		putBack := r.lose("/keys/eu/" + keys[1].ID())
		r.awaitWindow("the new snapshot", repaired)
		r.refused(old.at)
		if reason := r.window().Gaps[0].Reason; !strings.Contains(reason, "keys/eu/") {
			r.Errorf("the gap does not name the key: %s", reason)
		}
		r.awaitHealth("the loss of the backup", func(h *status.ArchiveHealth) bool { return h.Unusable == 1 })
		r.check(r.mark())

		putBack()
		r.awaitWindow("the gap to close", func(w archiver.Window) bool { return !hasGap(w) })
		r.awaitHealth("the repair", func(h *status.ArchiveHealth) bool { return !h.Degraded() })
		r.check(old)
		r.expect("the backup", r.readBackup(b), old.want)
	})
}

// The test ends before the backup's first pass is due, and nothing reads the backup or the window.
func TestLostKeyPromptsVerificationOfOtherArchives(t *testing.T) {
	run(t, encrypted, func(r *rig) {
		r.enable(0)
		r.archived("a")
		r.finished(r.create())
		old := r.node.Record(orders).PITR.ID
		r.d.Stop("eu")
		r.lose("/keys/")
		r.d.Start("eu")
		time.Sleep(3 * time.Minute)
		if r.node.Record(orders).PITR.ID == old {
			r.Fatal("the table has no new archive")
		}
		if f := r.node.Status(r.ctx).Archive.Findings; len(f) != 1 || f[0].Backup == "" || !f[0].Unusable {
			r.Errorf("got the findings %+v, want only the unusable backup", f)
		}
	})
}

func TestEachLossOfAKeyPromptsVerification(t *testing.T) {
	archiver.RecheckEvery(t, 10*time.Second)
	keys := []seal.Key{{1}}
	run(t, processtest.Options{Durable: true, Configure: func(c *process.Config) { c.Node.Keys = keys }}, func(r *rig) {
		r.put(5, "a")
		reported := r.create()
		r.finished(reported)
		r.finished(r.create())
		r.d.Stop("eu")
		keys = []seal.Key{{2}, {1}}
		r.d.Start("eu")

		for _, loss := range []string{"the first loss", "the second loss"} {
			time.Sleep(30 * time.Second) // until no pass is due
			putBack := r.lose("/keys/eu/" + keys[1].ID())
			r.must(r.service().Suspect(r.ctx, reported))
			r.awaitHealth(loss+" of both backups", func(h *status.ArchiveHealth) bool { return h.Unusable == 2 })
			putBack()
			r.awaitHealth("the repair of "+loss, func(h *status.ArchiveHealth) bool { return !h.Degraded() })
		}
	})
}

// An archiver that took over an unencrypted manifest would encrypt it, and so vouch for it.
func TestUnencryptedManifestsAreUsedOnlyOnRequest(t *testing.T) {
	accept := false
	configure := func(c *process.Config) { c.Node.Keys, c.ObjectStore.AcceptUnencrypted = []seal.Key{{1}}, accept }
	run(t, processtest.Options{Durable: true, Configure: configure}, func(r *rig) {
		r.put(5, "a")
		r.enable(0)
		old, b := r.mark(), r.create()
		r.finished(b)
		time.Sleep(30 * time.Second)
		restart := func(accepts bool) {
			r.d.Stop("eu")
			accept = accepts
			r.d.Start("eu")
			time.Sleep(2 * time.Minute)
		}
		r.d.Stop("eu")
		store := objstore.Over(r.d.Store).Archive()
		for _, e := range must.Get(archive.New(archive.Config{Store: store, Keys: []seal.Key{{1}}}).Inventory(r.ctx, archive.Dir{})) {
			r.must(archive.New(archive.Config{Store: store}).WriteManifest(r.ctx, e.Manifest))
		}
		r.d.Start("eu")
		time.Sleep(3 * time.Minute)

		const setting = "--accept-unencrypted-backups"
		_, ofBackup := r.service().ResolveBackup(r.ctx, r.ref(b))
		_, ofTime := r.service().ResolveTime(r.ctx, "eu", orders, old.at)
		for _, text := range []string{fmt.Sprint(ofBackup), fmt.Sprint(ofTime), string(must.Get(json.Marshal(r.node.Status(r.ctx))))} {
			if !strings.Contains(text, setting) {
				r.Errorf("%s is not named in: %.2000s", setting, text)
			}
		}

		restart(true)
		r.expect("the backup", r.readBackup(b), old.want)
		restart(false)
		r.put(5, "b")
		r.check(old, r.mark())
	})
}
