package machine

import (
	"maps"
	"slices"
	"testing"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/index"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/schema"
)

var nearIndex = index.Vector{ID: 3, Name: "near", Attribute: "v", Dimensions: 2, Distance: schema.Cosine,
	Hash: &schema.KeyAttribute{Name: "h", Kind: item.S}, Projected: []string{"pk", "v", "h"}}

func configureVectors(epoch uint64, defs ...index.Vector) command.Command {
	return command.Command{Kind: command.Configure, Settings: command.Settings{Epoch: epoch, Vectors: defs}}
}

func newVectorRig(t *testing.T) *rig {
	r := newRig(t)
	r.level, r.wall, r.priors = command.VersionVectorIndexes, 1_800_000_000_000, true
	return r
}

// withVector adds the attribute v to a command's item. An element that is no number is a string.
func withVector(c command.Command, elements ...string) command.Command {
	var list []item.Value
	for _, text := range elements {
		if n, err := item.ParseNumber(text); err == nil {
			list = append(list, item.Num(n))
		} else {
			list = append(list, item.String(text))
		}
	}
	it, _ := c.Item.Decode()
	c.Item = item.Encode(it.With("v", item.List(list)))
	return c
}

func TestInvalidVectorsAreRefused(t *testing.T) {
	r := newVectorRig(t)
	r.must(withVector(put("old", "h", 1), "1"))
	r.must(configureVectors(1, nearIndex))
	for text, c := range map[string]command.Command{
		"Invalid size for parameter v, Expected: 2, Actual: 3 IndexName: near":                                withVector(put("a"), "1", "2", "3"),
		"Invalid type for parameter v[1], Expected: 32-bit floating point number, Actual: S. IndexName: near": withVector(put("a"), "1", "x"),
		"Invalid value for parameter v[0]":                                                                    withVector(put("a"), "4e38", "1"),
		"Invalid type for parameter v, Expected: 32-bit floating point number list IndexName: near":           update("old", "SET v = :a"),
		"Type mismatch for Index Key h Expected: S Actual: N IndexName: near":                                 put("a", "h", 1),
		"cannot contain an empty string value. IndexName: near, IndexKey: h":                                  put("a", "h", ""),
	} {
		r.fails(c, storage.Validation, text)
		r.fails(transact(put("b"), c), storage.TransactionCanceled, "[None, ValidationError]")
	}
	r.must(update("old", "SET note = :a"))
	r.must(withVector(merge("remote", at(5, "us"), "h", "x"), "1"))
	r.fails(configureVectors(2, index.Vector{ID: 4, Dimensions: 4097, Distance: schema.Cosine}), storage.Validation, "vector index 4")
	r.must(configureVectors(2))
	r.must(withVector(put("a"), "1"))
}

func TestVectorWritesAreMetered(t *testing.T) {
	r := newVectorRig(t)
	r.must(configureVectors(1, nearIndex))
	const size = len("pk"+"a"+"h"+"x"+"v") + 2*4
	lock := withVector(put("b", "h", "x"), "1", "2")
	lock.Txn = &command.Txn{ID: command.NewTxnID(r.wall, [8]byte{1}), Primary: command.ItemRef{Table: "t", Key: lock.Key}}
	for i, step := range []struct {
		c    command.Command
		want int
	}{
		{withVector(put("a"), "1", "2"), 0},
		{update("a", "SET h = :a"), size},
		{update("a", "SET note = :a"), 0},
		{withVector(put("a", "h", "a", "note", "b"), "1", "2"), 0},
		{withVector(put("a", "h", "a"), "1", "3"), size},
		{del("a"), size},
		{withVector(merge("c", at(5, "us"), "h", "x"), "1", "2"), 0},
		{lock, size},
	} {
		res := r.must(step.c)
		if got := maps.Collect(res.VectorWrites()); got[nearIndex.ID] != step.want || len(res.Indexes) > 0 {
			t.Errorf("step %d: wrote %v and %v, want %d bytes", i, got, res.Indexes, step.want)
		}
	}
}

func TestFilterOfAnotherTypeIsRefused(t *testing.T) {
	r := newVectorRig(t)
	filtered := nearIndex
	filtered.Filters = []schema.KeyAttribute{{Name: "price", Kind: item.N}}
	r.must(configureVectors(1, filtered))
	r.must(put("old", "price", "60"))
	r.level = command.VersionVectorFilters
	const text = "Type mismatch for Index Key price Expected: N Actual: S IndexName: near"
	r.fails(put("a", "price", "60"), storage.Validation, text)
	r.fails(update("a", "SET price = :a"), storage.Validation, text)
	r.fails(transact(put("b"), put("a", "price", "60")), storage.TransactionCanceled, "[None, ValidationError]")
	r.must(put("a", "price", 60))
	r.must(update("old", "SET note = :a"))
	r.must(merge("remote", at(5, "us"), "price", "60"))
}

func TestOnlyVersion11RefusesNullFilter(t *testing.T) {
	r := newVectorRig(t)
	filtered := nearIndex
	filtered.Filters = []schema.KeyAttribute{{Name: "price", Kind: item.N}}
	r.must(configureVectors(1, filtered))
	putNull := func(name string) command.Command {
		c := put("a")
		it, _ := c.Item.Decode()
		c.Item = item.Encode(it.With(name, item.Null()))
		return c
	}
	writes := []command.Command{putNull("price"), transact(put("b"), putNull("price")), update("a", "SET price = nothing")}
	for _, r.level = range []command.ClusterVersion{command.VersionVectorIndexes, command.VersionVectorFilters, command.VersionNullFilters} {
		for i, c := range writes {
			switch r.must(putNull("nothing")); {
			case r.level != command.VersionVectorFilters:
				r.must(c)
			case i == 1:
				r.fails(c, storage.TransactionCanceled, "[None, ValidationError]")
			default:
				r.fails(c, storage.Validation, "Index Key price Expected: N Actual: NULL")
			}
		}
		r.fails(putNull("h"), storage.Validation, "Index Key h Expected: S Actual: NULL")
	}
	r.fails(put("a", "price", "60"), storage.Validation, "Index Key price Expected: N Actual: S")
}

func TestVectorCountsFourBytesPerDimension(t *testing.T) {
	r := newVectorRig(t)
	second := nearIndex
	second.ID++
	r.must(configureVectors(1, nearIndex, second))
	const digits, size = "0.12345678901234567890", len("pk"+"a"+"h"+"x"+"v") + 2*4
	long := func(c command.Command) command.Command { return withVector(c, digits, digits) }
	if res := r.must(long(put("a", "h", "x"))); res.WriteSize != 0 {
		t.Errorf("the previous cluster version charges %d bytes", res.WriteSize)
	}
	r.level = command.VersionVectorFilters
	lock := long(put("b", "h", "x"))
	lock.Txn = &command.Txn{ID: command.NewTxnID(r.wall, [8]byte{1}), Primary: command.ItemRef{Table: "t", Key: lock.Key}}
	for i, step := range []struct {
		c             command.Command
		want, entries int
	}{
		{long(put("a", "h", "x")), size, 0},
		{update("a", "SET h = :a"), size, 4}, // the entry moves in both indexes
		{put("a"), size, 2},
		{put("a"), len("pka"), 0},
		{long(merge("c", at(5, "us"), "h", "x")), size, 0},
		{del("c"), size, 2},
		{lock, size, 2},
	} {
		res := r.must(step.c)
		if res.ChargedSize() != step.want || len(res.Vectors) != step.entries {
			t.Errorf("step %d: %d bytes and %v, want %d bytes and %d entries", i, res.ChargedSize(), res.Vectors, step.want, step.entries)
		}
		if again, err := command.DecodeResult(res.Append(nil)); err != nil || again.WriteSize != res.WriteSize || !slices.Equal(again.Vectors, res.Vectors) {
			t.Errorf("step %d: decoded as %+v, %v", i, again, err)
		}
	}
	if res := r.must(transact(long(put("d", "h", "x")))).Results[0]; res.ChargedSize() != size || res.NewSize <= size {
		t.Errorf("a transaction is charged %d of %d bytes", res.ChargedSize(), res.NewSize)
	}
}

func TestVectorIndexesNeedNoBackfill(t *testing.T) {
	r := newVectorRig(t)
	r.must(put("a"))
	withTTL := configureVectors(8, nearIndex)
	withTTL.Settings.TTLAttribute = "t"
	for i, c := range []command.Command{configureVectors(2, nearIndex), configureVectors(5), withTTL} {
		r.must(c)
		if got, want := r.p.Meta().Settings.Backfilled, i < 2; got != want {
			t.Errorf("settings %d: Noted is %t", i, got)
		}
	}
}

func TestObserverSeesOnlyPartitionsWithVectors(t *testing.T) {
	r := newVectorRig(t)
	var seen [][]string
	r.p.Observe(func(c Commit) { seen = append(seen, slices.Sorted(c.Keys)) })
	r.must(put("a"))
	r.must(configureVectors(1, nearIndex))
	r.do(transact(put("b"), del("a")), merge("c", at(5, "us")), check("d", "attribute_not_exists(pk)"))
	r.must(configureVectors(2))
	r.must(put("e"))
	if want := [][]string{nil, {"a", "b", "c"}, nil}; !slices.EqualFunc(seen, want, slices.Equal) {
		t.Errorf("got %q, want %q", seen, want)
	}
}

func TestSecondaryIndexesChargeVectorsByDimension(t *testing.T) {
	r, wide := newVectorRig(t), nearIndex
	wide.Dimensions = 500
	by := []schema.KeyAttribute{{Name: "h", Kind: item.S}}
	configure := configureVectors(1, wide)
	configure.Settings.Indexes = []index.Definition{
		{ID: 4, Partition: by, ProjectsAll: true}, {ID: 5, Partition: by, Projected: []string{"pk", "h", "v"}}, {ID: 6, Partition: by, Projected: []string{"pk", "h"}},
	}
	r.must(configure)
	embed := func(key string) command.Command {
		return withVector(put(key, "h", "x"), slices.Repeat([]string{"0.12345678901234567"}, wide.Dimensions)...)
	}
	expect := func(c command.Command, want ...uint32) {
		t.Helper()
		var got []uint32
		for _, w := range r.must(c).Indexes {
			got = append(got, w.Units)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v at level %d: units %v, want %v", c.Kind, r.level, got, want)
		}
	}
	expect(embed("a"), 6, 6, 1)
	r.level = command.VersionVectorFilters
	expect(embed("b"), 2, 2, 1)
	expect(update("b", "SET h = :a"), 2, 2, 2, 2, 1, 1)
	expect(del("a"), 2, 2, 1)
	lock := embed("c")
	lock.Txn = &command.Txn{ID: command.NewTxnID(r.wall, [8]byte{1}), Primary: command.ItemRef{Table: "t", Key: lock.Key}}
	expect(lock, 2, 2, 1)
}
