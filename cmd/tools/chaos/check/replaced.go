package check

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Replaced checks items that all regions write. It uses only what clients can observe, without versions: each write
// reports the state that it replaced. Within a region, a replaced state must not return. In the end, all regions
// must hold a state that no known write has replaced. If a state returns, either the write that replaced it was
// lost, or the state was deleted and resurrected. It is safe for concurrent use.
type Replaced struct {
	mu   sync.Mutex
	keys map[string][]ItemOp
}

// ItemOp is one operation on such an item.
type ItemOp struct {
	Region string
	// Tag is unique among all operations, and empty for a strong read. A write stores it in the item. A deletion
	// stores nothing.
	Tag     string
	Deletes bool
	// Found is the tag of the state that was read or replaced, empty where there was
	// nothing.
	Found string
	// Outcome is Unknown for a write without a response. Found is then unknown too.
	Outcome    Outcome
	Start, End time.Time
}

// WriteCounts counts the outcomes of writes.
type WriteCounts struct {
	// Acknowledged counts writes and deletions. Same and Other are how many of the writes
	// were replaced by one of their own region, and by another region's.
	Acknowledged, Same, Other int
	// Unanswered counts the writes without a response, and Seen those among them whose effect was observed.
	Unanswered, Seen int
	// Lost and Resurrected should be 0.
	Lost, Resurrected int
}

// NewReplaced begins a check.
func NewReplaced() *Replaced { return &Replaced{keys: map[string][]ItemOp{}} }

// Note records a finished operation. Do not record one that was refused.
func (r *Replaced) Note(key string, t ItemOp) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys[key] = append(r.keys[key], t)
}

// Check checks all operations against held, the tags of the states on which all regions have converged.
func (r *Replaced) Check(held map[string]string) (WriteCounts, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all WriteCounts
	var findings []string
	for _, key := range slices.Sorted(maps.Keys(r.keys)) {
		h := newItemHistory(r.keys[key], held[key])
		h.judge()
		h.count(&all)
		for _, f := range h.findings {
			findings = append(findings, key+": "+f)
		}
	}
	return all, report("an item never goes back to what was replaced", findings)
}

// itemHistory is the history of one item, ordered by start time.
type itemHistory struct {
	ops   []ItemOp
	held  string
	byTag map[string]int
	// next is, for each state, the operations that are known to have replaced it.
	next map[string][]int
	// newer caches the results of after.
	newer map[string]map[int]bool

	lost, resurrected map[string]bool
	findings          []string
}

func newItemHistory(ops []ItemOp, held string) *itemHistory {
	h := &itemHistory{
		ops: slices.Clone(ops), held: held, byTag: map[string]int{}, next: map[string][]int{},
		newer: map[string]map[int]bool{}, lost: map[string]bool{}, resurrected: map[string]bool{},
	}
	slices.SortStableFunc(h.ops, func(a, b ItemOp) int { return a.Start.Compare(b.Start) })
	for i, t := range h.ops {
		if t.Tag != "" {
			h.byTag[t.Tag] = i
		}
		if t.Tag != "" && t.Outcome == Done && t.Found != "" {
			h.next[t.Found] = append(h.next[t.Found], i)
		}
	}
	return h
}

// judge compares each observation of the item with the writes that its region had acknowledged before, and the
// final state with the writes of all regions.
func (h *itemHistory) judge() {
	for _, look := range h.ops {
		if look.Outcome == Done {
			h.look(look.Found, look.Region, func(t ItemOp) bool { return t.Region == look.Region && t.End.Before(look.Start) })
		}
	}
	h.look(h.held, "the end", func(ItemOp) bool { return true })
}

// look records a violation for each acknowledged write that is known, but newer than the observed state.
func (h *itemHistory) look(found, where string, known func(ItemOp) bool) {
	if found == "" {
		h.lookAtNothing(where, known)
		return
	}
	for i := range h.after(found) {
		t := h.ops[i]
		if t.Outcome != Done || !known(t) {
			continue
		}
		if t.Deletes {
			h.resurrect(found, where)
		} else {
			h.lose(t, where, found)
		}
	}
}

// lookAtNothing is like look, for an observation of no item. Each known write then requires a deletion that may be
// newer.
func (h *itemHistory) lookAtNothing(where string, known func(ItemOp) bool) {
	for _, t := range h.ops {
		if t.Tag == "" || t.Deletes || t.Outcome != Done || !known(t) {
			continue
		}
		deleted := slices.ContainsFunc(h.ops, func(d ItemOp) bool { return d.Deletes && !h.precedes(d, t) })
		if !deleted {
			h.lose(t, where, "nothing")
		}
	}
}

// precedes reports whether a is known to be older than b: it finished in the same region before b began.
func (h *itemHistory) precedes(a, b ItemOp) bool {
	return a.Outcome == Done && a.Region == b.Region && a.End.Before(b.Start)
}

// after returns the writes that are known to be newer than a state: they replaced it, or came later in a region
// that had it or a newer state.
func (h *itemHistory) after(tag string) map[int]bool {
	if newer, known := h.newer[tag]; known {
		return newer
	}
	newer := map[int]bool{}
	h.newer[tag] = newer
	queue := []string{tag}
	add := func(i int) {
		if !newer[i] {
			newer[i] = true
			queue = append(queue, h.ops[i].Tag)
		}
	}
	had := map[string]time.Time{} // since when each region has had it
	for ; len(queue) > 0; queue = queue[1:] {
		for _, i := range h.next[queue[0]] {
			add(i)
		}
		at, known := h.byTag[queue[0]]
		if !known {
			continue
		}
		t := h.ops[at]
		if since, known := had[t.Region]; t.Outcome != Done || known && !t.End.Before(since) {
			continue
		}
		had[t.Region] = t.End
		for i, later := range h.ops {
			if later.Tag != "" && later.Outcome == Done && h.precedes(t, later) {
				add(i)
			}
		}
	}
	return newer
}

func (h *itemHistory) lose(t ItemOp, where, found string) {
	if !h.lost[t.Tag] {
		h.lost[t.Tag] = true
		h.findings = append(h.findings, fmt.Sprintf("%s of %s was acknowledged, and %s has %s, which is older", t.Tag, t.Region, where, found))
	}
}

func (h *itemHistory) resurrect(tag, where string) {
	if !h.resurrected[tag] {
		h.resurrected[tag] = true
		h.findings = append(h.findings, fmt.Sprintf("%s was deleted, and is back in %s", tag, where))
	}
}

// overwrittenLocally reports whether a write was replaced by one from its own region. If no write reports replacing
// it, a concurrent write from another region did, provided that there is one.
func (h *itemHistory) overwrittenLocally(t ItemOp) bool {
	if next := h.next[t.Tag]; len(next) > 0 {
		return slices.ContainsFunc(next, func(i int) bool { return h.ops[i].Region == t.Region })
	}
	return !slices.ContainsFunc(h.ops, func(o ItemOp) bool { return o.Tag != "" && o.Region != t.Region })
}

// count adds the outcomes of the writes to f.
func (h *itemHistory) count(f *WriteCounts) {
	seen := map[string]bool{h.held: true}
	for _, t := range h.ops {
		seen[t.Found] = true
	}
	for _, t := range h.ops {
		switch {
		case t.Tag == "":
		case t.Outcome == Unknown:
			f.Unanswered++
			if seen[t.Tag] {
				f.Seen++
			}
		default:
			f.Acknowledged++
			if t.Deletes || t.Tag == h.held || h.lost[t.Tag] {
				continue
			}
			if h.overwrittenLocally(t) {
				f.Same++
			} else {
				f.Other++
			}
		}
	}
	f.Lost += len(h.lost)
	f.Resurrected += len(h.resurrected)
}
