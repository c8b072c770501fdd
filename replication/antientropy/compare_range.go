package antientropy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

const (
	// A range is sized so that both regions read it within rangeDuration, because an item that is
	// overwritten between the two reads looks like a difference. It takes at most maxRangeReads.
	rangeDuration = 2 * time.Second
	maxRangeReads = 32
	// itemsPerSum trades the traffic for equal items against that for each difference.
	itemsPerSum = 128
)

var errNoRanges = errors.New("the remote region cannot compare key ranges")

// keyOrder is the same for replicas that encode their keys alike.
func keyOrder(t *catalog.Table) uint64 {
	sum := sha256.Sum256(t.HashSeed[:])
	return binary.BigEndian.Uint64(sum[:])
}

// negotiate asks for a range at the end of the key space, which costs nothing even in a region that
// ignores ranges.
func (c comparison) negotiate(ctx context.Context) error {
	q := c.request()
	q.From = append([]byte{0}, bytes.Repeat([]byte{0xff}, 16)...)
	_, err := c.remoteSide(ctx, q)
	if err != nil && !errors.Is(err, errNoRanges) {
		// Release 78477bb refuses a cursor without one of its groups. An empty range at the start costs it a page.
		q.From, q.Range.To = nil, []byte{0}
		_, err = c.remoteSide(ctx, q)
	}
	if err == nil {
		c.Phase = comparingRange
	}
	return err
}

// compareRange finds the differing buckets of the next range.
func (c comparison) compareRange(ctx context.Context) error {
	c.Until = c.cutoff()
	q, began := c.request(), time.Now()
	local, mine, err := c.scan(ctx, c.table, c.remote, q, max(c.reads, 1))
	if err != nil {
		return fmt.Errorf("scan this region: %w", err)
	}
	q.Range.To, q.Range.Sums = cursorKey(local.Next), mine.fold(1+local.Items/itemsPerSum)
	reply, err := c.remoteSide(ctx, q)
	if err != nil {
		return err
	}
	theirs, err := decodeChecksums(reply.Sums)
	if err != nil {
		return err
	}
	end := local.Next
	if len(reply.Next) == 0 {
		mine.keep(len(q.Range.Sums), reply.Differing)
	} else {
		// The remote region is slower, or has far more items. The range ends where it has stopped.
		end, q.Range.To = reply.Next, cursorKey(reply.Next)
		if local, mine, err = c.scan(ctx, c.table, c.remote, q, math.MaxInt); err != nil {
			return fmt.Errorf("scan this region: %w", err)
		}
		if local.Next != nil {
			end = local.Next // their surplus checksums only make more buckets differ
		}
	}
	if took := time.Since(began); took > rangeDuration {
		c.reads /= 2
	} else if took < rangeDuration/2 {
		c.reads = min(2*max(c.reads, 1), maxRangeReads)
	}
	c.End = end
	c.Result.Items += local.Items
	c.beginRepair(mine.differ(theirs))
	return nil
}
