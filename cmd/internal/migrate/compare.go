package migrate

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cmd/internal/compare"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// ErrUnverified means that a comparison found no difference, but could not decide on every item.
var ErrUnverified = errors.New("the comparison is inconclusive")

// Compare checks that two tables have the same items, and reports different settings. Both may be in use.
type Compare struct {
	Source, Target *Client
	// TargetTable defaults to the source table's name.
	Table, TargetTable string
	// Recheck is how long a difference must stay unchanged to count.
	Recheck time.Duration
	// Accept names the kinds of settings that may differ.
	Accept []string
	// Stdout receives a line for each of the first MaxListed findings.
	Stdout    io.Writer
	MaxListed int
	Parallel  int
	Console   Console
}

type comparedTable struct {
	*Client
	name, id, ttl string
}

// comparer is one run of a Compare.
type comparer struct {
	Compare
	tables [2]comparedTable // by compare.Side
	keys   []schema.KeyAttribute
	// ignores, if set, excuses differences between the scans. targetTTLs excuse the items that they delete.
	ignores    func(key item.Encoded, kind compare.Kind) bool
	targetTTLs []string
	// caughtUp, if set, delays each recheck until it returns true.
	caughtUp func() bool
	// demands are those of the two scans.
	demands forecast

	mu       sync.Mutex
	verdicts map[compare.Kind]int64
	findings int
}

// Run returns nil only if every item was seen to be equal, or has expired, and the target has no TTL of its own.
func (c Compare) Run(ctx context.Context) error {
	if err := checkAccepted(c.Accept); err != nil {
		return err
	}
	r := &comparer{Compare: c, verdicts: map[compare.Kind]int64{}}
	estimate, err := r.prepare(ctx)
	if err != nil {
		return err
	}
	suspects := &suspectFile{}
	defer suspects.close()
	counts, err := r.scan(ctx, estimate, suspects)
	if err == nil {
		err = r.recheck(ctx, suspects)
	}
	var settings differences
	if err == nil {
		settings, err = r.compareSettings(ctx)
	}
	if err != nil {
		return fmt.Errorf("the comparison is incomplete: %w", err)
	}
	settings.warn(c.Console)
	v := r.verdicts
	c.Console.printf("scanned %s in the source and %d in the target; equal on recheck: %d, expired: %d", countItems(counts.SourceItems), counts.TargetItems, v[equal], v[expired])
	c.Console.result(Result{"summary": settings.addTo(Result{
		"sourceItems": counts.SourceItems, "targetItems": counts.TargetItems, "expired": v[expired],
		"missing": v[compare.Missing], "extra": v[compare.Extra], "changed": v[compare.Changed], "unverified": v[unverified],
	})})
	if r.findings > c.MaxListed {
		c.Console.printf("listed %d of %d keys: raise --max-listed for more", c.MaxListed, r.findings)
	}
	switch err := r.differencesErr(); {
	case err != nil:
		return errors.Join(err, settings.err())
	case settings.err() != nil:
		return settings.err()
	case v[unverified] > 0:
		return fmt.Errorf("%w: %s kept changing and never matched; all others are equal", ErrUnverified, countItems(v[unverified]))
	case len(settings) > 0:
		c.Console.printf("no differences in the items")
	default:
		c.Console.printf("no differences")
	}
	return nil
}

func (c *comparer) differencesErr() error {
	v := c.verdicts
	if v[compare.Missing]+v[compare.Extra]+v[compare.Changed] == 0 {
		return nil
	}
	return fmt.Errorf("the tables differ: %d missing from the target, %d extra, %d changed, %d unverified", v[compare.Missing], v[compare.Extra], v[compare.Changed], v[unverified])
}

// prepare returns about how many items both tables have together.
func (c *comparer) prepare(ctx context.Context) (int64, error) {
	source, target, err := readSettings(ctx, c.Source, c.Table, c.Target, c.TargetTable)
	if err != nil {
		return 0, err
	}
	c.TargetTable = cmp.Or(c.TargetTable, source.TableName)
	if target.is(source.table) {
		return 0, errSameTable
	}
	rules, err := rulesOf(source.definition)
	if err = cmp.Or(err, target.checkKeys(source.definition)); err != nil {
		return 0, err
	}
	c.keys = rules.keys
	c.tables = [2]comparedTable{{c.Source, c.Table, source.identity(), source.ttl}, {c.Target, c.TargetTable, target.identity(), target.ttl}}
	sourceUnits, _ := source.unitsAfter(0)
	targetUnits, _ := target.unitsAfter(0)
	// A new copy has not reported its size yet.
	c.demands = forecast{c.Source.readDemand(c.Table, sourceUnits), c.Target.readDemand(c.TargetTable, cmp.Or(targetUnits, sourceUnits))}
	c.demands[0].what, c.demands[1].what = "reading the source", "reading the target"
	return source.ItemCount + cmp.Or(target.ItemCount, source.ItemCount), nil
}

// compareSettings runs last, and fails if the verdicts on the items rest on something that has changed.
func (c *comparer) compareSettings(ctx context.Context) (differences, error) {
	source, target, err := readSettings(ctx, c.Source, c.Table, c.Target, c.TargetTable)
	if err != nil {
		return nil, err
	}
	for side, now := range []*settings{source, target} {
		if was := c.tables[side]; now.identity() != was.id || now.ttl != was.ttl {
			return nil, fmt.Errorf("table %s at %s was replaced or its TTL was changed meanwhile: run the command again", was.name, was.endpoint.URL)
		}
	}
	// A restored backup or a redesigned table has other settings on purpose.
	policies, _, err := comparePolicies(ctx, c.Source, source.table, c.Target, target.table)
	if err != nil {
		return nil, err
	}
	all := append(diffSettings(source, target), policies...)
	for i, d := range all {
		all[i].Accepted = d.Accepted || !d.losesItems(target)
	}
	return all.accept(c.Accept), nil
}

// digest compares numbers and sets by value, because the encoding is canonical.
func digest(it item.Encoded) []byte {
	sum := sha256.Sum256(it)
	return sum[:16]
}

// scan adds the keys for which the two scans differ to suspects.
func (c *comparer) scan(ctx context.Context, estimate int64, suspects *suspectFile) (compare.Counts, error) {
	digests := compare.New()
	defer digests.Close()
	var done atomic.Int64
	defer c.Console.track("comparing", &done, estimate, c.demands, c.Source, c.Target)()
	add := func(side compare.Side, it item.Encoded) error {
		key, err := keyOf(it, c.keys)
		sum := digest(it)
		done.Add(1)
		c.mu.Lock()
		defer c.mu.Unlock()
		return cmp.Or(err, digests.Set(side, key, sum))
	}
	group, scanning := errgroup.WithContext(ctx)
	for side, t := range c.tables {
		for segment := range c.Parallel {
			group.Go(func() (err error) {
				for at := (cursor{}); err == nil && !at.Done; {
					var items []item.Encoded
					items, err = t.scanPage(scanning, scanRequest{TableName: t.name, Segment: segment, TotalSegments: c.Parallel}, &at)
					for _, it := range items {
						err = cmp.Or(err, add(compare.Side(side), it))
					}
				}
				return err
			})
		}
	}
	failed := group.Wait()
	if failed != nil {
		return compare.Counts{}, failed
	}
	counts, err := digests.Result(ctx, func(key []byte, kind compare.Kind) {
		if c.ignores == nil || !c.ignores(key, kind) {
			failed = cmp.Or(failed, suspects.add(suspect{Key: key}))
		}
	})
	return counts, cmp.Or(err, failed)
}
