package crdt

import "sync"

// arena provides the temporary memory of one join or update, which would otherwise allocate several
// times the size of its item. A nil or full arena allocates.
type arena struct {
	attributes [128]attribute
	sums       [32]sum
	leaders    [96]leader
	// The used fields count the elements that have been handed out.
	usedAttributes, usedSums, usedLeaders int
	// regions are names that were decoded before. They outlast release.
	regions [8]string
	next    int
}

var arenas = sync.Pool{New: func() any { return new(arena) }}

func newArena() *arena { return arenas.Get().(*arena) }

// release ends the use of the arena's slices.
func (a *arena) release() {
	clear(a.attributes[:a.usedAttributes])
	clear(a.sums[:a.usedSums])
	a.usedAttributes, a.usedSums, a.usedLeaders = 0, 0, 0
	arenas.Put(a)
}

// makeAttributes returns an empty slice with capacity n.
func (a *arena) makeAttributes(n int) []attribute {
	if a == nil || a.usedAttributes+n > len(a.attributes) {
		return make([]attribute, 0, n)
	}
	a.usedAttributes += n
	return a.attributes[a.usedAttributes-n : a.usedAttributes-n : a.usedAttributes]
}

// makeSums returns an empty slice with capacity n.
func (a *arena) makeSums(n int) []sum {
	if a == nil || a.usedSums+n > len(a.sums) {
		return make([]sum, 0, n)
	}
	a.usedSums += n
	return a.sums[a.usedSums-n : a.usedSums-n : a.usedSums]
}

// makeLeaders returns an empty slice with capacity n.
func (a *arena) makeLeaders(n int) []leader {
	if a == nil || a.usedLeaders+n > len(a.leaders) {
		return make([]leader, 0, n)
	}
	a.usedLeaders += n
	return a.leaders[a.usedLeaders-n : a.usedLeaders-n : a.usedLeaders]
}

// region returns a name as a string.
func (a *arena) region(name []byte) string {
	if a == nil {
		return string(name)
	}
	for _, known := range &a.regions {
		if known == string(name) {
			return known
		}
	}
	a.next = (a.next + 1) % len(a.regions)
	a.regions[a.next] = string(name)
	return a.regions[a.next]
}
