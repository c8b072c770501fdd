package split

import (
	"bytes"
	"slices"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
)

const (
	// hashBytes is the length of the partition key's hash, with which every key starts.
	hashBytes = 8
	// minSample is the fewest keys that a decision is based on.
	minSample = 32
	// hotShare is the part of the load that makes a key hot.
	hotShare = 0.5
	// minSide is the part of the load that each child must get.
	minSide = 0.2
)

// cut is where a sample says to split.
type cut struct {
	// key is nil if no split would divide the load, or if the hot key is isolated.
	key []byte
	// hot is the key that has most of the load, if there is one, and share is its part.
	hot   []byte
	share float64
}

// chooseCut picks the split key from a sample of accessed keys, oldest first. If wholeCollections
// is set, all items with one partition key count as one key.
func chooseCut(p *catalog.Partition, sample [][]byte, wholeCollections bool) cut {
	var keys [][]byte
	for _, key := range sample {
		if wholeCollections {
			key = hashOf(key)
		}
		if p.Contains(key) {
			keys = append(keys, key)
		}
	}
	if len(keys) < minSample {
		return cut{}
	}
	sorted := slices.SortedFunc(slices.Values(keys), bytes.Compare)
	median := sorted[len(sorted)/2]
	// A key with more than half of the load is the median.
	if share := fractionBelow(sorted, successor(median)) - fractionBelow(sorted, median); share > hotShare {
		return cut{key: isolate(p, sorted, median, wholeCollections), hot: median, share: share}
	}
	// A Query reads one partition as long as its item collection stays whole.
	hash := hashOf(median)
	if key := mostEven(p, sorted, hash, prefixEnd(hash)); key != nil || wholeCollections {
		return cut{key: key}
	}
	if sequential(slices.DeleteFunc(keys, func(key []byte) bool { return !bytes.HasPrefix(key, hash) })) {
		return cut{}
	}
	return cut{key: mostEven(p, sorted, median, successor(median))}
}

// isolate returns the next of the two splits that give a key its own partition, or nil after both.
// The side with more of the other load goes first.
func isolate(p *catalog.Partition, sorted [][]byte, hot []byte, wholeCollections bool) []byte {
	end := successor(hot)
	if wholeCollections {
		end = prefixEnd(hot)
	}
	switch {
	case inside(p, hot) && (!inside(p, end) || fractionBelow(sorted, hot) >= 1-fractionBelow(sorted, end)):
		return hot
	case inside(p, end):
		return end
	}
	return nil
}

// mostEven returns the candidate that divides a sample most evenly, or nil if each leaves a side
// with less than minSide.
func mostEven(p *catalog.Partition, sorted [][]byte, candidates ...[]byte) (best []byte) {
	bestSide := minSide
	for _, key := range candidates {
		below := fractionBelow(sorted, key)
		if side := min(below, 1-below); inside(p, key) && side >= bestSide {
			best, bestSide = key, side
		}
	}
	return best
}

// sequential reports whether keys, oldest first, move in one direction: the median of the earlier
// half fails to divide the later half. After a split, all the load would go to one child.
func sequential(keys [][]byte) bool {
	earlier := slices.SortedFunc(slices.Values(keys[:len(keys)/2]), bytes.Compare)
	later := slices.SortedFunc(slices.Values(keys[len(keys)/2:]), bytes.Compare)
	median := earlier[len(earlier)/2]
	return fractionBelow(later, successor(median)) < minSide || fractionBelow(later, median) > 1-minSide
}

// fractionBelow is the part of the sorted keys that is less than end. A nil end is above all keys.
func fractionBelow(sorted [][]byte, end []byte) float64 {
	if end == nil {
		return 1
	}
	n, _ := slices.BinarySearchFunc(sorted, end, bytes.Compare)
	return float64(n) / float64(len(sorted))
}

// inside reports whether a partition can be split at key.
func inside(p *catalog.Partition, key []byte) bool {
	return key != nil && len(key) <= command.MaxKeySize && p.Contains(key) && !bytes.Equal(key, p.Lo)
}

func hashOf(key []byte) []byte { return key[:min(len(key), hashBytes)] }

// successor returns the least valid key above key, or nil.
func successor(key []byte) []byte {
	if len(key) >= command.MaxKeySize {
		return prefixEnd(key)
	}
	return append(slices.Clip(key), 0)
}

// prefixEnd returns the least key above all keys with a prefix, or nil.
func prefixEnd(prefix []byte) []byte {
	for i, b := range slices.Backward(prefix) {
		if b != 0xff {
			return append(slices.Clip(prefix[:i]), b+1)
		}
	}
	return nil
}
