package process

import (
	"context"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/region/admin"
)

// One node reports the conflicts of all regions, including those that its own region never saw.
func TestConflictsOfAllRegions(t *testing.T) {
	t.Parallel()
	d := harness.Start(t, local.Options{Regions: 3, Nodes: 1})
	us, eu, ap := d.Regions[0], d.Regions[1], d.Regions[2]
	ctx := within(t, 2*time.Minute)
	must(t, sdk.GlobalTable(ctx, d.Regions, "orders"))
	begin := func(r *local.Region, args ...string) *local.Process {
		return harness.Run(t, args[0], append(args, "--endpoint", r.Nodes[0].Operations)...)
	}
	run := func(r *local.Region, args ...string) string {
		t.Helper()
		p := begin(r, args...)
		must(t, p.Wait(ctx))
		return p.Output()
	}
	run(ap, "replication", "pause", "orders", us.Name)
	run(ap, "replication", "pause", "orders", eu.Name)
	following := begin(ap, "conflicts", "orders", "--follow", "--json")
	d.WAN.Cut(eu.Name)
	must(t, put(ctx, sdk.Client(us), "orders", "k", 1))
	must(t, put(ctx, sdk.Client(eu), "orders", "k", 2))
	d.WAN.Heal(eu.Name)

	var c admin.Conflict
	must(t, local.Until(ctx, "the conflict to be followed", func(context.Context) (bool, error) {
		err := json.Unmarshal([]byte(regexp.MustCompile(`(?m)^\{.*`).FindString(following.Output())), &c)
		return err == nil, err
	}))
	lost := map[string]string{us.Name + eu.Name: `{"N":"1"}`, eu.Name + us.Name: `{"N":"2"}`}[c.Lost.Region+c.Won.Region]
	if lost == "" || !strings.Contains(string(c.Item), lost) || !strings.Contains(string(c.Key), `{"S":"k"}`) {
		t.Errorf("followed: %s", following.Output())
	}
	_, err := sdk.Converge(ctx, d.Regions[:2], "orders")
	must(t, err)
	if said := run(ap, "conflicts", "orders"); !strings.Contains(said, "LOST TO") || strings.Count(said, lost) != 1 {
		t.Errorf("it is not in a table once:\n%s", said)
	}

	must(t, local.Kill(us.Nodes[0], eu.Nodes[0]))
	said := run(ap, "conflicts", "orders")
	if strings.Contains(said, lost) || !strings.Contains(said, "only in us-east-1 are missing") || !strings.Contains(said, "only in eu-west-1") {
		t.Errorf("without the regions that know of it:\n%s", said)
	}

	for want, args := range map[string][]string{
		"specify a remote region": {"replication", "pause", "orders", ap.Name},
		"has no replica":          {"replication", "resume", "orders", "eu-wset-1"},
	} {
		if p := begin(ap, args...); p.Wait(ctx) == nil || !strings.Contains(p.Output(), want) {
			t.Errorf("%q: %s", args, p.Output())
		}
	}
}
