package process

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// The deployment that `roundtable chaos` starts recovers from its faults, loses no data, and is removed afterwards.
// Its counts depend on when the faults strike, so the gate runs only TestChaosElsewhere.
func TestChaos(t *testing.T) {
	harness.SoakOnly(t)
	dir := harness.Dir(t)
	r := runChaos(t, true, "--duration", "4s", "--faults", "kill,cut,clock", "--seed", "2", "--dir", dir)
	if r.Acknowledged == 0 || r.Operations == 0 || r.Transactions == 0 || r.Increments == 0 || r.MergedIncrements == 0 || r.Items == 0 || len(r.Faults) == 0 || r.Lag.Max == 0 {
		t.Errorf("it says nothing of some of its work: %+v", r)
	}
	if r.StrongTransfers == 0 || r.StrongAudits == 0 || r.StrongRestores == 0 {
		t.Errorf("the strong table was not checked: %+v", r)
	}
	if left, err := filepath.Glob(filepath.Join(dir, "*")); err != nil || len(left) > 0 {
		t.Errorf("%v are left, %v", left, err)
	}
}

// The faults of --faults takeover, without the load of the other clients.
func TestChaosTakeover(t *testing.T) {
	harness.SoakOnly(t)
	d, ctx := harness.Start(t, local.Options{Regions: 3, Nodes: 1, GlobalEndpoint: true}), within(t, 3*time.Minute)
	takeovers := chaos.Takeovers{Table: "orders", Log: func(line string) { t.Log(line) }}
	must(t, sdk.GlobalTable(ctx, d.Regions, takeovers.Table))
	for _, loss := range []fault.Fault{fault.Kill(d.Regions[0].Nodes...), fault.Cut(d, d.Regions[0].Name)} {
		must(t, takeovers.During(loss, d.Regions).During(ctx, func() error { return nil }))
	}
}

// Isolating a node cuts its gossip too.
func TestCutReachesGossip(t *testing.T) {
	t.Parallel()
	d := harness.Start(t, local.Options{Nodes: 2, FaultInjection: true, Args: []string{"--log-level", "debug"}})
	a, b := d.Nodes()[0], d.Nodes()[1]
	before := len(a.Process().Output())
	d.WAN.Cut(b.Name())
	must(t, local.Until(within(t, time.Minute), "gossip to miss the node", func(context.Context) (bool, error) {
		return strings.Contains(a.Process().Output()[before:], "Suspect b"), nil
	}))
}

// On existing regions it injects the given faults, and deletes its tables afterwards.
func TestChaosElsewhere(t *testing.T) {
	_, here := dev(t, within(t, time.Minute), harness.ClaimPorts(t).Next(t), "--in-memory")
	endpoint := here.Nodes[0].Endpoint()
	marks := filepath.Join(harness.Dir(t), "marks")
	r := runChaos(t, true, "--duration", "1s", "--seed", "1", "--endpoint", endpoint, "--fault", fmt.Sprintf("mine=echo broken >> %s;echo healed >> %s", marks, marks))
	if text, err := os.ReadFile(marks); err != nil || !strings.HasPrefix(string(text), "broken\nhealed\n") || r.Faults[0].Fault != "mine" {
		t.Errorf("%q, %v, %+v", text, err, r.Faults)
	}
	tables, err := sdk.Client(here).ListTables(t.Context(), nil)
	if must(t, err); len(tables.TableNames) > 0 {
		t.Errorf("%v are left", tables.TableNames)
	}

	// A proxy acknowledges every PutItem without forwarding it.
	behind, err := url.Parse(endpoint)
	must(t, err)
	proxy := httputil.NewSingleHostReverseProxy(behind)
	proxy.ErrorLog = log.New(io.Discard, "", 0) // clients leave in the end
	forgetful := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".PutItem") {
			w.Header().Set("Content-Type", "application/x-amz-json-1.0")
			_, _ = w.Write([]byte("{}"))
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	defer forgetful.Close()
	if r := runChaos(t, false, "--duration", "1s", "--seed", "1", "--endpoint", forgetful.URL); r.Lost == 0 || len(r.Broken) == 0 {
		t.Errorf("writes were lost, and it says %+v", r)
	}
}

// runChaos runs the command, and checks whether it reports a violation.
func runChaos(t *testing.T, kept bool, args ...string) *chaos.Result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	p := harness.Run(t, "chaos", append([]string{"chaos", "--json"}, args...)...)
	if err := p.Wait(ctx); (err == nil) != kept {
		t.Errorf("chaos ends with %v", err)
	}
	t.Log(p.Output())
	r := new(chaos.Result)
	_, result, _ := strings.Cut(p.Output(), "\n{") // the progress messages come first
	must(t, json.NewDecoder(strings.NewReader("{"+result)).Decode(r))
	return r
}
