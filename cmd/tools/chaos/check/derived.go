package check

import (
	"fmt"
	"maps"
	"slices"
)

// Indexed checks that an index has exactly the entries that its table implies. Both maps hold entries by item.
func Indexed(name string, want, got map[string]string) error {
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if got[key] != want[key] {
			return indexViolation("index %s has item %q under %q, its own attributes say %q", name, key, got[key], want[key])
		}
	}
	for _, key := range slices.Sorted(maps.Keys(got)) {
		if _, ok := want[key]; !ok {
			return indexViolation("index %s has item %q, which is not there or not in it", name, key)
		}
	}
	return nil
}

// NothingRepaired checks that a partition's comparison of its indexes with its items found nothing to repair.
func NothingRepaired(missing, stale, leftOver [][]byte) error {
	if len(missing)+len(stale)+len(leftOver) > 0 {
		return indexViolation("compared, entries %q are missing, %q stale and %q left over", missing, stale, leftOver)
	}
	return nil
}

func indexViolation(format string, args ...any) error {
	return &Violation{Promise: "an index equals its table", Detail: fmt.Sprintf(format, args...)}
}

// Event is a stream record of an item's change. An image is empty if the item did not exist.
type Event struct{ Key, Old, New string }

// Chained checks that a stream has every change of the items, once and in order: each new image is the next old
// image, and the last is the stored item. late means that items may predate the stream, as in a replica that was
// backfilled.
func Chained(events []Event, held map[string]string, late bool) error {
	last := map[string]string{}
	violation := func(key, format string, args ...any) error {
		return &Violation{Promise: "a stream has each change once, in order", Detail: fmt.Sprintf("item %q: %s", key, fmt.Sprintf(format, args...))}
	}
	for i, e := range events {
		if before, known := last[e.Key]; e.Old != before && (known || !late) {
			return violation(e.Key, "event %d begins with %q, the one before ended with %q", i, e.Old, before)
		}
		if e.Old == e.New {
			return violation(e.Key, "event %d changes nothing", i)
		}
		last[e.Key] = e.New
	}
	for _, key := range slices.Sorted(maps.Keys(held)) {
		if end, known := last[key]; end != held[key] && (known || !late) {
			return violation(key, "the last event leaves %q, it is %q", end, held[key])
		}
	}
	for _, key := range slices.Sorted(maps.Keys(last)) {
		if last[key] != "" && held[key] == "" {
			return violation(key, "the last event leaves %q, and it is not there", last[key])
		}
	}
	return nil
}
