package sim

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
)

// The ways in which a restored table can be wrong.
var (
	ErrMissingWrite    = errors.New("the restore lacks a write from before its time")
	ErrFutureWrite     = errors.New("the restore holds a write from after its time")
	ErrHalfTransaction = errors.New("the restore holds part of a transaction")
)

const accountPrefix = "account "

// BackupRecord is the history of a run with backups, and what its restores held.
type BackupRecord struct {
	// Restores are those that succeeded.
	Restores []*Restore
	// Refused counts the restores and backups that a gap prevented, and Gaps the gaps at the end.
	Refused, Gaps int

	plan      Plan
	mu        sync.Mutex
	writes    map[traffic.Key][]write
	transfers []transfer
	// strongCommits is when transactions on the strong table were acknowledged, in order.
	strongCommits []time.Time
	// seen is when a region was first found to have a value.
	seen map[observation]time.Time
	// clocks is in order of time.
	clocks []clockSample
}

// Restore is the tables of one region, restored to one time or from one backup.
type Restore struct {
	// Time is the requested region time. It is zero for a backup and for the latest time.
	Time time.Time
	// Transfers is how many transactions Check found in the tables.
	Transfers int

	name   string
	region int
	// Without a Time, the tables reflect a moment between began and ended, whatever the clocks say.
	began, ended time.Time
	// tables has the values of each source table, by item name.
	tables map[string]map[string]string
}

// write is a put, or a deletion if value is empty. Its times are true times.
type write struct {
	region       int
	value        string
	began, ended time.Time
	outcome      check.Outcome
}

type observation struct {
	region int
	value  string
}

type transfer struct {
	region int
	tag    string
	legs   [2]leg
	// acknowledged is zero unless the transaction is known to have committed.
	acknowledged time.Time
}

type leg struct {
	account, receipt traffic.Key
	amount           int
}

// clockSample bounds the region times of all nodes at a true time. Commit clocks never go back, so
// latest is the maximum so far.
type clockSample struct{ at, earliest, latest time.Time }

func (b *BackupRecord) addWrite(key traffic.Key, w write) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.writes[key] = append(b.writes[key], w)
}

func (b *BackupRecord) addTransfer(t transfer, w write) {
	for _, l := range t.legs {
		b.addWrite(l.receipt, w)
	}
	if w.outcome == check.Done {
		t.acknowledged = w.ended
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.transfers = append(b.transfers, t)
}

func (b *BackupRecord) addStrongCommit() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.strongCommits = append(b.strongCommits, time.Now())
}

func (b *BackupRecord) addObservation(region int, value string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := (observation{region, value}); b.seen[s].IsZero() {
		b.seen[s] = time.Now()
	}
}

// maxClockCorrection is a little less than the step back that makes a partition record a gap.
const maxClockCorrection = 55 * time.Second

// explainsGap reports whether a region's archive may have a gap. The caller holds b.mu.
func (b *BackupRecord) explainsGap(region int) bool {
	return b.plan.mayLoseChanges(region) || slices.ContainsFunc(b.clocks, func(s clockSample) bool {
		return s.latest.Sub(s.earliest) > maxClockCorrection
	})
}

// Check compares every restore with the history.
func (b *BackupRecord) Check() error {
	if b == nil || len(b.Restores) == 0 {
		return errors.New("nothing was restored")
	}
	var errs []error
	for _, r := range b.Restores {
		// Each checker has its own limit, so that one kind of finding cannot hide another.
		report := func(found []error) {
			for _, err := range found[:min(len(found), 3)] {
				errs = append(errs, fmt.Errorf("%s: %w", r.name, err))
			}
		}
		report(b.checkBank(r))
		for table := range r.tables {
			report(b.checkTable(r, table))
		}
	}
	return errors.Join(errs...)
}

func (b *BackupRecord) checkTable(r *Restore, table string) (errs []error) {
	keys := map[traffic.Key]bool{}
	for key := range b.writes {
		keys[key] = key.Table == table
	}
	for name, value := range r.tables[table] {
		key := traffic.Key{Table: table, Name: name}
		ofAnotherWorkload := b.plan.combined && isComposite(value) && !keys[key]
		keys[key] = !strings.HasPrefix(name, accountPrefix) && !ofAnotherWorkload
	}
	for key, relevant := range keys {
		if !relevant {
			continue
		}
		value := r.tables[table][key.Name]
		if err := b.checkItem(r, key, value); err != nil {
			errs = append(errs, fmt.Errorf("%v is %.30q: %w", key, value, err))
		}
	}
	return errs
}

// checkItem looks for a write that explains a value: one that may have preceded the restore's
// time, and that no other write had certainly replaced by then.
func (b *BackupRecord) checkItem(r *Restore, key traffic.Key, value string) error {
	writes := slices.DeleteFunc(slices.Clone(b.writes[key]), func(w write) bool {
		return w.outcome == check.Refused || key.Table == Ledger && w.region != r.region
	})
	var last write // of those that must be reflected, the one that began last
	for _, w := range writes {
		if b.mustHold(r, w) && w.began.After(last.began) {
			last = w
		}
	}
	if value == "" && last.began.IsZero() {
		return nil
	}
	missing := fmt.Errorf("%w: %.30q, written in %s from %s to %s", ErrMissingWrite, last.value, regionNames[last.region], stamp(last.began), stamp(last.ended))
	err := errors.New("no write that can have succeeded had this value")
	if value == "" {
		err = missing
	}
	for _, w := range writes {
		switch {
		case w.value != value:
		case w.outcome == check.Done && w.ended.Before(last.began):
			err = missing
		case b.mayHold(r, w):
			return nil
		case value != "":
			err = fmt.Errorf("%w: it began at %s", ErrFutureWrite, stamp(w.began))
		}
	}
	return err
}

func stamp(t time.Time) string { return t.UTC().Format("15:04:05.000") }

// appliedBy is a true time at which a region had applied a write, or zero if none is known.
func (b *BackupRecord) appliedBy(region int, w write) time.Time {
	if w.outcome == check.Done && (w.region == region || b.plan.Strong != nil) {
		return w.ended
	}
	return b.seen[observation{region, w.value}]
}

// sampleAfter is the index of the first sample after a time, or of the last one.
func (b *BackupRecord) sampleAfter(t time.Time) int {
	return sort.Search(len(b.clocks)-1, func(i int) bool { return b.clocks[i].at.After(t) })
}

// margin covers rounding to milliseconds and, if clocks are wrong, what happens between samples.
func (b *BackupRecord) margin() time.Duration {
	if b.plan.has(Clock, ClockAll, Drift, DriftAll, StandStill) {
		return 300 * time.Millisecond
	}
	return 5 * time.Millisecond
}

func (b *BackupRecord) mustHold(r *Restore, w write) bool {
	applied := b.appliedBy(r.region, w)
	switch {
	case applied.IsZero():
		return false
	case r.Time.IsZero():
		return applied.Before(r.began)
	}
	s := b.clocks[b.sampleAfter(applied)]
	return applied.Add(s.latest.Sub(s.at)+b.margin()).Before(r.Time) && s.latest.Before(r.Time.Add(sampleEvery))
}

func (b *BackupRecord) mayHold(r *Restore, w write) bool {
	if r.Time.IsZero() {
		return !w.began.After(r.ended)
	}
	// The write may have taken its time from the slowest clock, at any moment until it was applied.
	samples := b.clocks[max(0, b.sampleAfter(w.began)-1):]
	applied := b.appliedBy(r.region, w)
	for _, s := range samples {
		if !s.earliest.Add(max(0, w.began.Sub(s.at)) - b.margin()).After(r.Time) {
			return true
		}
		if !applied.IsZero() && s.at.After(applied) {
			break
		}
	}
	return false
}

// checkBank checks that each transaction of the region has all of its receipts or none, and that
// each balance is the sum of its receipts. The balances of both tables then add up to zero.
func (b *BackupRecord) checkBank(r *Restore) (errs []error) {
	r.Transfers = 0
	balances := map[traffic.Key]int{}
	for _, t := range b.transfers {
		if t.region != r.region {
			continue // replication does not keep transactions whole
		}
		present, absent := 0, 0
		for _, l := range t.legs {
			switch items := r.tables[l.receipt.Table]; {
			case items == nil:
			case items[l.receipt.Name] == "":
				absent++
				balances[l.account] += 0
			default:
				present++
				balances[l.account] += l.amount
			}
		}
		if present > 0 && absent > 0 {
			errs = append(errs, fmt.Errorf("%w: only one receipt of %s", ErrHalfTransaction, t.tag))
		}
		r.Transfers += min(present, 1)
	}
	total := 0
	for account, want := range balances {
		got, _ := strconv.Atoi(r.tables[account.Table][account.Name]) // an absent account has 0
		total += got
		if got != want {
			errs = append(errs, fmt.Errorf("%w: %v has %d, and its receipts add up to %d", ErrHalfTransaction, account, got, want))
		}
	}
	if len(r.tables) > 1 && total != 0 {
		errs = append(errs, fmt.Errorf("%w: the bank's total is %d", ErrHalfTransaction, total))
	}
	return errs
}
