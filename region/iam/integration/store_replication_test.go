package integration

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

func TestRevocationReachesAllNodesAndEndsSessions(t *testing.T) {
	nodes := []string{"eu-1", "eu-2", "eu-3", "us-1", "us-2", "us-3"}
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3, "us": 3}}, onlyAdmin, func(w *world) {
		for _, eu := range nodes[:3] {
			for _, us := range nodes[3:] {
				w.Net.SetDelay(eu, us, 150*time.Millisecond, 0)
				w.Net.SetDelay(us, eu, 150*time.Millisecond, 0)
			}
		}
		w.addRole("us-1", "/team/", "ops")
		key, other := w.addUser("eu-2", "app", allow("*")), w.addKey("eu-3", "app")
		time.Sleep(2 * time.Second)
		w.want(outcome(w.assume("eu-1", key, "role/ops")), "AccessDenied") // the path is part of the ARN
		session := must.Get(w.assume("eu-1", key, "role/team/ops"))
		chained, ofOther := must.Get(w.assume("us-2", session, "role/team/ops")), must.Get(w.assume("us-3", other, "role/team/ops"))
		for _, c := range []aws.Credentials{key, session, chained} {
			w.wantAt(c, ok, nodes...)
		}

		w.setActive("eu-3", "app", key, false)
		w.wantAt(key, unknown, "eu-3")
		time.Sleep(2 * time.Second)
		for _, c := range []aws.Credentials{key, session, chained} {
			w.wantAt(c, unknown, nodes...)
		}
		w.wantAt(ofOther, ok, nodes...)

		w.setActive("us-2", "app", key, true)
		w.want(w.deleteKey("us-2", "app", other), ok)
		time.Sleep(2 * time.Second)
		w.wantAt(key, ok, nodes...)
		for _, c := range []aws.Credentials{session, other, ofOther} {
			w.wantAt(c, unknown, nodes...)
		}
		w.want(w.problems("eu-1")+w.problems("us-1"), "")
	})
}

func TestSessionsDoNotPassToANewRoleOfTheSameName(t *testing.T) {
	runIdentityStore(t, processtest.Options{}, onlyAdmin, func(w *world) {
		w.addRole("eu", "/", "ops")
		session := must.Get(w.assume("eu", admin, "role/ops"))
		w.wantAt(session, ok, "eu")
		must.Get(w.iam("eu").DeleteRolePolicy(w.t.Context(), &iam.DeleteRolePolicyInput{RoleName: new("ops"), PolicyName: new("own")}))
		w.wantAt(session, denied, "eu")
		must.Get(w.iam("eu").DeleteRole(w.t.Context(), &iam.DeleteRoleInput{RoleName: new("ops")}))
		w.addRole("eu", "/", "ops")
		w.wantAt(session, unknown, "eu")
	})
}

func TestRevokedKeyCannotCreateAnotherBeforeItsNodeKnows(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3}}, onlyAdmin, func(w *world) {
		key := w.addUser("eu-2", "app", allow("*"))
		w.want(w.deleteKey("eu-1", "app", key), ok)
		w.want(outcome(w.iamAs("eu-2", key).CreateAccessKey(w.t.Context(), &iam.CreateAccessKeyInput{})), "InvalidClientTokenId")
	})
}

func TestNodesAndRegionsLearnOfRevocationsBeforeTheyServe(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3, "us": 1}, Durable: true}, onlyAdmin, func(w *world) {
		key, kept := w.addUser("eu-1", "app", allow("*")), w.addKey("eu-1", "app")
		time.Sleep(2 * time.Second)
		w.Stop("eu-3", "us-1")
		time.Sleep(5 * time.Second)
		w.want(w.deleteKey("eu-1", "app", key), ok)
		time.Sleep(15 * time.Second)
		w.want(w.problems("eu-1"), "identities_behind us")
		for _, node := range []string{"eu-3", "us-1"} {
			w.Start(node)
			w.wantAt(key, unknown, node)
			w.wantAt(kept, ok, node)
		}
		time.Sleep(10 * time.Second)
		w.want(w.problems("eu-1"), "")
	})
}

func TestKeysWorkWithoutAQuorum(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true}, onlyAdmin, func(w *world) {
		key, revoked := w.addUser("eu-1", "app", allow("*")), w.addKey("eu-1", "app")
		w.want(w.deleteKey("eu-1", "app", revoked), ok)
		time.Sleep(10 * time.Second)
		w.Stop("eu-2", "eu-3")
		for range 2 { // also after a restart
			time.Sleep(30 * time.Second)
			w.want(outcome(sts.NewFromConfig(w.config("eu-1", key)).GetCallerIdentity(w.t.Context(), nil)), ok)
			w.wantAt(revoked, "ServiceUnavailable", "eu-1") // a deleted key leaves no ID, so it looks like a new one
			w.want(w.problems("eu-1"), "identities_behind eu-1")
			w.want(w.deleteKey("eu-1", "app", key), "ServiceFailure")
			w.Stop("eu-1")
			w.Start("eu-1")
		}
		w.Start("eu-2", "eu-3")
		time.Sleep(15 * time.Second)
		w.want(w.problems("eu-1"), "")
		w.wantAt(revoked, unknown, "eu-1")
	})
}

func TestConcurrentChangesNeverReviveAKey(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, onlyAdmin, func(w *world) {
		ctx := w.t.Context()
		deleted, deactivated := w.addUser("eu", "app", allow("*")), w.addKey("eu", "app")
		must.Get(w.iam("eu").CreateUser(ctx, &iam.CreateUserInput{UserName: new("gone")}))
		time.Sleep(2 * time.Second)
		w.separate("eu", "us")
		w.want(w.deleteKey("eu", "app", deleted), ok)
		w.setActive("eu", "app", deactivated, false)
		must.Get(w.iam("eu").DeleteUser(ctx, &iam.DeleteUserInput{UserName: new("gone")}))
		time.Sleep(time.Minute)
		w.want(w.problems("eu"), "identities_behind us")
		w.wantText(w.operate("eu", http.MethodGet, "/iam"), `"state":"failed"`)
		for _, key := range []aws.Credentials{deleted, deactivated} {
			w.setActive("us", "app", key, false)
			w.setActive("us", "app", key, true)
		}
		must.Get(w.iam("us").AttachUserPolicy(ctx, &iam.AttachUserPolicyInput{UserName: new("gone"), PolicyArn: new(readOnly)}))
		orphan := w.addKey("us", "gone")
		w.wantAt(orphan, ok, "us")
		w.heal()
		must.Get(w.iam("eu").CreateUser(ctx, &iam.CreateUserInput{UserName: new("gone")}))
		for _, key := range []aws.Credentials{deleted, deactivated, orphan} {
			w.wantAt(key, unknown, "eu", "us")
		}
		w.want(w.problems("eu")+w.problems("us"), "")
	})
}

func TestTwoUsersOfOneName(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, onlyAdmin, func(w *world) {
		w.separate("eu", "us")
		first := w.addUser("eu", "app", allow("*"))
		time.Sleep(time.Second)
		second := w.addUser("us", "App", allow("*"))
		w.heal()
		w.wantAt(first, ok, "eu", "us")
		w.wantAt(second, unknown, "eu", "us")
		w.want(w.problems("us"), "identity_conflict")
		displaced := w.users("eu")[2]
		w.wantText(w.operate("eu", http.MethodGet, "/iam"), "user "+displaced+" lost the name App")

		rename := func(from, to string) string {
			return outcome(w.iam("eu").UpdateUser(w.t.Context(), &iam.UpdateUserInput{UserName: &from, NewUserName: &to}))
		}
		w.want(rename("app", "other"), "DeleteConflict") // the second would take over the name
		w.want(rename(displaced, "other"), ok)
		time.Sleep(3 * time.Second)
		w.wantAt(second, ok, "eu", "us")
		w.want(w.problems("us"), "")
	})
}

func TestOnlyStoresOfOneNameAreShared(t *testing.T) {
	names := map[string]string{"eu": "shop", "us": "staging", "ap": ""}
	configure := func(c *process.Config) { c.IdentityStore = names[c.Node.Region] }
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Configure: configure, Durable: true}, onlyAdmin, func(w *world) {
		key, staging := w.addUser("eu", "app", allow("*")), w.addUser("us", "tester", allow("*"))
		time.Sleep(15 * time.Second)
		w.wantAt(key, unknown, "us", "ap")
		w.wantAt(staging, unknown, "eu", "ap")
		w.want(w.problems("eu"), "")
		w.want(outcome(w.iam("ap").ListUsers(w.t.Context(), &iam.ListUsersInput{})), "InvalidAction")

		w.wantText(w.operate("ap", http.MethodPost, "/iam/enable?store=no/slash"), "400 ")
		w.wantText(w.operate("ap", http.MethodPost, "/iam/enable?store=shop"),
			`"managers":["`+arnPrefix+`user/admin"]`, `{"region":"eu","state":"current"},{"region":"us","state":"not shared"}`)
		w.wantAt(key, ok, "ap")

		w.wantText(w.operate("eu", http.MethodPost, "/iam/disable"), "200 ")
		w.Stop("eu-1")
		w.Start("eu-1") // its setting must not undo that
		w.wantAt(key, unknown, "eu")
		w.want(outcome(w.iam("eu").ListUsers(w.t.Context(), &iam.ListUsersInput{})), "InvalidAction")
		second := w.addKey("ap", "app")
		w.want(w.deleteKey("ap", "app", key), ok)
		time.Sleep(2 * time.Second)
		w.wantText(w.operate("eu", http.MethodPost, "/iam/enable"), `"store":"shop"`)
		w.wantAt(key, unknown, "eu")
		w.wantAt(second, ok, "eu")

		w.wantText(w.operate("ap", http.MethodPost, "/iam/enable?store=typo"), "400 ", "--rename")
		w.wantText(w.operate("ap", http.MethodPost, "/iam/enable?store=typo&rename=true"), "200 ")
		time.Sleep(15 * time.Second)
		w.want(w.problems("eu"), "identities_behind ap")
		w.wantText(w.operate("eu", http.MethodGet, "/iam"), "stopped sharing")
		w.wantText(w.operate("eu", http.MethodPost, "/iam/enable"), "stopped sharing")
		w.operate("eu", http.MethodPost, "/iam/enable?accept-unshared=true")
		time.Sleep(2 * time.Second)
		w.want(w.problems("eu")+w.problems("ap"), "")
	})
}

func TestDefaultNameIsNotKnownToOtherRegions(t *testing.T) {
	runIdentityStore(t, processtest.Options{Configure: func(c *process.Config) { c.IdentityStore = "" }}, onlyAdmin, func(w *world) {
		got := w.operate("eu", http.MethodPost, "/iam/enable")
		if !strings.Contains(got, `"store":"store-`) || strings.Contains(got, w.At("eu").Env().RegionID()) {
			w.t.Error(got)
		}
	})
}

func TestOtherChangesDoNotDelayARevocation(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3}}, onlyAdmin, func(w *world) {
		key := w.addUser("eu-1", "app", allow("*"))
		for _, a := range w.NodesOf("eu") {
			for _, b := range w.NodesOf("eu") {
				if a != b {
					w.Net.SetDelay(a, b, 10*time.Millisecond, 0)
				}
			}
		}
		var flood sync.WaitGroup
		defer flood.Wait()
		for i := range 100 {
			flood.Go(func() {
				w.want(outcome(w.iam("eu-1").TagUser(w.t.Context(), &iam.TagUserInput{UserName: new("app"), Tags: tags("k", fmt.Sprint(i))})), ok)
			})
		}
		time.Sleep(500 * time.Millisecond)
		began := time.Now() // virtual time
		if w.want(w.deleteKey("eu-1", "app", key), ok); time.Since(began) > time.Second {
			w.t.Errorf("the revocation took %v", time.Since(began))
		}
	})
}

func TestConcurrentWritesAtAllNodes(t *testing.T) {
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3}}, onlyAdmin, func(w *world) {
		outcomes := make([]string, 30)
		var writing sync.WaitGroup
		for i := range outcomes {
			writing.Go(func() {
				outcomes[i] = outcome(w.iam(fmt.Sprint("eu-", i%3+1)).CreateUser(w.t.Context(), &iam.CreateUserInput{UserName: new(fmt.Sprint("user", i/3))}))
			})
		}
		writing.Wait()
		slices.Sort(outcomes)
		w.want(strings.Join(outcomes, " "), strings.TrimSpace(strings.Repeat("EntityAlreadyExists ", 20)+strings.Repeat("ok ", 10)))
		w.want(fmt.Sprint(len(w.users("eu-2"))), "11")
	})
}

// fileWith has admin, and n users who share a policy.
func fileWith(n int, rest string) string {
	users := []string{adminEntry}
	for i := range n {
		key := keyOf(i)
		users = append(users, fmt.Sprintf(`"app%d": {"AccessKeys": [{"AccessKeyId": %q, "SecretAccessKey": %q}], "Tags": {"Team": "shop"},
			"Policies": ["shared", %s]}`, i, key.AccessKeyID, key.SecretAccessKey, *policyOf(statement("Deny", "dynamodb:DeleteTable", "*", ""))))
	}
	shared := policyOf(statement("Allow", "*", "*", `,"Condition":{"StringEquals":{"aws:PrincipalTag/team":"shop"}}`))
	return `{"Users": {` + strings.Join(users, ",") + `}, "Policies": {"shared": ` + *shared + `}, ` + rest + sessionKeys + `}`
}

func keyOf(i int) aws.Credentials {
	return aws.Credentials{AccessKeyID: fmt.Sprintf("IMPORTED%012d", i), SecretAccessKey: fmt.Sprint("the-secret-of-user-", i)}
}

func TestImportMovesUsersOutOfTheFile(t *testing.T) {
	const importIt = "/iam/import?keep=admin"
	file := fileWith(2, `"Roles": {"ops": {"AssumeRolePolicyDocument": `+*trusting(`{"AWS":"000000000000"}`)+`, "Policies": [`+*allow("*")+`]}}, `)
	nodes := []string{"eu-1", "eu-2", "eu-3"}
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 3}, Durable: true}, file, func(w *world) {
		session := must.Get(w.assume("eu-1", keyOf(0), "role/ops"))
		w.wantText(w.operate("eu-1", http.MethodPost, "/iam/import?keep=nobody"), "400 ", "no user")
		w.replaceFile(onlyAdmin, "eu-2")
		w.wantText(w.operate("eu-1", http.MethodPost, importIt), "400 ", "different credentials")
		w.replaceFile(file, "eu-2")
		w.wantText(w.operate("eu-1", http.MethodGet, importIt), `{"users":["app0","app1"],"roles":["ops"],"policies":["shared"],"kept":["admin"]}`)
		if got := w.operate("eu-1", http.MethodGet, "/iam"); strings.Contains(got, "counts") {
			w.t.Errorf("something was stored: %s", got)
		}
		w.wantText(w.operate("eu-1", http.MethodPost, importIt), "200 ")
		w.want(fmt.Sprint(w.users("eu-2")), "[admin app0 app1]")
		w.want(w.deleteKey("eu-1", "app0", keyOf(0)), "UnmodifiableEntity")
		w.want(outcome(w.iam("eu-1").CreateUser(w.t.Context(), &iam.CreateUserInput{UserName: new("ADMIN")})), "EntityAlreadyExists")

		// A key that is replaced in the file must not come back from the store.
		rotated := aws.Credentials{AccessKeyID: keyOf(1).AccessKeyID, SecretAccessKey: "another"}
		file = strings.Replace(file, keyOf(1).SecretAccessKey, rotated.SecretAccessKey, 1)
		w.replaceFile(file, nodes...)
		time.Sleep(2 * time.Second)
		w.want(w.problems("eu-1"), "identity_conflict")
		w.wantText(w.operate("eu-1", http.MethodPost, importIt), "200 ", "is deleted")

		w.Stop("eu-3")
		w.replaceFile(onlyAdmin, "eu-1", "eu-2")
		time.Sleep(5 * time.Second)
		for c, want := range map[aws.Credentials]string{keyOf(0): ok, session: ok, rotated: ok, keyOf(1): "InvalidSignatureException"} {
			w.wantAt(c, want, "eu-1", "eu-2")
		}
		w.want(w.problems("eu-1"), "")
		w.setActive("eu-1", "app0", keyOf(0), false)
		w.setActive("eu-1", "app0", keyOf(0), true)
		w.wantAt(keyOf(0), ok, "eu-1")
		w.wantAt(session, unknown, "eu-1")
		w.want(w.deleteKey("eu-1", "app0", keyOf(0)), ok)
		w.Start("eu-3") // with the old file
		w.wantAt(keyOf(0), unknown, "eu-3")
		time.Sleep(10 * time.Second)
		w.wantAt(session, unknown, nodes...)

		w.replaceFile(file, nodes...)
		w.wantText(w.operate("eu-1", http.MethodPost, importIt), "200 ", "was revoked, and stays so")
		w.wantAt(keyOf(0), unknown, nodes...)
	})
}

func TestManyUsersReachARegionThatLostItsDisks(t *testing.T) {
	const users = 2500 // several messages
	runIdentityStore(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Durable: true}, fileWith(users, ""), func(w *world) {
		w.separate("eu", "us")
		w.wantText(w.operate("eu", http.MethodPost, "/iam/import?keep=admin"), "400 ", "the users of region us are not known")
		w.heal()
		for _, region := range []string{"eu", "us"} {
			w.wantText(w.operate(region, http.MethodPost, "/iam/import?keep=admin"), "200 ")
			w.replaceFile(onlyAdmin, region+"-1")
		}
		time.Sleep(2 * time.Second)
		w.want(w.problems("eu"), "")
		w.Wipe("us")
		w.Start("us-1")
		time.Sleep(time.Minute)
		w.wantText(w.operate("us", http.MethodGet, "/iam"), fmt.Sprintf(`{"access key":%d,"policy":1,"user":%[1]d}`, users))
		w.want(fmt.Sprint(len(w.users("us"))), fmt.Sprint(users+1))
		w.wantAt(keyOf(users-1), ok, "us")
		w.wantNoSecret(keyOf(7), "the status", w.At("us").Status(w.t.Context()))
		w.wantNoSecret(keyOf(7), "the audit log", string(must.Get(os.ReadFile(w.path("eu-1", "audit")))))
	})
}
