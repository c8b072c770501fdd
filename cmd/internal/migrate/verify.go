package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/internal/compare"
	"github.com/roundtabledb/roundtable/storage/item"
)

// The values of Cutover.Verify.
const (
	// VerifyAuto compares all items while writes are paused, unless that is slow and an earlier comparison still holds.
	VerifyAuto = "auto"
	// VerifyAll always compares all items while writes are paused.
	VerifyAll = "all"
	// VerifySample compares only the writeSample.
	VerifySample = "sample"
	// VerifyNone compares no items, for endpoints that do not allow the reads.
	VerifyNone = "none"
)

const (
	// compareSuffix names a file beside the checkpoint that asks the follower for a comparison.
	compareSuffix = ".compare"
	// quickScan is the longest comparison that VerifyAuto repeats while writes are paused.
	quickScan = 2 * time.Second
	// comparisonMaxAge is how long after its end a comparison satisfies AwaitReady.
	comparisonMaxAge = 10 * time.Minute
	// liveRecheck must exceed readyLag.
	liveRecheck = 10 * time.Second
	// pausedRecheck lets a late write arrive, so that it is not reported as a lost one.
	pausedRecheck = time.Second
)

// comparison is the result of a follower's comparison of all items.
type comparison struct {
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended"`
	Items int64     `json:"items"`
	// Changing items never matched, because they were rewritten throughout.
	Changing int64 `json:"changing,omitempty"`
	// OneSided items are in only one table, which --merge or a former TTL explains.
	OneSided int64 `json:"oneSided,omitempty"`
	// Paused means that the writers were stopped.
	Paused bool `json:"paused,omitempty"`
	// Failure describes the differences or an error.
	Failure string `json:"failure,omitempty"`

	scanTime time.Duration
	// outages is follower.outages at the beginning.
	outages int64
}

func (c *comparison) failedSince(t time.Time) bool {
	return c != nil && c.Failure != "" && c.Ended.After(t)
}

func (c *comparison) satisfiesReady() bool {
	return c != nil && c.Failure == "" && time.Since(c.Ended) < comparisonMaxAge
}

func (c *comparison) String() string {
	if c.Failure != "" {
		return c.Failure
	}
	when := "with the writers stopped"
	if !c.Paused {
		when = fmt.Sprintf("starting %v ago", time.Since(c.Began).Round(time.Second))
	}
	text := fmt.Sprintf("compared the whole table (%s) %s: no differences", countItems(c.Items), when)
	if c.Changing > 0 {
		text += fmt.Sprintf("; could not verify %s that kept changing", countItems(c.Changing))
	}
	if c.OneSided > 0 {
		text += fmt.Sprintf("; ignored %s that only one table has, because of --merge or a former TTL", countItems(c.OneSided))
	}
	return text
}

// verification is what a cutover has checked.
type verification struct {
	Sampled    int         `json:"sampled"`
	Comparison *comparison `json:"comparison,omitempty"`
}

// scope returns the member "verified" of the JSON output.
func (v *verification) scope() string {
	switch {
	case v == nil:
		return VerifyNone
	case v.Comparison == nil:
		return VerifySample
	case v.Comparison.Paused:
		return VerifyAll
	}
	return "earlier"
}

func (v *verification) report(console Console) {
	switch {
	case v == nil:
		console.printf("warning: no items were compared")
	case v.Comparison == nil:
		console.printf("warning: compared only a sample of %s", countItems(int64(v.Sampled)))
	case v.Comparison.Paused:
		console.printf("%v", v.Comparison)
	default:
		console.printf("%v\nsince then the copy has seen no outage, and has compared only a sample of %s", v.Comparison, countItems(int64(v.Sampled)))
	}
}

func (f *follower) outages() int64 { return f.Source.outages.Load() + f.Target.outages.Load() }

// comparisonLocked returns the last comparison. It discards a successful one after an outage, in which
// a table may have been rolled back.
func (f *follower) comparisonLocked() *comparison {
	if c := f.state.Comparison; c != nil && c.Failure == "" && c.outages != f.outages() {
		f.state.Comparison = nil
		f.Console.printf("a request has failed since the comparison began, so the cutover needs another")
	}
	return f.state.Comparison
}

// compareOnRequest compares the tables while the source is in use, whenever AwaitReady asks for it.
func (f *follower) compareOnRequest(ctx context.Context) {
	request := f.state.path + compareSuffix
	defer os.Remove(request)
	for first := f.CompareEarly; loop.Sleep(ctx, describeInterval); {
		var caughtUp, satisfied bool
		f.locked(func() {
			caughtUp, satisfied = f.state.Stream.lag() <= readyLag, f.comparisonLocked().satisfiesReady()
		})
		if _, err := os.Stat(request); !caughtUp || err != nil && !first {
			continue
		}
		if first = false; !satisfied {
			f.Console.printf("comparing all items")
			if c, err := f.compareAll(ctx, false); err == nil {
				f.Console.printf("%v", c)
			}
		}
		_ = os.Remove(request) // one that remains only causes another comparison
	}
}

// compareAll saves its result in the checkpoint. It fails only if it cannot, or if ctx ends.
func (f *follower) compareAll(ctx context.Context, paused bool) (_ *comparison, err error) {
	c := &comparison{Began: time.Now(), Paused: paused, outages: f.outages()}
	if err := f.findDifferences(ctx, c); ctx.Err() != nil {
		return nil, context.Cause(ctx)
	} else if err != nil {
		c.Failure = "the comparison of all items failed: " + explainUnreadable(err).Error()
	}
	c.Ended = time.Now()
	saved := *c
	saved.Paused = false // the writers may resume before it is used again
	f.locked(func() {
		if last := f.state.Comparison; last == nil || !last.Began.After(c.Began) {
			f.state.Comparison = &saved
			f.comparisonLocked()
			err = f.state.save()
		}
	})
	return c, err
}

// explainUnreadable adds the remedies to an error that says that an endpoint does not allow a read.
func explainUnreadable(err error) error {
	if !isUnavailableOperation(err) {
		return err
	}
	return fmt.Errorf("%w: allow Scan and BatchGetItem on both tables, or check less with --verify sample (needs BatchGetItem) or --verify none", err)
}

func (f *follower) findDifferences(ctx context.Context, c *comparison) error {
	if !c.Paused { // a denial must show before the writers stop
		if err := f.probeSample(ctx); err != nil {
			return err
		}
	}
	var example strings.Builder
	r := &comparer{verdicts: map[compare.Kind]int64{}, Compare: Compare{
		Source: f.Source, Target: f.Target, Table: f.Table, TargetTable: f.TargetTable,
		Parallel: f.Parallel, Stdout: &example, MaxListed: 1, Console: NewConsole(io.Discard),
	}}
	if r.Recheck = pausedRecheck; !c.Paused {
		r.Recheck = liveRecheck
		r.caughtUp = func() (ok bool) { // the scans themselves can make the copy lag
			f.locked(func() { ok = f.state.Stream.lag() <= readyLag })
			return ok
		}
	}
	var list skipList
	// The comparison of the settings decides whether these TTLs are acceptable.
	f.locked(func() { list, r.targetTTLs = f.state.Skipped, slices.Clone(f.state.Settings.TargetTTLs) })
	skipped, err := list.keys()
	if err != nil {
		return err
	}
	r.ignores = func(key item.Encoded, kind compare.Kind) bool {
		if kind == compare.Extra && !f.state.ownsTarget() || kind == compare.Missing && f.state.SourceHasMore {
			c.OneSided++
			return true
		}
		return skipped[string(key)]
	}
	if _, err := r.prepare(ctx); err != nil {
		return err
	}
	if !c.Paused {
		r.demands.announce(f.Console)
	}
	suspects := &suspectFile{}
	defer suspects.close()
	counts, err := r.scan(ctx, 0, suspects)
	if c.scanTime = time.Since(c.Began); err == nil {
		err = r.recheck(ctx, suspects)
	}
	c.Items, c.Changing = counts.SourceItems, r.verdicts[unverified]
	if differ := r.differencesErr(); differ != nil {
		return fmt.Errorf("%w, such as %s: a table may have lost writes, or the target has another writer; "+
			"list them with roundtable compare, and change them in the source or copy to a new table", differ, strings.TrimSpace(example.String()))
	}
	return err
}

// compareFor compares all items while writes are paused, and extends the request meanwhile if it allows that.
func (f *follower) compareFor(ctx context.Context, request cutoverRequest) (_ *comparison, err error) {
	e := &f.state.Extension
	f.locked(func() {
		if e.Request != request.Deadline {
			*e = extension{Request: request.Deadline}
		}
		if request.Extend && e.Count < maxExtensions {
			e.Count, e.Since = e.Count+1, time.Now()
			err = f.state.save()
		}
	})
	defer f.locked(func() { e.Spent, e.Since = e.of(request), time.Time{} })
	if err != nil {
		return nil, err
	}
	return f.compareAll(ctx, true)
}

// verifyItems checks the target's items for a cutover, and records in next what it has checked.
func (f *follower) verifyItems(ctx context.Context, request cutoverRequest, sourceTTL string, next *checkpoint) error {
	if request.Verify == VerifyNone {
		return nil
	}
	reading := "the sampled items are still being read"
	if s := f.Source.meter(f.Table).reads.Status(); s.Limited() {
		reading += fmt.Sprintf(", which the copy's --read-capacity limits to %s: raise --timeout, or restart the copy with a share", unitsPerSecond(s.Rate))
	}
	f.locked(func() { f.state.Blocker = cmp.Or(f.verifyBlocker, reading) })
	sampled, err := f.checkSample(ctx, sourceTTL)
	if err != nil {
		return fmt.Errorf("the check of the sampled items failed: %w", explainUnreadable(err))
	}
	if next.Verified = (&verification{Sampled: sampled}); request.Verify == VerifySample {
		return nil
	}
	var c *comparison
	f.locked(func() {
		c = f.comparisonLocked()
		f.state.Blocker = cmp.Or(f.verifyBlocker, "the items are still being compared: run cutover --ready first, raise or omit --timeout, or see --verify")
	})
	affordable := min(quickScan, time.Until(time.Unix(0, request.Deadline))/3)
	if request.Verify == VerifyAll || c == nil || c.Failure != "" || c.scanTime <= affordable {
		if c, err = f.compareFor(ctx, request); err != nil {
			return err
		}
	}
	switch {
	case c.Failure != "":
		return errors.New(c.Failure)
	case c.Paused && c.Changing > 0:
		return fmt.Errorf("%s kept changing, so one of the tables is still being written", countItems(c.Changing))
	case c.outages != f.outages():
		return errors.New("a request failed during the comparison of the items")
	default:
		next.Verified.Comparison = c
		next.SourceHasMore = next.SourceHasMore && c.OneSided > 0
	}
	return nil
}
