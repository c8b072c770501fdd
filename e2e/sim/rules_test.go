package sim_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/e2e/sim"
	"github.com/roundtabledb/roundtable/replication"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Replication follows many rules, and most can be broken for selected items only. So one run breaks several. Each
// rule has its own items, which are named after it, and is checked on those.

// some is how many items each rule has.
const some = 20

// notes holds a scenario's writes, by rule.
type notes map[string]note

type note struct {
	newest   *check.Newest
	versions *check.Versions
}

func notesOf(rules []string) notes {
	n := notes{}
	for _, rule := range rules {
		n[rule] = note{check.NewNewest(), check.NewVersions()}
	}
	return n
}

// ruleOf is the rule that an item is for, by its key.
func ruleOf(t *catalog.Table, key []byte) string {
	attributes, err := t.DecodeKey(key)
	if err != nil {
		panic(err)
	}
	rule, _, _ := strings.Cut(attributes.Get("id").Str(), "-")
	return rule
}

// write puts or deletes the items of a rule in a region. What the regions hold then must be the newest
// of what was written.
func (n notes) write(ctx context.Context, r *sim.Region, do command.Kind, rule string, more ...item.Attribute) error {
	written, err := n.carryOut(ctx, r, do, rule, more...)
	for _, s := range written {
		n[rule].versions.Saw(s)
	}
	return err
}

func (n notes) carryOut(ctx context.Context, r *sim.Region, do command.Kind, rule string, more ...item.Attribute) ([]check.Sight, error) {
	p, ok := r.Nodes[0].Up()
	if !ok {
		return nil, fmt.Errorf("the first node of %s is down", r.Name)
	}
	table, ok := p.Node.Router().Table(sim.Orders)
	if !ok {
		return nil, fmt.Errorf("%s does not know the orders", r.Name)
	}
	cmds := make([]router.TableCommand, some)
	for i := range cmds {
		it := item.NewItem(append([]item.Attribute{
			{Name: "id", Value: item.String(fmt.Sprintf("%s-%d", rule, i))},
			{Name: "line", Value: item.Num(item.NumberFromInt(1))},
			{Name: "mark", Value: item.String(rule)},
		}, more...)...)
		key, err := table.EncodeKey(it)
		if err != nil {
			return nil, err
		}
		cmds[i] = router.TableCommand{Table: table, Command: &command.Command{Kind: do, Key: key}}
		if do == command.Put {
			cmds[i].Command.Item = item.Encode(it)
		}
	}
	value := rule
	if do == command.Delete {
		value = ""
	}
	written := make([]check.Sight, some)
	begun := time.Now()
	for i, out := range p.Node.Router().ExecuteAll(ctx, cmds) {
		if out.Err == nil && out.Result.Err != nil {
			out.Err = out.Result.Err
		}
		if out.Err != nil {
			return nil, fmt.Errorf("%s: a write of %s-%d: %w", r.Name, rule, i, out.Err)
		}
		written[i] = check.Sight{
			Region: r.Name, Key: traffic.Key{Table: sim.Orders, Name: fmt.Sprintf("%s-%d", rule, i)}.String(),
			State: check.State{Version: out.Result.Version, Value: value}, Wrote: true, Start: begun, End: time.Now(),
		}
		n[rule].newest.Ack(written[i].Key, written[i].State)
	}
	return written, nil
}

// judge runs the checkers on the items of each rule. They must find a violation if the rule is broken, and none
// otherwise.
func (n notes) judge(t *testing.T, rec *sim.Record, broken bool) {
	t.Helper()
	for _, rule := range slices.Sorted(maps.Keys(n)) {
		wrote := n[rule]
		exact := map[string]map[string]string{}
		errs := []error{wrote.versions.Check(), wrote.versions.CheckTimes()}
		for region, held := range rec.Held {
			exact[region] = of(rule, held.Exact)
			errs = append(errs, wrote.newest.Check(region, of(rule, held.States)))
		}
		err := errors.Join(append(errs, check.Converged(exact))...)
		var violation *check.Violation
		if errors.As(err, &violation) != broken || len(exact) == 0 {
			t.Errorf("%s: with rules broken %t, this is what the checkers say: %v", rule, broken, err)
		} else if broken {
			t.Logf("%s: %s, %d findings", rule, violation.Promise, violation.Findings)
		}
	}
}

// of is the items of a rule.
func of[T any](rule string, all map[string]T) map[string]T {
	some := map[string]T{}
	for key, held := range all {
		if strings.HasPrefix(key, sim.Orders+"/"+rule+"-") {
			some[key] = held
		}
	}
	return some
}

// unguarded turns off checkpoints and the comparison of clocks, so that they do not hide a planted fault.
func unguarded(c *replication.Config) replication.Cluster {
	c.NoCheckpoints = true
	return uncompared{c.Cluster}
}

// uncompared is a region that does not compare its clock with those of others.
type uncompared struct{ replication.Cluster }

func (uncompared) RegionClock() *clock.Clock {
	return clock.New(clock.Options{Tuning: clock.Tuning{IgnoreRegions: true}})
}

// droppingRegion wraps a region for replication, and acknowledges some states without merging them.
type droppingRegion struct {
	replication.Cluster
	drops func(context.Context, router.TableCommand) bool
}

// configures reports whether the commands set up the partitions of a new replica. Replication sends
// no other commands but merges.
func configures(cmds []router.TableCommand) bool {
	return len(cmds) > 0 && cmds[0].Command.Kind == command.Configure
}

// ExecuteAll carries out the merges that are not dropped.
func (n droppingRegion) ExecuteAll(ctx context.Context, merges []router.TableCommand) []router.Outcome {
	if configures(merges) {
		return n.Cluster.ExecuteAll(ctx, merges)
	}
	outcomes := make([]router.Outcome, len(merges))
	var kept []router.TableCommand
	var at []int
	for i, m := range merges {
		if n.drops(ctx, m) {
			outcomes[i].Result.Version = m.Command.Version
			continue
		}
		kept, at = append(kept, m), append(at, i)
	}
	for i, out := range n.Cluster.ExecuteAll(ctx, kept) {
		outcomes[at[i]] = out
	}
	return outcomes
}
