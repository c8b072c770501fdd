package hotkey

import (
	"cmp"
	"slices"
	"unsafe"
)

// Counter is what is known of one key. Its true weight is between Weight and Weight+Error.
type Counter struct {
	// Key has at most MaxPartBytes of each part. Hash identifies the whole key.
	Key
	Hash   uint64  `json:"h"`
	Weight float64 `json:"w"`
	Error  float64 `json:"e,omitempty"`
	// Written is the part of Weight that came from writes.
	Written float64 `json:"x,omitempty"`
}

// Upper is the highest weight that the key can have.
func (c *Counter) Upper() float64 { return c.Weight + c.Error }

func (c *Counter) size() int { return int(unsafe.Sizeof(*c)) + cap(c.Partition) + cap(c.Sort) }

// Totals are exact statistics of all accesses.
type Totals struct {
	Count   int64   `json:"count"`
	Weight  float64 `json:"weight"`
	Written float64 `json:"written"`
	// Min and Max are the weights of the lightest and the heaviest access.
	Min float64 `json:"min"`
	Max float64 `json:"max"`
}

func (t *Totals) add(other Totals) {
	if t.Count == 0 || other.Count > 0 && other.Min < t.Min {
		t.Min = other.Min
	}
	if other.Max > t.Max {
		t.Max = other.Max
	}
	t.Count += other.Count
	t.Weight += other.Weight
	t.Written += other.Written
}

// Summary describes a stream of accesses. It is not changed once it is made, so it may be shared.
// Nodes exchange its JSON form.
type Summary struct {
	Totals
	// Counters is in descending order of Weight.
	Counters []Counter `json:"counters"`
	// Floor is the highest weight that a key without a counter can have.
	Floor    float64  `json:"floor"`
	Distinct Distinct `json:"distinct"`
}

func (s *Summary) sort() {
	slices.SortFunc(s.Counters, func(a, b Counter) int {
		return cmp.Or(cmp.Compare(b.Weight, a.Weight), cmp.Compare(a.Hash, b.Hash))
	})
}

// Merge describes the union of several streams. It keeps all their counters; see Trim.
func Merge(parts ...*Summary) *Summary {
	merged := new(Summary)
	for _, part := range parts {
		merged.Totals.add(part.Totals)
		merged.Distinct.merge(&part.Distinct)
		merged.Floor += part.Floor
	}
	positions := map[uint64]int{}
	for _, part := range parts {
		for _, c := range part.Counters {
			i, ok := positions[c.Hash]
			if !ok {
				i = len(merged.Counters)
				positions[c.Hash] = i
				merged.Counters = append(merged.Counters, Counter{Key: c.Key, Hash: c.Hash, Error: merged.Floor})
			}
			// A key may have up to Floor in each part, except in those that have its counter.
			sum := &merged.Counters[i]
			sum.Weight += c.Weight
			sum.Written += c.Written
			sum.Error += c.Error - part.Floor
		}
	}
	merged.sort()
	return merged
}

// Trim returns a summary that keeps as many of the heaviest counters as fit in maxBytes of memory.
func (s *Summary) Trim(maxBytes int) *Summary {
	size := int(unsafe.Sizeof(*s))
	for i := range s.Counters {
		size += s.Counters[i].size()
		if size <= maxBytes {
			continue
		}
		trimmed := *s
		trimmed.Counters = slices.Clone(s.Counters[:i])
		for _, dropped := range s.Counters[i:] {
			trimmed.Floor = max(trimmed.Floor, dropped.Upper())
		}
		return &trimmed
	}
	return s
}

// Top returns the n heaviest counters, or all if there are fewer.
func (s *Summary) Top(n int) []Counter { return s.Counters[:min(n, len(s.Counters))] }

// UniqueKeys estimates the number of distinct keys. It is exact if every key has a counter.
func (s *Summary) UniqueKeys() int64 {
	known := int64(len(s.Counters))
	if s.Floor == 0 {
		return known
	}
	return min(max(s.Distinct.estimate(), known), s.Count)
}
