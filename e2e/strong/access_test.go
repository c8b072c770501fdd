package strong

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
)

// withDenies adds users who may do everything, except for the actions and resources of one Deny.
func withDenies(t *testing.T, denies map[string]string) processtest.Options {
	const user = `%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}],
		"Policies": [{"Statement": [{"Effect": "Allow", "Action": "*", "Resource": "*"}%s]}]}`
	users := []string{fmt.Sprintf(user, "key", "")}
	for name, deny := range denies {
		users = append(users, fmt.Sprintf(user, name, `, {"Effect": "Deny", `+deny+`}`))
	}
	file := filepath.Join(t.TempDir(), "credentials.json")
	must.Succeed(t, os.WriteFile(file, []byte(`{"Users": {`+strings.Join(users, ",")+`}}`), 0o600))
	return processtest.Options{Configure: func(c *process.Config) { c.Credentials = file }}
}

func TestDenies(t *testing.T) {
	const denied = "AccessDeniedException"
	inWorld(t, withDenies(t, map[string]string{
		"not-in-us": `"Action": ["dynamodb:TagResource", "dynamodb:UntagResource", "dynamodb:UpdateTimeToLive"], "Resource": "arn:aws:dynamodb:us:*:table/*"`,
		"no-audit":  `"Action": ["dynamodb:UpdateItem", "dynamodb:GetItem"], "Resource": "arn:aws:dynamodb:*:*:table/audit"`,
	}), func(w *world) {
		w.createStrong("ledger")
		w.createStrong("audit", tagged)
		both, eu := []counter{w.counters("ledger", "c")[0], w.counters("audit", "c")[0]}, w.At("eu")

		eu.Client = eu.ClientAs("not-in-us", "secret")
		w.fails(w.tag("eu", "ledger"), denied, "dynamodb:TagResource", ":us:")
		w.fails(w.increment("ap", "first", both...), notSupported)
		w.must(w.tag("ap", "ledger"))
		w.fails(w.untag("eu", "ledger"), denied, "dynamodb:UntagResource", ":us:")
		w.fails(w.setTTL("eu", "ledger", true), denied, "dynamodb:UpdateTimeToLive", ":us:")
		w.must(w.setTTL("ap", "ledger", true))
		w.fails(w.setTTL("eu", "ledger", false), denied, "dynamodb:UpdateTimeToLive", ":us:")
		w.must(w.increment("eu", "first", both...))

		eu.Client = eu.ClientAs("no-audit", "secret")
		for _, token := range []string{"first", "second"} {
			w.fails(w.increment("eu", token, both...), denied, "table/audit")
		}
		_, err := w.snapshot("eu", both...)
		w.fails(err, denied, "table/audit")
		w.wantValue("ap", 1, both...)
		w.must(w.increment("eu", "third", both[0]))
	})
}

func (w *world) operate(region, action string) {
	w.t.Helper()
	req := must.Get(http.NewRequestWithContext(w.t.Context(), http.MethodPost, w.At(region).OperationsURL+"/regions/"+region+"/"+action, nil))
	req.Host = "localhost"
	res := must.Get(w.HTTP.Do(req))
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		w.t.Fatalf("%s in %s: %s", action, region, res.Status)
	}
}

func TestEvacuatedRegionRefusesTransactions(t *testing.T) {
	inWorld(t, processtest.Options{}, func(w *world) {
		w.createStrong("ledger", tagged)
		w.createStrong("audit", tagged)
		for _, scope := range []string{"", "?table=audit"} {
			both := []counter{w.counters("ledger", "c"+scope)[0], w.counters("audit", "c"+scope)[0]}
			w.must(w.increment("ap", "before"+scope, both...))
			w.operate("ap", "evacuate"+scope)
			w.fails(w.increment("ap", "during"+scope, both...), "ReadOnlyRegionException")
			w.must(w.increment("ap", "before"+scope, both...)) // a retry still learns its outcome
			w.wantValue("eu", 1, both...)
			w.must(w.increment("eu", "during"+scope, both...))
			if got, err := w.snapshot("ap", both...); err != nil || got[0] != 2 || got[1] != 2 {
				w.t.Errorf("the evacuated region reads %v, %v", got, err)
			}
			w.operate("ap", "resume"+scope)
			w.must(w.increment("ap", "after"+scope, both...))
			w.wantValue("us", 3, both...)
		}
	})
}
