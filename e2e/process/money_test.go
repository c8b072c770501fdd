package process

import (
	"context"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/fault"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
)

// Transfers across tables and partitions preserve the total balance, whichever nodes are killed meanwhile.
func TestMoneyWhileNodesAreKilled(t *testing.T) {
	t.Parallel()
	d := harness.Start(t, local.Options{Args: []string{"--partitions", "2"}})
	r := d.Regions[0]
	ctx := within(t, 3*time.Minute)
	for _, table := range []string{"checking", "savings"} {
		must(t, sdk.CreateTable(ctx, sdk.Client(r), table))
	}
	b, err := sdk.StartBank(ctx, sdk.Client(r), 4, "checking", "savings")
	must(t, err)
	progress := func() error {
		before := b.Moved()
		return local.Until(ctx, "money to be moved", func(context.Context) (bool, error) { return b.Moved() >= before+20, nil })
	}
	for _, n := range r.Nodes {
		must(t, progress())
		must(t, fault.Kill(n).During(ctx, progress))
	}
	must(t, fault.Kill(r.Nodes...).During(ctx, func() error { return nil }))
	must(t, progress())
	must(t, b.Stop())
	must(t, local.Until(ctx, "the accounts to be counted", func(ctx context.Context) (bool, error) {
		err := b.Check(ctx)
		return err == nil, err
	}))
	t.Logf("money was moved %d times", b.Moved())
}
