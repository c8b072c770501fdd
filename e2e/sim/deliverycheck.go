package sim

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/check"
)

// What the checkers of deliveries and capacity can find.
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
	return fmt.Sprintf("%s of %q from %.200q to %.200q", c.id, c.key, c.before, c.after)
}

// put returns what identifies the client's put. Deletions, balances and the items of other workloads have no unique value.
func (c change) put() (p put, unique bool) {
	return put{c.key, c.after}, c.after != "" && !isComposite(c.after) && !strings.HasPrefix(c.key, accountPrefix)
}

type put struct{ key, value string }

// tableHistory is what clients know of one table in one region.
type tableHistory struct {
	baseline, final map[string]string
	// puts has those that may have been applied since the baseline, with true if they certainly were.
	puts map[put]bool
}

func (b *backupRun) historyOf(s source, final map[string]string) tableHistory {
	b.rec.mu.Lock()
	defer b.rec.mu.Unlock()
	h := tableHistory{baseline: b.baselines[s], final: final, puts: map[put]bool{}}
	for key, writes := range b.rec.writes {
		for _, w := range writes {
			reaches := key.Table == s.table && (s.table != Ledger || w.region == s.region)
			if reaches && w.value != "" && w.outcome != check.Refused && w.began.After(b.baselineTime) {
				h.puts[put{key.Name, w.value}] = !b.rec.appliedBy(s.region, w).IsZero()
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
			return fmt.Errorf("%w: the put of %.200q to %q", errLost, p.value, p.key)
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

// maxOrderedChanges is how many changes of an item in one batch docs/develop/kinesis.md promises to keep in order.
const maxOrderedChanges = 64

// checkChain checks that the old image of each change is the new image of the one before.
func checkChain(baseline map[string]string, changes []change) error {
	values := applied(baseline, nil)
	for _, c := range changes {
		if c.before != values[c.key] {
			return fmt.Errorf("%w: %v follows %.200q", errOrder, c, values[c.key])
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
				return fmt.Errorf("%w: %q is %.200q, want %.200q", errDiffers, key, got[key], want[key])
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
