package antientropy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/hlc"
)

// Result is the outcome of comparing a table with one remote region.
type Result struct {
	Region string `json:"region"`
	// Items counts this region's items, excluding those written in the last few seconds.
	Items int `json:"items"`
	// Local and Remote count the item states repaired in the local and the remote region.
	Local  int `json:"here"`
	Remote int `json:"there"`
	// Failure is why the comparison did not finish, or empty.
	Failure string `json:"trouble,omitempty"`
}

const (
	// minAge excludes recent versions, which are probably still in flight. Options.Every caps it.
	minAge = 10 * time.Second
	// timeSlice is how long one table is compared before the next one is.
	timeSlice = 10 * time.Second
	// pageTimeout bounds one step.
	pageTimeout = 2 * time.Minute
)

// comparison advances a pass over a table.
type comparison struct {
	*Repairer
	*pass
	table  *catalog.Table
	remote string
}

// compare continues a pass for about timeSlice, and calls stepped after each step. After an error, the pass
// is still at the step that failed.
func (r *Repairer) compare(ctx context.Context, t *catalog.Table, p *pass, stepped func()) error {
	c := comparison{r, p, t, p.Result.Region}
	err := r.checkCaughtUp(ctx, t, c.remote)
	for end := time.Now().Add(timeSlice); err == nil && p.Phase != finished && time.Now().Before(end); {
		began := time.Now()
		if err = c.step(ctx); err == nil {
			p.Worked += time.Since(began)
			stepped()
		}
	}
	if err == nil && p.Phase == finished {
		r.recordCompared(Pair{c.remote, t.Global.ID})
	}
	return err
}

func (c comparison) step(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	switch c.Phase {
	case negotiating:
		err = c.negotiate(ctx)
	case comparingRange:
		err = c.compareRange(ctx)
	case summingRemote, summingLocal:
		err = c.sumPage(ctx)
	default:
		err = c.repairPage(ctx)
	}
	if errors.Is(err, errNoRanges) {
		c.compareWhole(c.cutoff())
		return nil
	}
	return err
}

// cutoff returns the time of the newest versions to compare.
func (c comparison) cutoff() hlc.Timestamp {
	age := minAge
	if c.options.Every > 0 {
		age = min(age, c.options.Every)
	}
	return hlc.FromMillis(c.options.Now().Add(-age).UnixMilli())
}

// request returns the request for the page at the pass's position.
func (c comparison) request() link.Comparison {
	g := c.table.Global
	q := link.Comparison{
		Table: g.ID, CallerJoined: g.Members[c.options.Self].Version, CalleeJoined: g.Members[c.remote].Version,
		Until: c.Until, From: c.Cursor, Wanted: c.Wanted,
	}
	if !c.Whole {
		q.Range = &link.CompareRange{KeyOrder: keyOrder(c.table), To: cursorKey(c.End)}
	}
	return q
}

func (c comparison) localSide(ctx context.Context, q link.Comparison) (link.Compared, error) {
	part, err := c.scanPage(ctx, c.table, c.remote, q)
	if err != nil {
		err = fmt.Errorf("scan this region: %w", err)
	}
	return part, err
}

// remoteSide checks every reply, because the nodes of a region may run different releases.
func (c comparison) remoteSide(ctx context.Context, q link.Comparison) (link.Compared, error) {
	part, err := c.options.Link(c.remote).Compare(ctx, q)
	if err != nil {
		return part, fmt.Errorf("scan region %s: %w", c.remote, err)
	}
	if q.Range != nil && !part.Ranged {
		return part, errNoRanges
	}
	return part, nil
}

// sumPage adds a page of one region to the checksums of the whole table.
func (c comparison) sumPage(ctx context.Context) error {
	read, local := c.remoteSide, c.Phase == summingLocal
	if local {
		read = c.localSide
	}
	part, err := read(ctx, c.request())
	if err != nil {
		return err
	}
	sums, err := decodeChecksums(part.Sums)
	if err != nil {
		return err
	}
	if c.Balance.add(sums, local); local {
		c.Result.Items += part.Items
	}
	switch c.Cursor = part.Next; {
	case len(part.Next) > 0:
	case local:
		c.beginRepair(c.Balance.differing())
	default:
		c.Phase = summingLocal
	}
	return nil
}

// repairPage makes one region send a page of the states that the other lacks.
func (c comparison) repairPage(ctx context.Context) error {
	send, repaired := c.localSide, &c.Result.Remote
	if c.Phase == repairingLocal {
		send, repaired = c.remoteSide, &c.Result.Local
	}
	part, err := send(ctx, c.request())
	if *repaired += part.Repaired; err != nil {
		return err
	}
	switch c.Cursor = part.Next; {
	case len(part.Next) > 0:
	case c.Phase == repairingRemote:
		c.Phase, c.Cursor = repairingLocal, c.Start
	default:
		c.nextRange()
	}
	return nil
}
