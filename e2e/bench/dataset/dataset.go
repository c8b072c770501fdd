// Package dataset generates items that compress like those of applications, for measurements of disk space
// and traffic. Identifiers and tokens are random, and words follow Zipf's law.
//
// An item depends only on the seed, its table, its number and its version, so any client can compute any item.
package dataset

import "slices"

// Item is one version of an item. All versions have the same keys.
type Item struct {
	// JSON is in DynamoDB's format, and has no escapes.
	JSON []byte
	// Size follows DynamoDB's rules.
	Size int
	// PK and SK are the attributes pk and sk, which are the table's key. IndexPK is gpk; the GSI's sort key is gsk.
	PK, SK, IndexPK string
}

// Table is a kind of items.
type Table struct {
	Name string
	// TTL says that the items have a distant time in the attribute ttl.
	TTL bool

	// id separates the random numbers of the tables.
	id, meanSize int
	write        func(w *writer, n int)
}

var (
	shop     = &Table{"shop", false, 1, 477, (*writer).shopItem}
	readings = &Table{"readings", true, 2, 209, (*writer).reading}
	sessions = &Table{"sessions", true, 3, 1036, (*writer).session}
	noise    = &Table{"noise", false, 4, 1048, (*writer).noiseItem}
)

// BatchItems is the number of items in a batch.
const BatchItems = 25

// Set is some tables of a given size. It is loaded in batches, and the tables take turns.
type Set struct {
	Tables []*Table

	seed   source
	turns  []*Table
	cycles int
}

// Realistic returns about so many bytes: 60% of a shop in a single table, 20% of sensor readings and 20% of login sessions.
func Realistic(seed uint64, bytes int64) *Set {
	half := append(slices.Repeat([]*Table{shop, readings}, 5), shop, sessions)
	return newSet(seed, bytes, slices.Concat(half, half, []*Table{shop})...)
}

// Incompressible returns about so many bytes of items with a random binary value of 1,000 bytes.
func Incompressible(seed uint64, bytes int64) *Set { return newSet(seed, bytes, noise) }

func newSet(seed uint64, bytes int64, turns ...*Table) *Set {
	s, cycleBytes := &Set{seed: source(seed), turns: turns}, 0
	for _, t := range turns {
		if cycleBytes += BatchItems * t.meanSize; !slices.Contains(s.Tables, t) {
			s.Tables = append(s.Tables, t)
		}
	}
	s.cycles = 2 * max(1, int(bytes/int64(2*cycleBytes))) // so that half of the batches have half of each table
	return s
}

// Batches is the number of batches in all tables.
func (s *Set) Batches() int { return s.cycles * len(s.turns) }

// Batch returns the table of a batch, and the number of its first item.
func (s *Set) Batch(b int) (t *Table, first int) {
	cycle, turn := b/len(s.turns), b%len(s.turns)
	t = s.turns[turn]
	return t, BatchItems * (cycle*count(s.turns, t) + count(s.turns[:turn], t))
}

// Items is the number of items in a table.
func (s *Set) Items(t *Table) int { return BatchItems * s.cycles * count(s.turns, t) }

func count(turns []*Table, t *Table) (n int) {
	for _, other := range turns {
		if other == t {
			n++
		}
	}
	return n
}

// Shuffle is a permutation of the numbers of a table's items.
func (s *Set) Shuffle(t *Table, n int) int {
	// A Feistel network permutes the numbers below a square. Repeat it until the result is in range.
	items, half := s.Items(t), 1
	for 1<<(2*half) < items {
		half++
	}
	for mask := 1<<half - 1; ; {
		for round := range 4 {
			r := s.seed.at(-round - 1).at(n & mask)
			n = (n&mask)<<half | (n>>half ^ r.below(mask+1))
		}
		if n < items {
			return n
		}
	}
}

// Item computes an item. Version 0 is the first, and later ones change a few attributes.
func (s *Set) Item(t *Table, n, version int) Item {
	w := newWriter(s.seed.at(t.id), n, version, 2*t.meanSize)
	t.write(&w, n)
	w.JSON[len(w.JSON)-1] = '}'
	return w.Item
}

// OrderBytes is the size of the attributes that Order returns.
const OrderBytes = 950

// Order returns the attributes of an order with its lines and a note, without keys and braces. The number
// attributes orderNumber and version have n and version+1.
func Order(n, version int) string {
	w := newWriter(0, n, version, 2*OrderBytes)
	w.wholeOrder(n)
	return string(w.JSON[1 : len(w.JSON)-1])
}

// Letters returns n random characters of URL-safe base64. Different seeds give unrelated results.
func Letters(seed uint64, n int) string {
	r := source(seed).at(0)
	return r.chars(base64URL, n)
}
