package endurance_test

import (
	"encoding/base64"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
)

// The model of TestLargeStore keeps four bytes for each key, and derives an item from its key and version.

// collections is the number of partition keys of each model.
const collections = 256

// version grows with each write of a key. Even versions, such as the initial 0, have no item.
type version uint32

func (v version) exists() bool { return v%2 == 1 }

type attribute struct{ S string }

// storedItem is nil for a key without an item.
type storedItem map[string]attribute

// valueText is what all values are cut from. Its first half does not compress, and its second repeats 64 words.
var valueText = sync.OnceValue(func() string {
	b := make([]byte, 1<<19)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	text := base64.URLEncoding.AppendEncode(nil, b)
	for _, word := range b[:len(text)/8] {
		text = append(text, text[int(word%64)*8:][:8]...)
	}
	return string(text)
})

// storeModel has the keys of one client, numbered from 0.
type storeModel struct {
	owner    int
	versions []version
	// unknown has the later writes of a key that were not acknowledged, oldest first. Each may take effect.
	unknown map[int][]version
	bytes   int64
}

func newStoreModel(owner int) *storeModel {
	return &storeModel{owner: owner, unknown: map[int][]version{}}
}

func (m *storeModel) newKey() int {
	m.versions = append(m.versions, 0)
	return len(m.versions) - 1
}

func (m *storeModel) partitionKey(key int) string { return fmt.Sprint(m.owner, "/", key%collections) }

func sortKey(key int) string { return fmt.Sprintf("%09d", key) }

// value is mostly of a size that SSTables hold. A key moves to and from the value log, which begins at 16 KiB.
func (m *storeModel) value(key int, v version) string {
	if !v.exists() {
		return ""
	}
	r := rand.New(rand.NewPCG(uint64(key)<<8|uint64(m.owner), uint64(v)))
	size := 4000 + r.IntN(11_000)
	switch percent := r.IntN(100); {
	case percent < 10:
		size = 1 + r.IntN(500)
	case percent < 13:
		size = 16_000 + r.IntN(32_000)
	}
	return valueText()[r.IntN(len(valueText())-size):][:size]
}

func (m *storeModel) item(key int, v version) storedItem {
	if !v.exists() {
		return nil
	}
	return storedItem{"pk": {m.partitionKey(key)}, "sk": {sortKey(key)}, "version": {fmt.Sprint(v)}, "value": {m.value(key, v)}}
}

func (m *storeModel) allowed(key int) []version {
	return append([]version{m.versions[key]}, m.unknown[key]...)
}

// begin records a put or a deletion that is about to be sent.
func (m *storeModel) begin(key int, put bool) version {
	v := slices.Max(m.allowed(key)) + 1
	if v.exists() != put {
		v++
	}
	m.unknown[key] = append(m.unknown[key], v)
	return v
}

// confirm records that a version was acknowledged or read. No earlier one may appear again.
func (m *storeModel) confirm(key int, v version) {
	m.bytes += int64(len(m.value(key, v)) - len(m.value(key, m.versions[key])))
	m.versions[key] = v
	if m.unknown[key] = slices.DeleteFunc(m.unknown[key], func(u version) bool { return u <= v }); len(m.unknown[key]) == 0 {
		delete(m.unknown, key)
	}
}

// check compares the result of a consistent read.
func (m *storeModel) check(key int, got storedItem) error {
	for _, v := range m.allowed(key) {
		if maps.Equal(got, m.item(key, v)) {
			m.confirm(key, v)
			return nil
		}
	}
	return fmt.Errorf("item %s %s is %.40v, want the content of a version in %v, of which even ones have no item", m.partitionKey(key), sortKey(key), got, m.allowed(key))
}

// listing checks the items of one model that a Scan or a Query returns.
type listing struct {
	model   *storeModel
	reverse bool
	seen    []bool
	// last is the latest key of each collection.
	last map[int]int
}

func (m *storeModel) listing(reverse bool) *listing {
	return &listing{m, reverse, make([]bool, len(m.versions)), map[int]int{}}
}

func (l *listing) add(got storedItem) error {
	key, err := strconv.Atoi(got["sk"].S)
	if err != nil || key < 0 || key >= len(l.seen) {
		return fmt.Errorf("item %.40v was never written", got)
	}
	if last, ok := l.last[key%collections]; l.seen[key] || ok && (key < last) != l.reverse {
		return fmt.Errorf("item %.40v is repeated or out of order after key %d", got, last)
	}
	l.seen[key], l.last[key%collections] = true, key
	return l.model.check(key, got)
}

// checkMissing checks those of the keys first, first+step and so on that were not listed.
func (l *listing) checkMissing(first, step int) error {
	for key := first; key < len(l.seen); key += step {
		if !l.seen[key] {
			if err := l.model.check(key, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

func TestStoreModelNoticesWrongItems(t *testing.T) {
	const overwritten, deleted, unsure = 0, collections, 2 * collections
	build := func() *storeModel {
		m := newStoreModel(1)
		m.versions = make([]version, unsure+1)
		for _, key := range []int{overwritten, overwritten, deleted, unsure} {
			m.confirm(key, m.begin(key, true))
		}
		m.confirm(deleted, m.begin(deleted, false))
		m.begin(unsure, true)
		m.begin(unsure, false)
		return m
	}
	m := build()
	current, damaged := m.item(overwritten, 3), m.item(overwritten, 3)
	damaged["value"] = attribute{"!" + damaged["value"].S[1:]}
	for name, c := range map[string]struct {
		items          []storedItem
		reverse, right bool
	}{
		"unknown writes lost":      {items: []storedItem{current, m.item(unsure, 1)}, right: true},
		"unknown put applied":      {items: []storedItem{m.item(unsure, 3), current}, reverse: true, right: true},
		"unknown deletion applied": {items: []storedItem{current}, right: true},
		"missing":                  {},
		"stale":                    {items: []storedItem{m.item(overwritten, 1)}},
		"damaged":                  {items: []storedItem{damaged}},
		"resurrected":              {items: []storedItem{current, m.item(deleted, 1)}},
		"unwritten version":        {items: []storedItem{current, m.item(unsure, 5)}},
		"unwritten key":            {items: []storedItem{current, m.item(unsure+1, 1)}},
		"repeated":                 {items: []storedItem{current, current}},
		"out of order":             {items: []storedItem{current, m.item(unsure, 1)}, reverse: true},
	} {
		l := build().listing(c.reverse)
		right := !slices.ContainsFunc(c.items, func(i storedItem) bool { return l.add(i) != nil }) && l.checkMissing(0, 1) == nil
		if right != c.right {
			t.Errorf("%s: accepted is %t, want %t", name, right, c.right)
		}
	}
	if m.check(unsure, m.item(unsure, 3)) != nil || m.check(unsure, m.item(unsure, 1)) == nil {
		t.Error("a write of unknown outcome must be accepted, and must last once it has been read")
	}
}
