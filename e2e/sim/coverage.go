package sim

import (
	"cmp"
	"maps"
	"slices"
)

// Coverage is what one run has brought together.
type Coverage struct {
	// Features is the kind of the shared table, and the workloads that did some work.
	Features []string
	// Faults is the classes of the faults that were applied.
	Faults []string
}

// Pair is two features in alphabetical order, or a feature and a class of faults.
type Pair struct{ Feature, With string }

func (p Pair) String() string { return p.Feature + " + " + p.With }

// Pairs returns the pairs of two features, and of a feature and a fault.
func (c Coverage) Pairs() []Pair {
	var pairs []Pair
	features := slices.Compact(slices.Sorted(slices.Values(c.Features)))
	for i, feature := range features {
		for _, with := range slices.Concat(features[i+1:], c.Faults) {
			pairs = append(pairs, Pair{feature, with})
		}
	}
	return pairs
}

// Coverage returns what the run has exercised. That can be less than its plan intends: faults may keep
// a feature from doing any work, an outage may pass without a request, and damage may hit bytes that are not in use.
func (rec *Record) Coverage() Coverage {
	c := Coverage{Features: []string{string(rec.Plan.tableKind())}}
	for _, name := range slices.Sorted(maps.Keys(rec.Work)) {
		if rec.Work[name] > 0 {
			c.Features = append(c.Features, name)
		}
	}
	c.Faults = classesOf(slices.DeleteFunc(slices.Clone(rec.applied), rec.missed))
	return c
}

// missed reports whether an event is known to have had no effect.
func (rec *Record) missed(e Event) bool {
	if e.Kind == DamageFile {
		return rec.DamageFound == 0
	}
	return !slices.Contains(rec.noticed, e.Kind) && slices.ContainsFunc(faultClasses, func(c faultClass) bool { return c.mayMiss && c.includes(e) })
}

// notice records that faults of some kinds have affected a process.
func (w *World) notice(kinds ...Kind) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, kind := range kinds {
		if !slices.Contains(w.mu.noticed, kind) {
			w.mu.noticed = append(w.mu.noticed, kind)
		}
	}
}

// countRunning returns how many machines have a process.
func (w *World) countRunning() int {
	return len(slices.DeleteFunc(w.nodes(), func(n *Node) bool { return n.process() == nil }))
}

// Coverage returns what a run of the plan can exercise. It is empty if the plan names an unknown workload.
func (p *Plan) Coverage() Coverage {
	kinds, err := p.selected()
	if err != nil {
		return Coverage{}
	}
	return Coverage{Features: featuresOf(p.tableKind(), kinds), Faults: classesOf(p.Events)}
}

func featuresOf(table tableKind, kinds []*workloadKind) []string {
	return append(namesOf(slices.DeleteFunc(kinds, func(k *workloadKind) bool { return k.auxiliary })...), string(table))
}

func classesOf(events []Event) (names []string) {
	for _, c := range faultClasses {
		if slices.ContainsFunc(events, c.includes) {
			names = append(names, c.name)
		}
	}
	return names
}

// LegalPairs returns the pairs that combined plans can have, in order: those for which some kind of
// table supports both parts.
func LegalPairs() []Pair {
	var pairs []Pair
	for _, table := range tableKinds {
		all := Coverage{Features: featuresOf(table, withNeeds(slices.DeleteFunc(slices.Clone(workloads), func(k *workloadKind) bool {
			return k.percent == 0 || !supports(k.tables, table)
		})))}
		for _, c := range faultClasses {
			if supports(c.tables, table) {
				all.Faults = append(all.Faults, c.name)
			}
		}
		pairs = append(pairs, all.Pairs()...)
	}
	slices.SortFunc(pairs, func(a, b Pair) int { return cmp.Or(cmp.Compare(a.Feature, b.Feature), cmp.Compare(a.With, b.With)) })
	return slices.Compact(pairs)
}
