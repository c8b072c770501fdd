// Package versionreset removes times that are far in the future from a table, after the region's
// clocks have been corrected.
//
// It scans the table and proposes command.ResetVersion for every partition, every future version and
// every tombstone. It keeps no state: the caller passes the position back in, and any step may be
// repeated. The table is clean once a whole pass has changed nothing.
package versionreset

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const (
	// pageItems bounds the keys of one step.
	pageItems = 1000
	// nodeSkew is how far the clocks of two nodes of a region may differ.
	nodeSkew = 500 * time.Millisecond
	// maxSkew is the highest Options.MaxSkew for which a new version is not itself far in the future.
	maxSkew = 20 * time.Second
	// splitPoll is how often a step looks for the children of a partition that has split.
	splitPoll = 100 * time.Millisecond
)

// Router reads and writes the region's tables.
type Router interface {
	Lookup(name string) (*catalog.Table, error)
	Page(ctx context.Context, t *catalog.Table, req machine.PageRequest, consistent bool) (machine.Page, error)
	ExecuteAll(ctx context.Context, cmds []router.TableCommand) []router.Outcome
}

// Options connects a reset to its node.
type Options struct {
	Region string
	Router Router
	Clock  *clock.Clock
	// MaxSkew is how far ahead of the clock replicated versions are accepted.
	MaxSkew time.Duration
	Budget  *background.Budget
}

// Progress is the result of a part of a pass.
type Progress struct {
	// Scanned counts items and tombstones.
	Scanned int64 `json:"scanned"`
	// Partitions counts the times that a partition's clock was set back.
	Partitions int64 `json:"partitions"`
	// Renewed counts the items and tombstones that got a new version of this region.
	Renewed int64 `json:"renewed"`
	// Yielded counts those with a future version of another region, by that region. They are replaced
	// once the reset has run there.
	Yielded map[string]int64 `json:"yielded,omitempty"`
	// Next is where the pass continues. It is empty at the end of the table.
	Next []byte `json:"next,omitempty"`
}

// Run continues a pass from a position, nil for the start, until the deadline. It makes at least
// one step.
func Run(ctx context.Context, o Options, table string, from []byte, deadline time.Time) (Progress, error) {
	p := Progress{Next: from, Yielded: map[string]int64{}}
	for pause := o.Budget.Start(ctx, background.Integrity, background.RemoteSlice); ; _ = pause() {
		t, err := o.Router.Lookup(table)
		if err == nil {
			err = o.step(ctx, t, &p)
		}
		if storage.KindOf(err) == storage.WrongPartition && ctx.Err() == nil {
			loop.Sleep(ctx, splitPoll)
			continue
		}
		if err != nil || len(p.Next) == 0 || !time.Now().Before(deadline) {
			return p, err
		}
	}
}

// step resets the partition at p.Next and one page of its keys.
func (o *Options) step(ctx context.Context, t *catalog.Table, p *Progress) error {
	if !t.Local() {
		return storage.Validationf("table %s is stored as a strong table, whose time is that of a majority of its regions", t.Name)
	}
	lead, err := o.lead(t)
	if err != nil {
		return err
	}
	part := t.Find(p.Next)
	if part == nil {
		return storage.Errorf(storage.Unavailable, "table %s has no partitions yet", t.Name)
	}
	reset := func(key []byte, takeOver bool) router.TableCommand {
		req := command.ResetRequest{LeadMillis: lead.Milliseconds(), TakeOver: takeOver}
		return router.TableCommand{Table: t, Group: part.Group, Command: &command.Command{Kind: command.ResetVersion, Key: key, Reset: req}}
	}
	// The clock comes first, so that writes behind the scan get present versions. Any key will do.
	first := reset(part.Lo, false)
	if len(part.Lo) == 0 {
		first.Command.Key = []byte{0}
	}
	if err := o.execute(ctx, p, first); err != nil {
		return err
	}
	now, err := o.Clock.Now()
	if err != nil {
		return err
	}
	req := machine.PageRequest{Lo: p.Next, Limit: pageItems, WithTombstones: true}
	if len(part.Hi) > 0 {
		req.Hi = part.Hi
	}
	page, err := o.Router.Page(ctx, t, req, true)
	if err != nil {
		return err
	}
	var cmds []router.TableCommand
	replicas := t.Global.Others(o.Region)
	for _, s := range page.Stored {
		// A page does not say when a tombstone arrived, which may be in the future too.
		if s.Tombstone || s.Version.Time.Millis() > now.UnixMilli()+command.FutureMillis {
			cmds = append(cmds, reset(s.Key, s.Version.Region != o.Region && !slices.Contains(replicas, s.Version.Region)))
		}
	}
	if err := o.execute(ctx, p, cmds...); err != nil {
		return err
	}
	p.Scanned += int64(len(page.Stored))
	if p.Next = part.Hi; page.More {
		p.Next = append(slices.Clone(page.Last), 0)
	}
	return nil
}

// execute runs commands and counts what they changed.
func (o *Options) execute(ctx context.Context, p *Progress, cmds ...router.TableCommand) (failed error) {
	for _, out := range o.Router.ExecuteAll(ctx, cmds) {
		switch res := out.Result; {
		case out.Err != nil:
			failed = out.Err
		case res.Err != nil:
			failed = res.Err
		case res.Seq&command.ResetRenewed != 0:
			p.Renewed++
		case res.Seq&command.ResetYielded != 0:
			p.Yielded[res.Version.Region]++
		}
		if out.Result.Seq&command.ResetClock != 0 {
			p.Partitions++
		}
	}
	return failed
}

// lead returns how far new versions must be ahead of the clock to win against every version that
// this region has rejected. It fails unless the region's time can be trusted: by a fast clock
// nothing is in the future, and by a slow one everything is.
func (o *Options) lead(t *catalog.Table) (time.Duration, error) {
	if o.MaxSkew > maxSkew {
		return 0, storage.Validationf("--max-skew is %v: lower it to %v or less in all regions first", o.MaxSkew, maxSkew)
	}
	replicas := t.Global.Others(o.Region)
	remotes := o.Clock.Remotes()
	var ahead time.Duration
	confirmed := false
	for _, region := range slices.Sorted(maps.Keys(remotes)) {
		switch r := remotes[region]; {
		case r.Ahead.Abs() <= clock.Tolerance:
			confirmed, ahead = true, max(ahead, r.Ahead)
		case slices.Contains(replicas, region) || len(remotes) == 1:
			return 0, storage.Validationf("the times of regions %s and %s differ by %v: correct the clocks, and wait until roundtable status shows no difference",
				o.Region, region, r.Ahead.Abs().Round(time.Second))
		}
	}
	if off := o.Clock.Status().Offset; !confirmed && off.Abs() > clock.Tolerance {
		return 0, storage.Validationf("this node's clock differs from the region's time by %v: correct the clocks, and wait until roundtable status shows no difference",
			off.Abs().Round(time.Second))
	}
	if _, whyNot := o.Clock.Passed(replicas); whyNot != "" {
		return 0, storage.Errorf(storage.Unavailable, "cannot verify the region's time: %s", whyNot)
	}
	return o.MaxSkew + nodeSkew + ahead, nil
}
