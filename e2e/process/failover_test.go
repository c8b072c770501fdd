package process

import (
	"context"
	"errors"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// TestPlannedFailover follows the runbook in docs/regions/failover.md.
func TestPlannedFailover(t *testing.T) {
	t.Parallel()
	d := harness.Start(t, local.Options{Regions: 2, Nodes: 1})
	r := runbook{t, within(t, 2*time.Minute)}
	us, eu := d.Regions[0], d.Regions[1]
	must(t, sdk.GlobalTable(r.ctx, d.Regions, "orders"))
	must(t, sdk.CreateTable(r.ctx, sdk.Client(eu), "regional"))
	must(t, put(r.ctx, sdk.Client(us), "orders", "counter", 1))
	r.run(us, "replication wait orders", 0, "the writes to orders are in eu-west-1, us-east-1")
	r.run(us, "status --check", 0)
	r.run(eu, "status --check", 0)
	r.traffic(eu, http.StatusOK)

	r.run(eu, "replication pause orders us-east-1", 0)
	r.increment(eu, 1)
	const cause = "orders, from eu-west-1 to us-east-1: .*paused"
	r.run(eu, "replication wait orders --timeout 200ms", 1, cause)
	r.run(us, "region evacuate eu-west-1", 1, "use the endpoint of a node in eu-west-1")
	// On a slow machine, the first attempt may still be waiting for the fences.
	must(t, local.Until(r.ctx, "the evacuation to name the pause", func(context.Context) (bool, error) {
		return regexp.MatchString(cause, r.run(eu, "region evacuate eu-west-1 --timeout 500ms", 1, "still refuses writes"))
	}))
	if err := put(r.ctx, sdk.Client(eu), "orders", "counter", 0); sdk.Code(err) != "ReadOnlyRegionException" {
		t.Fatalf("a write to the evacuated region: %v", err)
	}
	r.traffic(eu, http.StatusServiceUnavailable)
	r.traffic(us, http.StatusOK)

	r.run(us, "replication resume orders eu-west-1", 0, "nothing changed", "region eu-west-1 has paused")
	r.run(us, "region resume us-east-1", 0, "was not evacuated")
	r.run(eu, "replication resume orders us-east-1", 0, "is resumed")
	r.run(eu, "region evacuate eu-west-1", 0, "orders +us-east-1", "regional .*no other replica", "no write was lost")
	r.run(us, "region evacuate us-east-1", 1, "nothing was evacuated", "orders: eu-west-1 is evacuated")
	r.increment(us, 2)

	must(t, local.Kill(eu.Nodes[0]))
	must(t, eu.Nodes[0].Restart(r.ctx))
	r.run(eu, "replication wait orders --to eu-west-1", 0)
	r.run(eu, "status", 0, "WARNING: .*evacuat", `COMPLETE THROUGH.*\norders +us-east-1`)
	r.run(eu, "status --check", 69, "evacuat")
	r.traffic(eu, http.StatusServiceUnavailable)

	// eu-west-1 is now a standby, which is resumed only after the evacuation of the active region.
	r.run(us, "region evacuate us-east-1 --force", 0, "orders +eu-west-1 +evacuated there too")
	r.run(eu, "region resume eu-west-1", 0, "region eu-west-1 is resumed")
	r.traffic(eu, http.StatusOK)
	r.increment(eu, 3)
	r.run(us, "region resume us-east-1", 0)
	r.run(us, "status --check", 0)
}

type runbook struct {
	t   *testing.T
	ctx context.Context
}

// run runs a command against a region, and checks its exit code and output.
func (r runbook) run(region *local.Region, command string, want int, patterns ...string) string {
	r.t.Helper()
	args := strings.Fields(command)
	p := harness.Run(r.t, args[0], append(args, "--endpoint", region.Nodes[0].Operations)...)
	code, err := 0, p.Wait(r.ctx)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code, err = exit.ExitCode(), nil
	}
	r.t.Logf("%s$ roundtable %s\n%s", region.Name, command, p.Output())
	if err != nil || code != want {
		r.t.Fatalf("exit code %d, want %d: %v", code, want, err)
	}
	for _, pattern := range patterns {
		if !regexp.MustCompile(pattern).MatchString(p.Output()) {
			r.t.Errorf("the output does not match %q", pattern)
		}
	}
	return p.Output()
}

// increment checks that the counter has a value, without waiting for it, and writes the next.
func (r runbook) increment(region *local.Region, from int) {
	r.t.Helper()
	if n, err := get(r.ctx, sdk.Client(region), "orders", "counter"); err != nil || n != from {
		r.t.Fatalf("the counter in %s is %d, want %d: %v", region.Name, n, from, err)
	}
	must(r.t, put(r.ctx, sdk.Client(region), "orders", "counter", from+1))
}

// traffic makes a load balancer's health check on the API port.
func (r runbook) traffic(region *local.Region, want int) {
	r.t.Helper()
	req, err := http.NewRequestWithContext(r.ctx, http.MethodGet, region.Nodes[0].Endpoint()+"/readyz/traffic", nil)
	must(r.t, err)
	resp, err := http.DefaultClient.Do(req)
	must(r.t, err)
	defer resp.Body.Close()
	if resp.StatusCode != want {
		r.t.Errorf("/readyz/traffic in %s: %s, want %d", region.Name, resp.Status, want)
	}
}
