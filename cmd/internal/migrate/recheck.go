package migrate

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/internal/compare"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/storage/item"
)

// The verdicts on a key, besides the kinds of difference.
const (
	undecided  compare.Kind = ""
	equal      compare.Kind = "equal"
	expired    compare.Kind = "expired"
	unverified compare.Kind = "unverified"
)

const (
	// A key is read about readsPerPeriod times in each Compare.Recheck, for up to recheckPeriods of them.
	readsPerPeriod = 10
	recheckPeriods = 3
	// minReads keeps a slow pace from giving up on an item after a single change.
	minReads = 4
	getItems = 100
)

// suspect is a key whose items have differed in every read so far.
type suspect struct {
	Key item.Encoded
	// Digests are those of both items, unchanged since Since. The times count from the start of the recheck.
	Digests      []byte
	First, Since time.Duration
	Reads        int
}

// suspectFile is a list in an unlinked temporary file. The zero value is empty.
type suspectFile struct {
	file    *os.File
	writer  *bufio.Writer
	encoder *gob.Encoder
	count   int
}

func (f *suspectFile) add(s suspect) (err error) {
	if f.file == nil {
		if f.file, err = os.CreateTemp("", "roundtable-compare-"); err != nil {
			return err
		}
		_ = os.Remove(f.file.Name())
		f.writer = bufio.NewWriter(f.file)
		f.encoder = gob.NewEncoder(f.writer)
	}
	f.count++
	return f.encoder.Encode(s)
}

func (f *suspectFile) batches(ctx context.Context, size func() int, each func([]suspect)) error {
	if err := f.writer.Flush(); err != nil {
		return err
	}
	decoder := gob.NewDecoder(io.NewSectionReader(f.file, 0, math.MaxInt64))
	for left := f.count; left > 0 && ctx.Err() == nil; {
		batch := make([]suspect, min(left, size()))
		left -= len(batch)
		for i := range batch {
			if err := decoder.Decode(&batch[i]); err != nil {
				return err
			}
		}
		each(batch)
	}
	return context.Cause(ctx)
}

func (f *suspectFile) close() {
	if f.file != nil {
		_ = f.file.Close()
	}
}

// recheck reads the suspects in rounds until each has a verdict. They all wait at the same time.
func (c *comparer) recheck(ctx context.Context, suspects *suspectFile) error {
	var left atomic.Int64
	defer c.Console.show(func() string {
		if _, flag, _ := c.demands.left(); flag != "" {
			return "rechecking " + countItems(left.Load()) + " (" + flag + ")"
		}
		return "rechecking " + countItems(left.Load())
	})()
	for began := time.Now(); suspects.count > 0; {
		left.Store(int64(suspects.count))
		round := *suspects
		*suspects = suspectFile{}
		group, reading := errgroup.WithContext(ctx)
		group.SetLimit(c.Parallel)
		err := round.batches(reading, c.batchSize, func(batch []suspect) {
			group.Go(func() error { return c.recheckBatch(reading, batch, began, suspects) })
		})
		round.close()
		if err = cmp.Or(group.Wait(), err); err != nil {
			return err
		}
		// The pause varies, or an item that alternates at the same period would seem unchanged.
		if suspects.count > 0 && !loop.Sleep(ctx, rand.N(1+2*c.Recheck/readsPerPeriod)) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// batchSize returns how many keys each table can read in one request, so that both are read at about the same time.
func (c *comparer) batchSize() int {
	size := getItems
	for _, t := range c.tables {
		size, _ = t.meter(t.name).planGet(size)
	}
	return size
}

func (c *comparer) recheckBatch(ctx context.Context, batch []suspect, began time.Time, again *suspectFile) (err error) {
	for c.caughtUp != nil && !c.caughtUp() {
		if !loop.Sleep(ctx, describeInterval) {
			return context.Cause(ctx)
		}
	}
	keys, sent := make([]item.Encoded, len(batch)), time.Since(began)
	for i, s := range batch {
		keys[i] = s.Key
	}
	var items [2]map[string]item.Encoded
	for side, t := range c.tables {
		if items[side], err = t.getAll(ctx, t.name, c.keys, keys); err != nil {
			return err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range batch {
		verdict := c.judge(&s, items[compare.Source][string(s.Key)], items[compare.Target][string(s.Key)], sent, time.Since(began))
		switch c.verdicts[verdict]++; verdict {
		case equal, expired:
		case undecided:
			err = again.add(s)
		default:
			if c.findings++; c.findings <= c.MaxListed {
				_, err = fmt.Fprintf(c.Stdout, `{"Kind":%q,"Key":%s}`+"\n", verdict, awsjson.AppendItem(nil, s.Key))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// judge updates s with the items that were read between sent and received.
func (c *comparer) judge(s *suspect, source, target item.Encoded, sent, received time.Duration) compare.Kind {
	if s.Reads++; s.Digests == nil {
		s.First = received
	}
	if digests := append(digest(source), digest(target)...); !bytes.Equal(digests, s.Digests) {
		s.Digests, s.Since = digests, received
	}
	stable := max(0, sent-s.Since) >= c.Recheck
	switch {
	case source.Equal(target):
		return equal
	case source == nil && c.tables[compare.Source].wouldExpire(target), target == nil && c.expiredInTarget(source):
		return expired
	case !stable && s.Reads >= minReads && sent-s.First >= recheckPeriods*c.Recheck:
		return unverified
	case !stable:
		return undecided
	case target == nil:
		return compare.Missing
	case source == nil:
		return compare.Extra
	}
	return compare.Changed
}

// expiredInTarget reports whether TTL excuses that the target lacks an item. One that the source is
// going to keep is lost.
func (c *comparer) expiredInTarget(it item.Encoded) bool {
	if slices.ContainsFunc(c.targetTTLs, func(ttl string) bool { return c.Target.expires(it, ttl) }) {
		return true
	}
	return c.tables[compare.Target].wouldExpire(it) && (c.tables[compare.Source].wouldExpire(it) || slices.Contains(c.Accept, kindTTL))
}

// wouldExpire reports whether the table's TTL deletes an item.
func (t comparedTable) wouldExpire(it item.Encoded) bool { return t.expires(it, t.ttl) }

// expires reports whether a TTL on an attribute deletes an item. It ignores times more than five years ago.
func (c *Client) expires(it item.Encoded, ttl string) bool {
	if ttl == "" {
		return false
	}
	var attributes map[string]struct {
		N float64 `json:",string"`
	}
	if json.Unmarshal(awsjson.AppendItem(nil, it), &attributes) != nil {
		return false
	}
	at, now := attributes[ttl].N, time.Now().Add(c.clock.offset())
	return at <= float64(now.Unix()) && at > float64(now.AddDate(-5, 0, 0).Unix())
}
