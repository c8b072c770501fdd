package split

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/command"
)

// keyAt returns the key of an item whose hash begins with a byte.
func keyAt(hash byte, sort int) []byte {
	return binary.BigEndian.AppendUint32([]byte{hash, 0, 0, 0, 0, 0, 0, 0}, uint32(sort))
}

// sampleOf returns 200 keys, oldest first.
func sampleOf(key func(i int, random *rand.Rand) []byte) [][]byte {
	random := rand.New(rand.NewPCG(1, 2))
	sample := make([][]byte, 200)
	for i := range sample {
		sample[i] = key(i, random)
	}
	return sample
}

// mostly draws five keys in six from key, and the rest from the upper quarter of the hashes.
func mostly(key func(int, *rand.Rand) []byte) func(int, *rand.Rand) []byte {
	return func(i int, r *rand.Rand) []byte {
		if i%6 == 0 {
			return keyAt(byte(192+r.IntN(64)), 0)
		}
		return key(i, r)
	}
}

func uniform(_ int, r *rand.Rand) []byte    { return keyAt(byte(r.IntN(256)), 0) }
func collection(_ int, r *rand.Rand) []byte { return keyAt(9, r.IntN(1000)) }
func ascending(i int, _ *rand.Rand) []byte  { return keyAt(9, i) }
func oneKey(int, *rand.Rand) []byte         { return keyAt(9, 7) }

func TestCutHalvesTheLoad(t *testing.T) {
	for name, test := range map[string]struct {
		key    func(int, *rand.Rand) []byte
		length int
	}{
		"uniform":                    {uniform, hashBytes},
		"one corner":                 {func(_ int, r *rand.Rand) []byte { return keyAt(byte(r.IntN(16)), 0) }, hashBytes},
		"many ascending collections": {func(i int, r *rand.Rand) []byte { return keyAt(byte(r.IntN(20)), i) }, hashBytes},
		"one collection":             {collection, hashBytes + 4},
		"mostly one collection":      {mostly(collection), hashBytes + 4},
	} {
		sample, below := sampleOf(test.key), 0
		c := chooseCut(new(catalog.Partition), sample, false)
		for _, key := range sample {
			if bytes.Compare(key, c.key) < 0 {
				below++
			}
		}
		if below < 90 || below > 110 || len(c.key) < test.length || len(c.key) > test.length+1 || c.hot != nil {
			t.Errorf("%s: %d of 200 keys are below %x; hot key %x", name, below, c.key, c.hot)
		}
	}
}

func TestCut(t *testing.T) {
	hot, hash := keyAt(9, 7), keyAt(9, 0)[:hashBytes]
	after, nextHash := append(keyAt(9, 7), 0), []byte{9, 0, 0, 0, 0, 0, 0, 1}
	last, longest := bytes.Repeat([]byte{0xff}, hashBytes), bytes.Repeat([]byte{1}, command.MaxKeySize)
	always := func(key []byte) [][]byte { return sampleOf(func(int, *rand.Rand) []byte { return key }) }
	for name, test := range map[string]struct {
		lo, hi           []byte
		sample           [][]byte
		wholeCollections bool
		key, hot         []byte
	}{
		"too few keys":            {sample: sampleOf(uniform)[:minSample-1]},
		"keys of a sibling":       {lo: nextHash, sample: sampleOf(collection)},
		"ascending":               {sample: sampleOf(ascending)},
		"mostly ascending":        {sample: sampleOf(mostly(ascending))},
		"descending":              {sample: sampleOf(func(i int, _ *rand.Rand) []byte { return keyAt(9, 1000-i) })},
		"ascending with jitter":   {sample: sampleOf(func(i int, r *rand.Rand) []byte { return keyAt(9, i+r.IntN(30)) })},
		"hot key, first cut":      {sample: sampleOf(oneKey), key: hot, hot: hot},
		"hot key, busy side":      {sample: sampleOf(mostly(oneKey)), key: after, hot: hot},
		"hot key, second cut":     {lo: hot, sample: sampleOf(oneKey), key: after, hot: hot},
		"hot key, isolated":       {lo: hot, hi: after, sample: sampleOf(oneKey), hot: hot},
		"longest hot key":         {lo: longest, sample: always(longest), key: append(bytes.Clone(longest[1:]), 2), hot: longest},
		"LSI, first cut":          {sample: sampleOf(collection), wholeCollections: true, key: hash, hot: hash},
		"LSI, second cut":         {lo: hash, sample: sampleOf(collection), wholeCollections: true, key: nextHash, hot: hash},
		"LSI, isolated":           {lo: hash, hi: nextHash, sample: sampleOf(collection), wholeCollections: true, hot: hash},
		"LSI, isolated last hash": {lo: last, sample: always(last), wholeCollections: true, hot: last},
	} {
		c := chooseCut(&catalog.Partition{Lo: test.lo, Hi: test.hi}, test.sample, test.wholeCollections)
		if !bytes.Equal(c.key, test.key) || !bytes.Equal(c.hot, test.hot) {
			t.Errorf("%s: key %.16x and hot key %.16x, want %.16x and %.16x", name, c.key, c.hot, test.key, test.hot)
		}
	}
}

// Samples come from other nodes, and a bad key would only be refused much later.
func TestCutIsAlwaysValid(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		key := rapid.SliceOfN(rapid.SampledFrom([]byte{0, 1, 0xff}), 0, 10)
		p := &catalog.Partition{Lo: key.Draw(t, "lo"), Hi: key.Draw(t, "hi")}
		keys := rapid.SliceOfN(key, 1, 5).Draw(t, "keys")
		sample := rapid.SliceOfN(rapid.SampledFrom(keys), minSample, 64).Draw(t, "sample")
		before, whole := fmt.Sprint(sample), rapid.Bool().Draw(t, "whole collections")
		c := chooseCut(p, sample, whole)
		if c.key != nil && (!p.Contains(c.key) || bytes.Equal(c.key, p.Lo) || whole && len(c.key) > hashBytes) {
			t.Fatalf("invalid key %x", c.key)
		}
		if fmt.Sprint(sample) != before {
			t.Fatal("the sample was changed")
		}
	})
}
