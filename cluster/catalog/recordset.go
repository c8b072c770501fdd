package catalog

import (
	"encoding/binary"
	"hash/fnv"
	"hash/maphash"
	"iter"
	"maps"
)

// fanout is the width of both levels of a recordSet.
const fanout = 32

// recordSet is an immutable map of records: a hash trie of two levels. Revisions share the buckets
// that did not change, so both making a revision and comparing two touch only a few of them.
type recordSet struct {
	branches [fanout]*branch
	// checksum is the sum of the records' hashes. It is the same on every node.
	checksum uint64
}

type branch [fanout]*bucket

type bucket struct{ records map[string]record }

var bucketSeed = maphash.MakeSeed()

func position(key string) (i, j int) {
	h := maphash.String(bucketSeed, key)
	return int(h % fanout), int(h / fanout % fanout)
}

func (b *branch) bucket(j int) *bucket {
	if b == nil {
		return nil
	}
	return b[j]
}

func (b *bucket) contents() map[string]record {
	if b == nil {
		return nil
	}
	return b.records
}

func (r *recordSet) get(key string) (record, bool) {
	i, j := position(key)
	rec, ok := r.branches[i].bucket(j).contents()[key]
	return rec, ok
}

// body returns the body of a record, or nil.
func (r *recordSet) body(key string) []byte {
	rec, _ := r.get(key)
	return rec.Body
}

func (r *recordSet) all(yield func(string, record) bool) {
	for _, branch := range r.branches {
		for j := range fanout {
			for key, rec := range branch.bucket(j).contents() {
				if !yield(key, rec) {
					return
				}
			}
		}
	}
}

// with returns the set without the deleted records, and with the changed ones.
func (r *recordSet) with(changed map[string]record, deleted []string) recordSet {
	next := *r
	// remove returns the bucket of a key, which next does not share, without that key.
	remove := func(key string) *bucket {
		i, j := position(key)
		if next.branches[i] == r.branches[i] {
			next.branches[i] = new(branch)
			if r.branches[i] != nil {
				*next.branches[i] = *r.branches[i]
			}
		}
		if shared := r.branches[i].bucket(j); next.branches[i][j] == shared {
			next.branches[i][j] = &bucket{records: map[string]record{}}
			maps.Copy(next.branches[i][j].records, shared.contents())
		}
		b := next.branches[i][j]
		if old, ok := b.records[key]; ok {
			next.checksum -= old.hash(key)
			delete(b.records, key)
		}
		return b
	}
	for _, key := range deleted {
		remove(key)
	}
	for key, rec := range changed {
		remove(key).records[key] = rec
		next.checksum += rec.hash(key)
	}
	return next
}

// hash is part of the watch protocol.
func (rec record) hash(key string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(binary.BigEndian.AppendUint64([]byte(key), rec.Revision)) // it never fails
	_, _ = h.Write(rec.Body)
	return h.Sum64()
}

// changedSince iterates over the keys that were written or deleted since old.
func (r *recordSet) changedSince(old recordSet) iter.Seq[string] {
	return func(yield func(string) bool) {
		for i, branch := range r.branches {
			for j := 0; j < fanout && branch != old.branches[i]; j++ {
				now, before := branch.bucket(j), old.branches[i].bucket(j)
				if now != before && !yieldDifferences(now.contents(), before.contents(), yield) {
					return
				}
			}
		}
	}
}

func yieldDifferences(now, before map[string]record, yield func(string) bool) bool {
	for key, rec := range now {
		if was, ok := before[key]; (!ok || was.Revision != rec.Revision || string(was.Body) != string(rec.Body)) && !yield(key) {
			return false
		}
	}
	for key := range before {
		if _, ok := now[key]; !ok && !yield(key) {
			return false
		}
	}
	return true
}
