package repair

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/version"
)

// Result is the outcome of comparing a table with one remote region.
type Result struct {
	Region string `json:"region"`
	// Items counts this region's items, excluding those written in the last few seconds.
	Items int `json:"items"`
	// Here and There count the item states repaired in the local and the remote region.
	Here  int `json:"here"`
	There int `json:"there"`
	// Trouble is why the comparison did not finish, or empty.
	Trouble string `json:"trouble,omitempty"`
}

const (
	// minAge excludes recent versions, which are probably still in flight. Options.Every caps it.
	minAge = 10 * time.Second
	// pageTimeout bounds the request for one page.
	pageTimeout = 2 * time.Minute
)

// side fetches comparison pages from one of the two regions.
type side func(context.Context, link.Comparison) (link.Compared, error)

// compare compares a table with a remote region and repairs both. It reports the number of
// local items examined to progress.
func (r *Repairer) compare(ctx context.Context, t *catalog.Table, remote string, progress func(items int)) (result Result, err error) {
	defer func() { r.recordOutcome(Pair{remote, t.Global.ID}, err) }()
	result.Region = remote
	if err := r.checkCaughtUp(ctx, t, remote); err != nil {
		return result, err
	}
	here := side(func(ctx context.Context, c link.Comparison) (link.Compared, error) {
		return r.scanPage(ctx, t, remote, c)
	})
	age := minAge
	if r.options.Every > 0 {
		age = min(age, r.options.Every)
	}
	there := side(r.options.Link(remote).Compare)
	c := link.Comparison{
		Table:        t.Global.ID,
		CallerJoined: t.Global.Members[r.options.Self].Version,
		CalleeJoined: t.Global.Members[remote].Version,
		Until:        version.FromMillis(r.options.Now().Add(-age).UnixMilli()),
	}
	// Start with the remote region, which may not support comparisons.
	theirs, _, err := there.sum(ctx, c, func(int) {})
	if err != nil {
		return result, fmt.Errorf("compute the checksums of region %s: %w", remote, err)
	}
	mine, items, err := here.sum(ctx, c, progress)
	if err != nil {
		return result, fmt.Errorf("compute the checksums of this region: %w", err)
	}
	result.Items = items
	if c.Wanted = mine.differ(theirs); len(c.Wanted) == 0 {
		return result, nil
	}
	if result.There, err = here.repair(ctx, c); err != nil {
		return result, fmt.Errorf("repair region %s: %w", remote, err)
	}
	if result.Here, err = there.repair(ctx, c); err != nil {
		return result, fmt.Errorf("repair this region: %w", err)
	}
	return result, nil
}

// sum computes the checksums of a whole table.
func (s side) sum(ctx context.Context, c link.Comparison, progress func(items int)) (all checksums, items int, err error) {
	all = checksums{}
	err = s.each(ctx, c, func(part link.Compared) error {
		some, err := decodeChecksums(part.Sums)
		all.add(some)
		items += part.Items
		progress(part.Items)
		return err
	})
	return all, items, err
}

// repair makes a region send the states that the other lacks.
func (s side) repair(ctx context.Context, c link.Comparison) (repaired int, err error) {
	err = s.each(ctx, c, func(part link.Compared) error {
		repaired += part.Repaired
		return nil
	})
	return repaired, err
}

// each calls f for every page in order.
func (s side) each(ctx context.Context, c link.Comparison, f func(link.Compared) error) error {
	for {
		callCtx, cancel := context.WithTimeout(ctx, pageTimeout)
		part, err := s(callCtx, c)
		cancel()
		if err != nil {
			return err
		}
		if err := f(part); err != nil || len(part.Next) == 0 {
			return err
		}
		c.From = part.Next
	}
}
