package group

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/hashicorp/raft"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// ForkTermGap is the minimum distance between the terms of two forked histories.
const ForkTermGap = 1 << 16

// maxTermHistory bounds a TermHistory, because each summary of the WAL repeats it.
const maxTermHistory = 64

// keyTermHistory holds the prefix of a keyspace, and then the history of its state. A snapshot goes into a
// new keyspace, so it voids the value even under a release that ignores it.
var keyTermHistory = []byte("TermHistory")

// TermHistory lists the committed entries before and after each change of term, in order. It outlasts their
// truncation, so that a follower can tell whether a snapshot lacks entries that it has committed. It may have gaps.
type TermHistory []End

// Conflicts reports whether two entries cannot be in one log, where terms never decrease.
func (e End) Conflicts(o End) bool {
	return e.Index <= o.Index && e.Term > o.Term || o.Index <= e.Index && o.Term > e.Term
}

// Append appends the number of entries, and the difference of each from the previous one.
func (h TermHistory) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(h)))
	for i, e := range h {
		previous := h[:i].last()
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, e.Term-previous.Term), e.Index-previous.Index)
	}
	return dst
}

// ReadTermHistory reads what Append has written.
func ReadTermHistory(r *codec.Reader) (h TermHistory) {
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		h = append(h, End{Term: h.last().Term + r.Uvarint(), Index: h.last().Index + r.Uvarint()})
	}
	return h
}

// Store makes h the history of the state in a keyspace.
func (h TermHistory) Store(log raft.StableStore, ks layout.Keyspace) error {
	return log.Set(keyTermHistory, h.Append(layout.KeyspacePrefix(ks)))
}

func (h TermHistory) jumpsAt(i int) bool { return h[i].Term-h[:i].last().Term >= ForkTermGap/2 }

func (h TermHistory) last() End {
	if len(h) == 0 {
		return End{}
	}
	return h[len(h)-1]
}

// add appends an entry. A full history forgets ordinary elections before it forgets forks.
func (h TermHistory) add(e End) TermHistory {
	if e == h.last() {
		return h
	}
	if h = append(h, e); len(h) <= maxTermHistory {
		return h
	}
	for i := range len(h) - 1 {
		if !h.jumpsAt(i) && !h.jumpsAt(i+1) {
			return slices.Delete(h, i, i+1)
		}
	}
	return h[1:]
}

// extend adds the changes of term between two entries of a log.
func (h TermHistory) extend(log raft.LogStore, from, to uint64) (_ TermHistory, err error) {
	at := func(index uint64) End {
		var entry raft.Log
		err = cmp.Or(err, log.GetLog(index, &entry))
		return End{Term: entry.Term, Index: index}
	}
	for e, end := at(from), at(to); err == nil; {
		if e.Term > h.last().Term {
			h = h.add(e)
		}
		if e.Term >= end.Term {
			break
		}
		same := uint64(sort.Search(int(to-e.Index), func(i int) bool { return at(e.Index+uint64(i)).Term > e.Term }))
		if err == nil {
			h = h.add(End{Term: e.Term, Index: e.Index + same - 1})
			e = at(e.Index + same)
		}
	}
	return h, err
}

// TermHistory returns the history up to an applied index at least. If an entry is unreadable, it returns the
// part that is known, and the error.
func (g *Group) TermHistory(upTo uint64) (h TermHistory, err error) {
	for {
		// In this order, because entries are recorded before they are deleted.
		first := g.FirstIndex()
		h = g.storedTerms()
		from := max(first, h.last().Index)
		if first == 0 || from > upTo || h.last().Term == g.opts.Machine.Meta().AppliedTerm {
			return h, nil
		}
		if h, err = h.extend(g.opts.Log, from, upTo); err == nil || g.FirstIndex() == first {
			return h, err
		}
	}
}

func (g *Group) storedTerms() TermHistory {
	value, _ := g.opts.Log.Get(keyTermHistory) // nil if there is none
	value, ok := bytes.CutPrefix(value, layout.KeyspacePrefix(g.opts.Machine.Keyspace()))
	r := codec.Reader{Rest: value}
	if h := ReadTermHistory(&r); ok && !r.Failed() {
		return h
	}
	return nil
}

// RecordTerms makes the history durable up to an applied index. Call it before deleting earlier entries.
func (g *Group) RecordTerms(upTo uint64) (TermHistory, error) {
	g.recording <- struct{}{}
	defer func() { <-g.recording }()
	h, err := g.TermHistory(upTo)
	return h, cmp.Or(h.Store(g.opts.Log, g.opts.Machine.Keyspace()), err)
}

// LastCommitted returns the last entry that this peer knows to be committed.
func (g *Group) LastCommitted() End {
	meta := g.opts.Machine.Meta()
	var entry raft.Log
	if index := g.committed(); index > meta.AppliedIndex && g.opts.Log.GetLog(index, &entry) == nil {
		return End{Term: entry.Term, Index: index}
	}
	return End{Term: meta.AppliedTerm, Index: meta.AppliedIndex}
}
