package integration

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// serving returns the nodes of eu that pass the traffic check.
func (w *world) serving() string {
	var nodes []string
	for _, node := range w.NodesOf("eu") {
		if w.At(node).Serving(false) == nil {
			nodes = append(nodes, node)
		}
	}
	return strings.Join(nodes, " ")
}

func TestNodeWithAStaleCredentialsFile(t *testing.T) {
	nodes := []string{"eu-1", "eu-2", "eu-3"}
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true}, fileWith(1, ""), func(w *world) {
		time.Sleep(10 * time.Second)
		// A rotation adds a key, one node at a time.
		for i, want := range []string{"eu-1 eu-2 eu-3", "eu-1 eu-2", "eu-1 eu-2 eu-3"} {
			w.replaceFile(fileWith(2, ""), nodes[i])
			for range 10 {
				time.Sleep(time.Second / 2)
				w.wantAt(keyOf(0), ok, nodes...)
				w.wantAt(keyOf(1), ok, nodes[:i+1]...)
				w.wantText(w.serving(), "eu-1 eu-2")
			}
			w.want(w.serving(), want)
		}

		// One node misses the removal of a key, and the import of another.
		w.wantText(w.operate("eu-1", http.MethodPost, "/iam/import?keep=admin&keep=app1"), "200 ")
		w.Stop("eu-3")
		w.replaceFile(onlyAdmin, "eu-1", "eu-2")
		time.Sleep(5 * time.Second)
		w.Start("eu-3")
		for range 2 {
			w.wantAt(keyOf(1), unknown, "eu-3")
			w.wantAt(keyOf(0), ok, "eu-3")
			w.wantAt(admin, ok, "eu-3")
			w.wantText(fmt.Sprint(w.At("eu-3").Serving(false)), "newer credentials file")
			time.Sleep(15 * time.Second)
		}
		w.replaceFile(onlyAdmin, "eu-3")
		time.Sleep(3 * time.Second)
		w.want(w.serving(), "eu-1 eu-2 eu-3")
	})
}

func TestStaleNodeRefusesChangedUsersAndRoles(t *testing.T) {
	file := func(action, keys string) string {
		policies := `"Policies": [` + *allow(action) + `]`
		trust := `"AssumeRolePolicyDocument": ` + *trustOf("user/admin")
		return `{"Users": {` + adminEntry + `, "app": {"AccessKeys": [{"AccessKeyId": "app", "SecretAccessKey": "secret"}], ` + policies + `}},
			"Roles": {"changed": {` + trust + `, ` + policies + `}, "same": {` + trust + `, "Policies": [` + *allow("*") + `]}}, "SessionKeys": [` + keys + `]}`
	}
	const first, second, unavailable = `"the first of all keys, long enough"`, `"the second of all keys, long enough"`, "ServiceUnavailable"
	app := admin
	app.AccessKeyID = "app"
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3}}, file("*", first), func(w *world) {
		time.Sleep(10 * time.Second)
		changed, same := must.Get(w.assume("eu-3", admin, "role/changed")), must.Get(w.assume("eu-3", admin, "role/same"))
		w.replaceFile(file("dynamodb:Scan", second+","+first), "eu-1", "eu-2")
		time.Sleep(3 * time.Second)
		w.want(w.works("eu-1", app)+w.works("eu-3", app)+w.works("eu-3", changed), denied+unavailable+unavailable)
		w.want(outcome(w.assume("eu-3", admin, "role/changed")), unavailable)
		w.want(w.works("eu-3", admin)+w.works("eu-3", same)+outcome(w.assume("eu-3", admin, "role/same")), "okokok")

		w.replaceFile(file("*", second), "eu-1", "eu-2")
		time.Sleep(3 * time.Second)
		w.want(w.works("eu-3", app)+w.works("eu-3", same), ok+unknown)
		w.replaceFile(fileWith(0, ""), "eu-1", "eu-2")
		time.Sleep(3 * time.Second)
		w.want(w.works("eu-3", same)+w.works("eu-3", admin), unknown+ok)
	})
}

func TestUndoingAChangeOfTheFileByRestarts(t *testing.T) {
	restart := func(w *world, node, file string) {
		w.Stop(node)
		must.Succeed(w.t, os.WriteFile(w.path(node, "json"), []byte(file), 0o600))
		must.Succeed(w.t, os.Chtimes(w.path(node, "json"), time.Now(), time.Now()))
		w.Start(node)
		time.Sleep(20 * time.Second)
	}
	change := func(w *world, file string, nodes ...string) {
		for _, node := range nodes {
			must.Succeed(w.t, os.WriteFile(w.path(node, "json"), []byte(file), 0o600))
			must.Succeed(w.t, os.Chtimes(w.path(node, "json"), time.Now(), time.Now()))
			must.Succeed(w.t, w.At(node).Reload())
		}
		time.Sleep(5 * time.Second)
	}
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true}, fileWith(1, ""), func(w *world) {
		for _, node := range w.NodesOf("eu") { // the files must not be newer than the test's clock
			restart(w, node, fileWith(1, ""))
		}
		change(w, onlyAdmin, "eu-1", "eu-2")
		restart(w, "eu-3", fileWith(1, "")) // it has never had the new file
		w.want(w.serving()+" "+w.works("eu-3", keyOf(0)), "eu-1 eu-2 "+unknown)

		change(w, onlyAdmin, "eu-3")
		restart(w, "eu-3", fileWith(1, ""))
		w.want(w.serving()+" "+w.works("eu-3", keyOf(0)), "eu-1 eu-2 eu-3 "+ok)
	})
}

func TestStaleFileInARegionOfTwoNodes(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 2}, Durable: true}, fileWith(1, ""), func(w *world) {
		time.Sleep(10 * time.Second)
		for _, node := range w.NodesOf("eu") { // a new key leaves the existing ones alone
			w.replaceFile(fileWith(2, ""), node)
			time.Sleep(3 * time.Second)
			w.wantAt(keyOf(0), ok, "eu-1", "eu-2")
			w.wantAt(keyOf(1), ok, node)
		}
		saved := w.path("eu-2", "saved")
		must.Succeed(w.t, os.Rename(w.path("eu-2", "json"), saved))
		must.Succeed(w.t, os.Chtimes(saved, time.Now(), time.Now()))
		w.replaceFile(onlyAdmin, "eu-2")
		time.Sleep(3 * time.Second)
		w.want(w.serving()+" "+w.works("eu-1", keyOf(0))+" "+w.works("eu-1", admin), "eu-2 "+unknown+" ok")

		// mv keeps the old modification time.
		w.replaceFile(onlyAdmin, "eu-1")
		time.Sleep(3 * time.Second)
		w.Stop("eu-2")
		must.Succeed(w.t, os.Rename(saved, w.path("eu-2", "json")))
		w.Start("eu-2")
		time.Sleep(20 * time.Second)
		w.want(w.serving()+" "+w.works("eu-2", keyOf(0)), "eu-2 ok")
	})
}

func TestUnreadableStoreCallsNoKeyInvalid(t *testing.T) {
	runIdentityStore(t, processtest.Options{Durable: true}, onlyAdmin, func(w *world) {
		const space, unavailable = "identities/entities", "ServiceUnavailable"
		key := w.addUser("eu", "app", allow("*"))
		w.addRole("eu", "/", "ops")
		w.want(w.works("eu", keyOf(0)), unknown)
		damaged := systable.Write{Space: space, Record: systable.Record{Key: "damaged", Value: []byte("{")}}
		must.Get(systable.New(w.At("eu").Node()).Commit(w.t.Context(), damaged))
		w.Stop("eu-1")
		w.Start("eu-1")
		time.Sleep(5 * time.Second)
		w.want(w.works("eu", key)+outcome(w.assume("eu", admin, "role/ops"))+w.works("eu", admin)+w.serving(), unavailable+unavailable+ok)

		damaged.Delete, damaged.Value = true, nil
		must.Get(systable.New(w.At("eu").Node()).Commit(w.t.Context(), damaged))
		time.Sleep(5 * time.Second)
		w.want(w.works("eu", key)+w.works("eu", keyOf(0))+w.serving(), ok+unknown+"eu-1")
	})
}

func TestCutOffNodeCallsNoNewKeyInvalid(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3}}, onlyAdmin, func(w *world) {
		known := w.addUser("eu-1", "app", allow("*"))
		time.Sleep(time.Second)
		w.Net.Cut("eu-3", "eu-1")
		w.Net.Cut("eu-3", "eu-2")
		time.Sleep(15 * time.Second)
		identify := func(as aws.Credentials) string {
			return outcome(sts.NewFromConfig(w.config("eu-3", as)).GetCallerIdentity(w.t.Context(), nil))
		}
		w.want(identify(w.addKey("eu-1", "app"))+" "+identify(known), "ServiceUnavailable ok")
	})
}
