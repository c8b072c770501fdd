package check

import (
	"fmt"
	"maps"
	"slices"
	"sync"
)

// Kept checks that no acknowledged write vanishes. Each key has one writer,
// who writes growing numbers; so what is stored at the end must be at least
// the last number that was acknowledged, and at most the last that was tried.
// It is safe for concurrent use.
type Kept struct {
	mu    sync.Mutex
	acked map[string]int
	tried map[string]int
	// doubts is the numbers without an answer.
	doubts map[string]map[int]bool
	// missed is what writes have not found.
	missed []string
}

// NewKept begins a check.
func NewKept() *Kept {
	return &Kept{acked: map[string]int{}, tried: map[string]int{}, doubts: map[string]map[int]bool{}}
}

// Try notes that a number is about to be written.
func (k *Kept) Try(key string, n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.tried[key] = n
}

// Doubt notes that a number had no answer: it may be written at any time, also after
// others.
func (k *Kept) Doubt(key string, n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.doubts[key] == nil {
		k.doubts[key] = map[int]bool{}
	}
	k.doubts[key][n] = true
}

// Replace notes the number that a write has found, before it is acknowledged itself. Numbers
// that were written twice must not be noted: the second may come late.
func (k *Kept) Replace(key string, n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if n < k.acked[key] && !k.doubts[key][n] {
		k.missed = append(k.missed, fmt.Sprintf("%s: %d was acknowledged, the next write found %d", key, k.acked[key], n))
	}
}

// Read is Replace for a consistent read by a writer that sends each number once. A number in doubt that the read
// has found has taken effect, so it cannot excuse the loss of a later write.
func (k *Kept) Read(key string, n int) {
	k.Replace(key, n)
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.doubts[key][n] {
		delete(k.doubts[key], n)
		k.acked[key] = n
	}
}

// Ack notes that a number was acknowledged.
func (k *Kept) Ack(key string, n int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.acked[key] = n
}

// Acked is how many keys have an acknowledged write, and the sum of the
// numbers acknowledged last, which is how many writes were if numbers begin at
// one and grow by one.
func (k *Kept) Acked() (keys, writes int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, n := range k.acked {
		writes += n
	}
	return len(k.acked), writes
}

// Check compares with what is stored, 0 standing for no item.
func (k *Kept) Check(stored map[string]int) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	findings := slices.Clone(k.missed)
	for _, key := range slices.Sorted(maps.Keys(k.tried)) {
		switch n := stored[key]; {
		case n < k.acked[key] && !k.doubts[key][n]:
			findings = append(findings, fmt.Sprintf("%s: %d was acknowledged, %d is stored", key, k.acked[key], n))
		case n > k.tried[key]:
			findings = append(findings, fmt.Sprintf("%s: %d is stored, the last one written was %d", key, n, k.tried[key]))
		}
	}
	return report("no acknowledged write vanishes", findings)
}
