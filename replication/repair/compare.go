package repair

import (
	"context"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/version"
)

// Result is what came of comparing a table with another region.
type Result struct {
	Region string `json:"region"`
	// Items is how many this region has, without those of the last seconds.
	Items int `json:"items"`
	// Here and There are how many states the two regions lacked, and have now.
	Here  int `json:"here"`
	There int `json:"there"`
	// Trouble is why the comparison is not complete, empty if it is.
	Trouble string `json:"trouble,omitempty"`
}

const (
	// fresh is how old versions have to be to count: what is newer is likely to be under way.
	// Where regions are compared more often, it is less.
	fresh = 10 * time.Second
	// partTimeout bounds the answer to one question.
	partTimeout = 2 * time.Minute
)

// side is a region that is asked for parts of a comparison.
type side func(context.Context, link.Comparison) (link.Compared, error)

// compare compares a table with another region, and has both ship what the other lacks.
// looked hears how many items of this region were looked at.
func (r *Repairer) compare(ctx context.Context, t *catalog.Table, remote string, looked func(items int)) (result Result, err error) {
	defer func() { r.note(Pair{remote, t.Global.ID}, err) }()
	result.Region = remote
	if err := r.caughtUp(ctx, t, remote); err != nil {
		return result, err
	}
	here := side(func(ctx context.Context, c link.Comparison) (link.Compared, error) { return r.part(ctx, t, remote, c) })
	age := fresh
	if r.options.Every > 0 {
		age = min(age, r.options.Every)
	}
	there := side(r.options.Links[remote].Compare)
	c := link.Comparison{
		Table:        t.Global.ID,
		CallerJoined: t.Global.Members[r.options.Self].Version,
		CalleeJoined: t.Global.Members[remote].Version,
		Until:        version.FromMillis(r.options.Now().Add(-age).UnixMilli()),
	}
	// The other region first: it may not know the question.
	theirs, _, err := there.sum(ctx, c, func(int) {})
	if err != nil {
		return result, fmt.Errorf("compute the checksums of region %s: %w", remote, err)
	}
	mine, items, err := here.sum(ctx, c, looked)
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

// sum adds up a table.
func (s side) sum(ctx context.Context, c link.Comparison, looked func(items int)) (all sums, items int, err error) {
	all = sums{}
	err = s.each(ctx, c, func(part link.Compared) error {
		some, err := decodeSums(part.Sums)
		all.add(some)
		items += part.Items
		looked(part.Items)
		return err
	})
	return all, items, err
}

// repair has a region ship what the other one lacks.
func (s side) repair(ctx context.Context, c link.Comparison) (repaired int, err error) {
	err = s.each(ctx, c, func(part link.Compared) error {
		repaired += part.Repaired
		return nil
	})
	return repaired, err
}

// each asks for one part after the other.
func (s side) each(ctx context.Context, c link.Comparison, f func(link.Compared) error) error {
	for {
		asking, cancel := context.WithTimeout(ctx, partTimeout)
		part, err := s(asking, c)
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
