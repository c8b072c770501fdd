package sdk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

const (
	writersOfRegion = 3
	clientsOfRegion = 2
	// attemptTimeout is how long a client waits for a response before it tries another node.
	attemptTimeout = time.Second
	// convergeWithin bounds how long regions may take to converge after all faults are healed and all writes have
	// stopped.
	convergeWithin = time.Minute
)

// MixedWorkload runs clients in all regions at once, with several workloads: counters, registers, items that all regions
// write, and readers.
type MixedWorkload struct {
	regions   []*local.Region
	table     string
	counters  map[string]*Counters
	registers map[string]*Registers
	shared    *check.Replaced
	names     string // what the shared items' names begin with
	watch     *Watch
	unwatch   context.CancelFunc
}

// StartMixedWorkload starts clients in every region, on a table that all have. The
// prefix begins the names of their items.
func StartMixedWorkload(ctx context.Context, regions []*local.Region, table, prefix string) *MixedWorkload {
	c := &MixedWorkload{
		regions: regions, table: table, counters: map[string]*Counters{}, registers: map[string]*Registers{},
		shared: check.NewReplaced(), names: prefix + "-all-",
	}
	own := func(r *local.Region) string { return prefix + "-" + r.Name }
	for i, r := range regions {
		c.counters[r.Name] = StartCounters(ctx, Client(r, Once, Impatient(attemptTimeout)), table, own(r), writersOfRegion)
		c.registers[r.Name] = startRegisters(ctx, r, table, own(r), uint64(i), clientsOfRegion, c.shared, c.names)
	}
	ctx, c.unwatch = context.WithCancel(ctx)
	c.watch = startWatch(ctx, regions, table, c.counters, own)
	return c
}

// Progress waits until every counter of some regions, or of all, has been
// acknowledged more writes.
func (c *MixedWorkload) Progress(ctx context.Context, more int, regions ...*local.Region) error {
	if len(regions) == 0 {
		regions = c.regions
	}
	for _, r := range regions {
		if err := c.counters[r.Name].Progress(ctx, more); err != nil {
			return fmt.Errorf("%s: %w", r.Name, err)
		}
	}
	return nil
}

// Outcome is the result of a MixedWorkload.
type Outcome struct {
	check.WriteCounts
	// Divergent counts the items that did not converge.
	Divergent int
	// Operations and Histories count what was checked for linearizability, and Undecided the histories whose check
	// timed out.
	Operations, Histories, Undecided int
	// Writes, Strong and Eventual are the longest times for which an item was unavailable for writes, strong reads
	// and eventually consistent reads.
	Writes, Strong, Eventual time.Duration
	// Lags holds the ages of writes when they became visible in another region.
	Lags []time.Duration
	// Items counts the items that converged, and Converge is how long that took after the last write.
	Items    int
	Converge time.Duration
}

// String summarizes the outcome for a test log.
func (o *Outcome) String() string {
	return fmt.Sprintf("%d writes acknowledged, %d without an answer; the longest wait %v; %d operations in %d histories, %d undecided; %d items are the same everywhere after %v",
		o.Acknowledged, o.Unanswered, o.Writes.Round(time.Millisecond), o.Operations, o.Histories, o.Undecided, o.Items, o.Converge.Round(time.Millisecond))
}

// Stop stops all clients and checks their observations: no region lacks a write that it acknowledged, each region
// is linearizable on its own, and all regions converge on a state with every acknowledged write. All faults must be
// healed first.
func (c *MixedWorkload) Stop(ctx context.Context) (*Outcome, error) {
	c.unwatch()
	c.watch.wg.Wait()
	for _, r := range c.regions {
		c.counters[r.Name].Stop()
		c.registers[r.Name].Stop()
	}
	stopped := time.Now()
	o := &Outcome{Strong: c.watch.strong, Eventual: c.watch.eventual, Lags: c.watch.lags}
	errs := []error{c.converge(ctx, o, stopped)}
	for _, r := range c.regions {
		errs = append(errs, c.account(o, r))
	}
	errs = append(errs, c.checkShared(ctx, o))
	for _, from := range c.regions {
		lost := 0
		for _, in := range c.regions {
			if err := c.counters[from.Name].Check(ctx, Client(in)); err != nil {
				lost = max(lost, findings(err))
				errs = append(errs, fmt.Errorf("what %s acknowledged, in %s: %w", from.Name, in.Name, err))
			}
		}
		o.Lost += lost
	}
	return o, errors.Join(errs...)
}

// findings returns the number of violations that an error reports.
func findings(err error) int {
	if violation := (*check.Violation)(nil); errors.As(err, &violation) {
		return max(1, violation.Findings)
	}
	return 0
}

// converge waits until all regions are the same.
func (c *MixedWorkload) converge(ctx context.Context, o *Outcome, stopped time.Time) (err error) {
	ctx, cancel := context.WithTimeout(ctx, convergeWithin)
	defer cancel()
	o.Items, err = Converge(ctx, c.regions, c.table)
	o.Converge, o.Divergent = time.Since(stopped), findings(err)
	return err
}

// account adds one region's results to o.
func (c *MixedWorkload) account(o *Outcome, r *local.Region) error {
	counters := c.counters[r.Name]
	o.Acknowledged += counters.Acked()
	o.Same += counters.Overwritten()
	o.Writes = max(o.Writes, counters.Longest())
	unanswered, seen := counters.Unanswered()
	o.Unanswered, o.Seen = o.Unanswered+unanswered, o.Seen+seen
	var errs []error
	if refused := counters.Refused(); len(refused) > 0 {
		errs = append(errs, fmt.Errorf("%s: clients were told that it is their fault: %s", r.Name, strings.Join(refused, "; ")))
	}
	h, err := c.registers[r.Name].Check()
	o.Histories++
	o.Operations += h.Operations
	if h.Undecided {
		o.Undecided++
	}
	return errors.Join(append(errs, err)...)
}

// checkShared checks the items that all regions have written. The regions must have converged.
func (c *MixedWorkload) checkShared(ctx context.Context, o *Outcome) error {
	values, err := tags(ctx, Client(c.regions[0]), c.table)
	if err != nil {
		return err
	}
	held := map[string]string{}
	for name, tag := range values {
		held[c.table+"/"+name] = tag
	}
	fates, err := c.shared.Check(held)
	o.Acknowledged += fates.Acknowledged
	o.Unanswered, o.Seen = o.Unanswered+fates.Unanswered, o.Seen+fates.Seen
	o.Same, o.Other = o.Same+fates.Same, fates.Other
	o.Lost, o.Resurrected = o.Lost+fates.Lost, fates.Resurrected
	return err
}
