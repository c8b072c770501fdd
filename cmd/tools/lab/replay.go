package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

// replay is the state of a running scenario.
type replay struct {
	scenario *Scenario
	options  Options
	regions  []*region
	// agreed is the last state on which all regions converged.
	agreed states
	// agreements holds the state after that step and after each later one, with the regions that were connected.
	agreements []agreement
	// waited is the simulated time by which the regions' clocks have advanced.
	waited time.Duration
}

// region is a region's last observed state.
type region struct {
	name              string
	endpoint          dynamo.Endpoint
	isolated, stopped bool
	skew              time.Duration
	holds             states
}

// place identifies an item, which may have been deleted.
type place struct {
	table *Table
	key   string // encoded
}

type states map[place]state

// state is an item, or its absence.
type state struct {
	item    item.Encoded // nil for none
	version hlc.Version
	// seen is when the lab first observed the state. expired means that TTL deleted the item.
	seen    time.Time
	expired bool
}

const (
	// poll is the interval at which regions are polled, for at most replayTimeout.
	poll          = 5 * time.Millisecond
	replayTimeout = time.Minute
)

// until polls until ok returns true or an error.
func until(ctx context.Context, what string, ok func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeoutCause(ctx, replayTimeout, fmt.Errorf("timed out after %s waiting for %s", replayTimeout, what))
	defer cancel()
	err := loop.Poll(ctx, poll, func() (bool, error) { return ok(ctx) })
	return cmp.Or(context.Cause(ctx), err)
}

func (r *replay) region(name string) *region {
	for _, g := range r.regions {
		if g.name == name {
			return g
		}
	}
	return nil
}

// take executes a step, waits until the connected regions converge, and reports the outcome.
func (r *replay) take(ctx context.Context, s *Step, report *Report) error {
	if s.act == nil {
		return nil
	}
	report.Do = s.act.describe()
	before := r.held()
	if err := s.act.do(ctx, r, report); err != nil {
		return err
	}
	apart := r.held()
	if err := r.settle(ctx); err != nil {
		return err
	}
	if err := r.awaitIncrements(ctx, apart); err != nil {
		return err
	}
	report.Holds = r.changed(before)
	report.Conflicts = r.judge(apart)
	r.agree()
	return nil
}

// held returns a copy of the regions' last observed states.
func (r *replay) held() map[string]states {
	all := map[string]states{}
	for _, g := range r.regions {
		all[g.name] = maps.Clone(g.holds)
	}
	return all
}

// connected are the regions that reach each other.
func (r *replay) connected() []*region {
	return slices.DeleteFunc(slices.Clone(r.regions), func(g *region) bool { return g.isolated || g.stopped })
}

// settle polls all regions until the connected ones converge.
func (r *replay) settle(ctx context.Context) error {
	return until(ctx, "the regions to converge", func(ctx context.Context) (bool, error) {
		for _, g := range r.regions {
			if err := r.look(ctx, g, time.Time{}); err != nil {
				return false, err
			}
		}
		return r.same(r.connected()), nil
	})
}

func (r *replay) same(regions []*region) bool {
	for _, p := range r.places() {
		for _, g := range regions {
			a, b := regions[0].holds[p], g.holds[p]
			// Without a Control, the only versions are those that the lab has synthesized, so they are not
			// compared.
			if !a.item.Equal(b.item) || r.options.Control != nil && a.version != b.version {
				return false
			}
		}
	}
	return true
}

// places are those where any region holds or held an item, in order.
func (r *replay) places() []place {
	all := map[place]bool{}
	for _, g := range r.regions {
		for p := range g.holds {
			all[p] = true
		}
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b place) int {
		if a.table != b.table {
			return slices.Index(r.scenario.Tables, a.table) - slices.Index(r.scenario.Tables, b.table)
		}
		return strings.Compare(a.key, b.key)
	})
}

// look reads a region's items. wrote is the time of the region's own last write if no other region can have changed
// them, and zero otherwise.
func (r *replay) look(ctx context.Context, g *region, wrote time.Time) error {
	if g.stopped {
		return nil
	}
	now := states{}
	for _, p := range r.places() {
		now[p] = state{}
	}
	for _, t := range r.scenario.Tables {
		if !r.serves(g, t) {
			continue
		}
		items, err := g.scan(ctx, t)
		if err != nil {
			return err
		}
		for _, it := range items {
			now[place{t, string(t.keyOf(it))}] = state{item: item.Encode(it)}
		}
	}
	for p, s := range now {
		if !r.serves(g, p.table) {
			now[p] = g.holds[p]
			continue
		}
		var err error
		if s.version, err = r.version(ctx, g, p, &s, wrote); err != nil {
			return err
		}
		s.seen = cmp.Or(wrote, time.Now())
		for _, other := range r.regions {
			known := other.holds[p]
			switch {
			case known.version == s.version && !known.seen.IsZero():
				s.seen, s.expired = known.seen, known.expired
			case s.item == nil && known.item != nil && s.version.Time == known.version.Time.Next():
				s.expired = true // only a TTL deletion has the next version
			}
		}
		now[p] = s
	}
	g.holds = now
	return nil
}

// version returns the version of a state. Without a Control, it synthesizes one from when and where the lab first
// observed the state. Otherwise it also updates the item, which may have changed since the scan.
func (r *replay) version(ctx context.Context, g *region, p place, s *state, wrote time.Time) (hlc.Version, error) {
	if c := r.options.Control; c != nil {
		key, err := item.Encoded(p.key).Decode()
		if err != nil {
			return hlc.Version{}, err
		}
		stored, err := c.Stored(ctx, g.name, p.table.Name, key)
		if s.item = nil; stored.Exists {
			s.item = slices.Clone(stored.Item)
		}
		return stored.Version, err
	}
	if last := g.holds[p]; last.item.Equal(s.item) {
		return last.version, nil
	}
	if wrote.IsZero() {
		wrote = time.Now()
		for _, other := range r.regions {
			if has := other.holds[p]; has.item.Equal(s.item) && !has.version.IsZero() && !g.isolated && !other.isolated {
				return has.version, nil
			}
		}
	}
	return hlc.Version{Time: hlc.FromMillis(wrote.UnixMilli()), Region: g.name}, nil
}

// agree records the state of the regions, if they have converged. It gives connected regions the same versions,
// even if the lab has synthesized two for identical writes.
func (r *replay) agree() {
	all := r.connected()
	for _, g := range all {
		g.holds = maps.Clone(all[0].holds)
	}
	if len(all) == len(r.regions) {
		r.agreed, r.agreements = maps.Clone(all[0].holds), nil
	}
	if len(all) > 0 {
		r.agreements = append(r.agreements, agreement{all, maps.Clone(all[0].holds)})
	}
}

// separate isolates some regions and connects the others. Without Links it does nothing, and a conflict then
// depends on the latency between the regions.
func (r *replay) separate(ctx context.Context, apart func(*region) bool) error {
	if r.options.Links == nil {
		return nil
	}
	var names []string
	for _, g := range r.regions {
		if apart(g) {
			names = append(names, g.name)
		}
	}
	return r.options.Links.Separate(ctx, names)
}

// cutOff reports whether the scenario has cut a region off.
func (g *region) cutOff() bool { return g.isolated }

// setClocks sets each region's clocks to the scenario's time plus its skew.
func (r *replay) setClocks(ctx context.Context) error {
	var errs []error
	for _, g := range r.regions {
		errs = append(errs, r.options.Control.SetClock(ctx, g.name, r.waited+g.skew))
	}
	return errors.Join(errs...)
}

// awaitExpiry waits until each region has deleted what has expired there.
func (r *replay) awaitExpiry(ctx context.Context) error {
	return until(ctx, "items to expire", func(ctx context.Context) (bool, error) {
		for _, g := range r.regions {
			if err := r.look(ctx, g, time.Time{}); err != nil {
				return false, err
			}
			if !g.stopped && r.due(g) {
				return false, nil
			}
		}
		return true, nil
	})
}

// due reports whether a region holds an item whose TTL has expired.
func (r *replay) due(g *region) bool {
	now := time.Now().Add(r.waited + g.skew).Unix()
	for p, s := range g.holds {
		if s.item == nil || p.table.expires == "" || !r.serves(g, p.table) {
			continue
		}
		v, ok, err := s.item.Attribute(p.table.expires)
		if err != nil || !ok || v.Kind() != item.N {
			continue
		}
		if at, whole := v.Number().Int64(); whole && at <= now {
			return true
		}
	}
	return false
}
