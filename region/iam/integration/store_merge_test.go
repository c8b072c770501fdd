package integration

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/iam"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/backup/regionrestore"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/command"
)

var denyListing = policyOf(statement("Deny", "dynamodb:ListTables", "*", ""))

func (w *world) putPolicy(node, user, name string, policy *string) {
	must.Get(w.iam(node).PutUserPolicy(w.t.Context(), &iam.PutUserPolicyInput{UserName: &user, PolicyName: &name, PolicyDocument: policy}))
}

func (w *world) deletePolicy(node, user, name string) {
	must.Get(w.iam(node).DeleteUserPolicy(w.t.Context(), &iam.DeleteUserPolicyInput{UserName: &user, PolicyName: &name}))
}

func TestMergeAfterACutLink(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, onlyAdmin, func(w *world) {
		mixed, repeated, deleted := w.addUser("eu", "mixed", denyListing), w.addUser("eu", "repeated", denyListing), w.addUser("eu", "deleted", allow("*"))
		time.Sleep(2 * time.Second)
		w.separate("eu", "us")
		w.deletePolicy("eu", "mixed", "own")
		w.putPolicy("eu", "repeated", "own", allow("*"))
		w.deletePolicy("eu", "deleted", "own")
		time.Sleep(time.Second)
		w.putPolicy("us", "mixed", "wide", allow("*"))
		w.putPolicy("us", "repeated", "own", denyListing)
		w.putPolicy("us", "deleted", "own", allow("dynamodb:*"))
		w.heal()
		w.wantAt(mixed, unknown, "eu", "us")
		w.wantAt(repeated, denied, "eu", "us")
		w.wantAt(deleted, denied, "eu", "us")
		w.want(w.problems("eu")+" "+w.problems("us"), "identity_conflict identity_conflict")
		w.wantText(w.operate("eu", http.MethodGet, "/iam"), "roundtable iam resolve user/mixed")

		w.wantText(w.operate("us", http.MethodPost, "/iam/resolve?name=user/mixed&name=user/deleted"), "400 ", "user/deleted")
		w.wantAt(mixed, unknown, "us")
		w.wantText(w.operate("us", http.MethodPost, "/iam/resolve?name=user/mixed"), `200 {"resolved":["user/mixed"]}`)
		w.putPolicy("us", "deleted", "own", allow("*"))
		time.Sleep(3 * time.Second)
		w.wantAt(mixed, ok, "eu", "us")
		w.wantAt(deleted, ok, "eu", "us")
		w.want(w.problems("eu")+w.problems("us"), "")
	})
}

func TestOnlyTagsThatAPolicyTestsConflict(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, onlyAdmin, func(w *world) {
		tag := func(node, user, key string) {
			must.Get(w.iam(node).TagUser(w.t.Context(), &iam.TagUserInput{UserName: &user, Tags: tags(key, "yes")}))
		}
		billed, cleared := w.addUser("eu", "billed", allow("dynamodb:ListTables")), w.addUser("eu", "cleared", allow("dynamodb:ListTables"))
		w.At("us").CreateTable("orders")
		time.Sleep(2 * time.Second)
		w.separate("eu", "us")
		w.want(w.putTablePolicy("us", statement("Deny", "dynamodb:Scan", "*", `,"Principal":"*","Condition":{"Null":{"aws:PrincipalTag/cleared":"true"}}`)), ok)
		tag("eu", "billed", "cost")
		tag("us", "billed", "owner")
		tag("eu", "cleared", "cleared")
		w.putPolicy("us", "cleared", "wide", allow("*"))
		time.Sleep(2 * time.Second)
		w.heal()
		w.wantAt(billed, ok, "eu", "us")
		w.wantAt(cleared, unknown, "eu", "us")
	})
}

// One of the changes in us falls between eu's reading its state and sending it the merged one.
func TestChangeDuringAnExchangeIsChecked(t *testing.T) {
	const delay = 200 * time.Millisecond
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, onlyAdmin, func(w *world) {
		w.Net.SetDelay("eu-1", "us-1", delay, 0)
		w.Net.SetDelay("us-1", "eu-1", delay, 0)
		for i := range 4 {
			name := strings.Repeat("u", i+1)
			key := w.addUser("eu", name, denyListing)
			time.Sleep(5 * time.Second)
			w.deletePolicy("eu", name, "own")
			time.Sleep(time.Duration(i+1)*delay + delay/2)
			concurrent := len(must.Get(w.iam("us").ListUserPolicies(w.t.Context(), &iam.ListUserPoliciesInput{UserName: &name})).PolicyNames) > 0
			w.putPolicy("us", name, "wide", allow("*"))
			time.Sleep(8 * time.Second)
			w.wantAt(key, map[bool]string{true: unknown, false: ok}[concurrent], "eu", "us")
		}
	})
}

func TestRegionAtVersion12ConvergesWithANewerOne(t *testing.T) {
	configure := func(c *process.Config) {
		if c.Node.Region == "us" {
			c.Node.Level = command.V12
		}
	}
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Configure: configure}, onlyAdmin, func(w *world) {
		key := w.addUser("us", "app", allow("*"))
		time.Sleep(2 * time.Second)
		w.separate("eu", "us")
		w.deletePolicy("eu", "app", "own")
		time.Sleep(time.Second)
		w.putPolicy("us", "app", "own", allow("dynamodb:*"))
		w.heal()
		w.wantAt(key, denied, "eu", "us")
		w.putPolicy("us", "app", "own", allow("*"))
		time.Sleep(2 * time.Second)
		w.wantAt(key, ok, "eu", "us")
	})
}

func TestRebuiltRegionStaysDisabled(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Durable: true}, onlyAdmin, func(w *world) {
		rebuild := func() {
			w.Wipe("eu")
			w.Start("eu-1")
			time.Sleep(30 * time.Second)
		}
		key := w.addUser("us", "app", allow("*"))
		w.wantText(w.operate("eu", http.MethodPost, "/iam/disable"), "200 ")
		time.Sleep(2 * time.Second)
		rebuild()
		w.wantAt(key, unknown, "eu")
		w.wantAt(key, ok, "us")
		w.want(outcome(w.iam("eu").ListUsers(w.t.Context(), &iam.ListUsersInput{})), "InvalidAction")
		w.wantText(w.operate("eu", http.MethodGet, "/iam"), `"enabled":false`, `"counts":{"access key":1,"user":1}`)

		w.wantText(w.operate("eu", http.MethodPost, "/iam/enable"), `"enabled":true`)
		w.wantAt(key, ok, "eu")
		rebuild()
		w.wantAt(key, ok, "eu")

		// Only the object store learns that the region is disabled.
		w.At("eu").CreateTable("orders")
		must.Get(w.At("eu").Backups().EnablePITR(w.t.Context(), "orders", 7))
		w.separate("eu", "us")
		w.operate("eu", http.MethodPost, "/iam/disable")
		time.Sleep(25 * time.Second)
		lost := regionrestore.Request{Region: "eu", RegionID: w.At("eu").Env().RegionID()}
		w.Stop("eu-1")
		w.heal()
		rebuild()
		w.want(w.restore(lost), "DISABLED")
		w.wantAt(key, unknown, "eu")
		w.operate("eu", http.MethodPost, "/iam/enable")
		w.want(w.restore(lost), "RESTORED")
		w.wantAt(key, ok, "eu")
	})
}
