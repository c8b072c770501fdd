package sim

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/chaos/check"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic"
)

// What the checkers of a Delivery can find.
var (
	errIdle     = errors.New("the feature did no work")
	errLost     = errors.New("something is missing")
	errInvented = errors.New("something was invented")
	errOrder    = errors.New("a change does not follow its predecessor")
	errTwice    = errors.New("a change was applied twice")
	errDiffers  = errors.New("the copy differs from its source")
	errBounds   = errors.New("capacity has left its bounds")
	errUnscaled = errors.New("capacity has not followed the traffic")
)

// change is a delivered change of an item. The value of an absent item is empty.
type change struct {
	id, key, before, after string
	// sharedCall is set if one PutRecords call had several changes of the item.
	sharedCall bool
}

func (c change) String() string {
	return fmt.Sprintf("%s of %q from %.30q to %.30q", c.id, c.key, c.before, c.after)
}

// put returns what identifies the client's put. Deletions and balances have no unique value.
func (c change) put() (p put, unique bool) {
	return put{c.key, c.after}, c.after != "" && !strings.HasPrefix(c.key, accountPrefix)
}

type put struct{ key, value string }

// tableHistory is what clients know of one table in one region.
type tableHistory struct {
	baseline, final map[string]string
	// puts has those that may have been applied since the baseline, with true if they certainly were.
	puts map[put]bool
}

func (d *Delivery) historyOf(s *sink, final map[string]string) tableHistory {
	d.rec.mu.Lock()
	defer d.rec.mu.Unlock()
	h := tableHistory{baseline: s.baseline, final: final, puts: map[put]bool{}}
	for key, writes := range d.rec.writes {
		for _, w := range writes {
			reaches := key.Table == s.table && (s.table != Ledger || w.region == s.region)
			if reaches && w.value != "" && w.outcome != check.Refused && w.began.After(d.since) {
				h.puts[put{key.Name, w.value}] = !d.rec.appliedBy(s.region, w).IsZero()
			}
		}
	}
	return h
}

// checkRecords checks that nothing was invented and, unless a gap was reported, that delivery was
// at least once and in order per item.
func (h tableHistory) checkRecords(records []change, gap bool) error {
	if len(records) == 0 && !gap {
		return errIdle
	}
	byID, byKey, delivered := map[string]change{}, map[string][]change{}, map[put]bool{}
	for _, c := range records {
		if first, ok := byID[c.id]; ok && first != c {
			return fmt.Errorf("%w: %v was repeated as %v", errInvented, first, c)
		} else if ok {
			continue
		}
		p, unique := c.put()
		if _, written := h.puts[p]; unique && (!written || delivered[p]) {
			return fmt.Errorf("%w: %v, after %v", errInvented, c, byKey[c.key])
		}
		byID[c.id], byKey[c.key], delivered[p] = c, append(byKey[c.key], c), true
	}
	if gap {
		return nil
	}
	for p, certain := range h.puts {
		if certain && !delivered[p] {
			return fmt.Errorf("%w: the put of %.30q to %q", errLost, p.value, p.key)
		}
	}
	var ordered []change
	for key, changes := range byKey {
		if changes[0].sharedCall && len(changes) > maxOrderedChanges {
			changes = []change{{key: key, before: h.baseline[key], after: h.final[key]}}
		}
		ordered = append(ordered, changes...)
	}
	return cmp.Or(checkChain(h.baseline, ordered), checkEqual(applied(h.baseline, ordered), h.final))
}

// maxOrderedChanges is how many changes of an item in one batch docs/kinesis.md promises to keep in order.
const maxOrderedChanges = 64

// checkChain checks that the old image of each change is the new image of the one before.
func checkChain(baseline map[string]string, changes []change) error {
	values := applied(baseline, nil)
	for _, c := range changes {
		if c.before != values[c.key] {
			return fmt.Errorf("%w: %v follows %.30q", errOrder, c, values[c.key])
		}
		values[c.key] = c.after
	}
	return nil
}

// applied returns a copy of a table with some changes.
func applied(table map[string]string, changes []change) map[string]string {
	values := map[string]string{}
	maps.Copy(values, table)
	for _, c := range changes {
		if values[c.key] = c.after; c.after == "" {
			delete(values, c.key)
		}
	}
	return values
}

func checkEqual(got, want map[string]string) error {
	for _, table := range []map[string]string{got, want} {
		for key := range table {
			if got[key] != want[key] {
				return fmt.Errorf("%w: %q is %.30q, want %.30q", errDiffers, key, got[key], want[key])
			}
		}
	}
	return nil
}

// checkCommits checks that a warehouse got each change once since its last load, and equals the table.
func checkCommits(commits []commit, final map[string]string) error {
	if len(commits) == 0 {
		return errIdle
	}
	written := map[put]bool{}
	for i, c := range commits {
		if c.load {
			clear(written)
		} else if c.watermark < commits[i-1].watermark {
			return fmt.Errorf("%w: watermark %d follows %d", errOrder, c.watermark, commits[i-1].watermark)
		}
		for _, row := range c.written {
			p, unique := row.put()
			if unique && written[p] {
				return fmt.Errorf("%w: %v", errTwice, row)
			}
			written[p] = true
		}
	}
	return checkEqual(commits[len(commits)-1].rows, final)
}

// checkExported checks that an export has one record for each item that it counts, each with a change from the baseline.
func checkExported(baseline map[string]string, records []change, count int) error {
	keys := map[string]bool{}
	for _, c := range records {
		if keys[c.key] {
			return fmt.Errorf("%w: %v", errTwice, c)
		}
		if keys[c.key] = true; c.before == c.after {
			return fmt.Errorf("%w: %v", errInvented, c)
		}
	}
	return cmp.Or(checkCount(len(records), count, count), checkChain(baseline, records))
}

func checkCount(got, least, most int) error {
	switch {
	case got < least:
		return fmt.Errorf("%w: counted %d, want at least %d", errLost, got, least)
	case got > most:
		return fmt.Errorf("%w: counted %d, want at most %d", errInvented, got, most)
	}
	return nil
}

// checkCapacities checks that all capacities were within the bounds, and that the last one meets the target if they allow it.
func checkCapacities(units []int, maxUnits int) error {
	switch {
	case slices.Min(units) < minUnits || slices.Max(units) > maxUnits:
		return fmt.Errorf("%w: %v, with a maximum of %d", errBounds, units, maxUnits)
	case units[len(units)-1] < min(neededUnits, maxUnits):
		return fmt.Errorf("%w: %v, with a maximum of %d", errUnscaled, units, maxUnits)
	}
	return nil
}

// checkThrottled checks that throttled writes changed nothing, and that admitted ones are stored.
func checkThrottled(outcomes map[string]check.Outcome, table map[string]string) error {
	result := errIdle
	for key, outcome := range outcomes {
		switch _, stored := table[key]; {
		case outcome == check.Done && !stored:
			return fmt.Errorf("%w: the admitted write %s", errLost, key)
		case outcome == check.Refused && stored:
			return fmt.Errorf("%w: the throttled write %s is stored", errInvented, key)
		case outcome == check.Refused:
			result = nil
		}
	}
	return result
}

// TestDeliveryCheckersNotice gives each checker a good history and bad ones.
func TestDeliveryCheckersNotice(t *testing.T) {
	type table = map[string]string
	h := tableHistory{baseline: table{"k": "0"}, puts: map[put]bool{{"k", "1"}: true, {"k", "2"}: true, {"k", "unknown"}: false}}
	of := func(id, before, after string) change { return change{id: id, key: "k", before: before, after: after} }
	a, b, c := of("a", "0", "1"), of("b", "1", "2"), of("c", "2", "")
	records := func(all ...change) error { return h.checkRecords(all, false) }
	batched := b
	batched.sharedCall = true

	load := commit{watermark: 2, load: true, written: []change{a}, rows: table{"k": "1"}}
	commits := func(watermark int64, written ...change) error {
		return checkCommits([]commit{load, {watermark: watermark, written: written, rows: applied(load.rows, written)}}, table{"k": "2"})
	}

	// One write at second 2, and an export or a warehouse at another.
	at := func(second int64, rows table) error {
		written := time.Unix(2, 0)
		return (&BackupRecord{
			Restores: []*Restore{{Time: time.Unix(second, 0), tables: map[string]table{Ledger: rows}}},
			writes:   map[traffic.Key][]write{{Table: Ledger, Name: "k"}: {{value: "1", began: written, ended: written, outcome: check.Done}}},
			clocks:   []clockSample{{written, written, written}},
		}).Check()
	}
	outcomes := map[string]check.Outcome{"a": check.Done, "b": check.Refused, "c": check.Unknown}

	for name, tt := range map[string]struct{ got, want error }{
		"records with duplicates":     {records(a, b, a, b, c, a), nil},
		"no records":                  {records(), errIdle},
		"lost put":                    {records(a, c), errLost},
		"lost deletion":               {records(a, b), errDiffers},
		"swapped records":             {records(b, a, c), errOrder},
		"swapped within a small call": {records(batched, a, c), errOrder},
		"invented record":             {records(a, b, c, of("d", "", "3")), errInvented},
		"duplicate with a new ID":     {records(a, of("d", "0", "1"), b, c), errInvented},
		"reused ID":                   {records(a, of("a", "1", "2"), c), errInvented},
		"lost in a gap":               {h.checkRecords([]change{a, c}, true), nil},
		"invented beside a gap":       {h.checkRecords([]change{of("d", "", "3")}, true), errInvented},

		"warehouse":           {commits(3, b), nil},
		"no load":             {checkCommits(nil, nil), errIdle},
		"row applied twice":   {commits(3, a, b), errTwice},
		"row not applied":     {commits(3), errDiffers},
		"watermark goes back": {commits(1, b), errOrder},

		"copy at its time":     {at(3, load.rows), nil},
		"stale copy":           {at(3, nil), ErrMissingWrite},
		"early copy":           {at(1, load.rows), ErrFutureWrite},
		"export":               {checkExported(h.baseline, []change{a}, 1), nil},
		"item exported twice":  {checkExported(h.baseline, []change{a, b}, 2), errTwice},
		"unchanged item":       {checkExported(h.baseline, []change{of("", "0", "0")}, 1), errInvented},
		"wrong old image":      {checkExported(h.baseline, []change{b}, 1), errOrder},
		"wrong item count":     {checkExported(h.baseline, []change{a}, 2), errLost},
		"import lacks an item": {checkEqual(nil, load.rows), errDiffers},

		"capacity at its maximum": {checkCapacities([]int{1, 4}, 4), nil},
		"capacity too high":       {checkCapacities([]int{1, 5, 4}, 4), errBounds},
		"capacity too low":        {checkCapacities([]int{0, 4}, 4), errBounds},
		"capacity stuck":          {checkCapacities([]int{1, 4}, 10), errUnscaled},
		"throttling":              {checkThrottled(outcomes, table{"a": ""}), nil},
		"nothing throttled":       {checkThrottled(nil, nil), errIdle},
		"throttled write stored":  {checkThrottled(outcomes, table{"a": "", "b": ""}), errInvented},
		"admitted write lost":     {checkThrottled(outcomes, nil), errLost},
		"metric too high":         {checkCount(3, 1, 2), errInvented},
		"metric too low":          {checkCount(0, 1, 2), errLost},
	} {
		if !errors.Is(tt.got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, tt.got, tt.want)
		}
	}
}
