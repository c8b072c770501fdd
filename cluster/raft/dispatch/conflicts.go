package dispatch

import (
	"context"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/journal"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Conflicts is a page of a partition's conflict log: the writes that lost to writes of other regions.
type Conflicts struct {
	Conflicts []journal.Conflict
	// Next is the record number at which the next page starts.
	Next    uint64
	Dropped journal.Dropped
}

// ConflictsRequest asks for conflict records starting at a number: at most Limit records, and about MaxBytes.
type ConflictsRequest struct {
	From            uint64
	Limit, MaxBytes int
}

// Clashes reads a page of a group's conflict log.
func (d *Dispatcher) Clashes(ctx context.Context, t Target, req ConflictsRequest) (Conflicts, error) {
	c := &call{target: t, method: transport.Clashes, body: codec.AppendUvarints([]byte{flagConsistent}, req.From, uint64(req.Limit), uint64(req.MaxBytes))}
	return read(ctx, d, c, true, req.read, decodeConflicts)
}

func (q *ConflictsRequest) read(m *machine.Partition) (found Conflicts, err error) {
	found.Conflicts, found.Next, err = m.Conflicts(q.From, q.Limit, q.MaxBytes)
	found.Dropped = m.DroppedConflicts()
	return found, err
}

// serveConflicts serves a request for a page of the conflict log.
func (d *Dispatcher) serveConflicts(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	flags, req := r.Byte(), ConflictsRequest{From: r.Uvarint(), Limit: int(r.Uvarint()), MaxBytes: int(r.Uvarint())}
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	serveMuch(ctx, d, from, id, flags, reply, req.read, appendConflicts)
}

func appendConflicts(dst []byte, c Conflicts) []byte {
	dst = codec.AppendUvarints(dst, c.Next, uint64(len(c.Conflicts)))
	for i := range c.Conflicts {
		x := &c.Conflicts[i]
		dst = codec.AppendUvarints(dst, x.Seq, uint64(x.Millis))
		for _, v := range [...]hlc.Version{x.Lost, x.Won} {
			dst = codec.AppendBytes(codec.AppendUvarints(dst, uint64(v.Time)), v.Region)
		}
		dst = codec.AppendBytes(codec.AppendBytes(dst, x.Key), x.Item)
	}
	return appendConflictDetails(dst, c)
}

// appendConflictDetails appends the following, unless it is all zero:
// Dropped.Count, and a byte each for Dropped.Exact and for every conflict's Equal. If any conflict
// has Attributes, their count and names follow for each.
func appendConflictDetails(dst []byte, c Conflicts) []byte {
	flags := []bool{c.Dropped.Exact}
	for i := range c.Conflicts {
		flags = append(flags, c.Conflicts[i].Equal)
	}
	named := slices.ContainsFunc(c.Conflicts, func(x journal.Conflict) bool { return len(x.Attributes) > 0 })
	if c.Dropped.Count == 0 && !named && !slices.Contains(flags, true) {
		return dst
	}
	dst = codec.AppendUvarints(dst, c.Dropped.Count)
	for _, set := range flags {
		if dst = append(dst, 0); set {
			dst[len(dst)-1] = 1
		}
	}
	for i := 0; named && i < len(c.Conflicts); i++ {
		dst = codec.AppendUvarints(dst, uint64(len(c.Conflicts[i].Attributes)))
		for _, name := range c.Conflicts[i].Attributes {
			dst = codec.AppendBytes(dst, name)
		}
	}
	return dst
}

func decodeConflicts(b []byte) (Conflicts, error) {
	r := codec.Reader{Rest: b}
	c := Conflicts{Next: r.Uvarint()}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		x := journal.Conflict{Seq: r.Uvarint(), Millis: int64(r.Uvarint())}
		for _, v := range [...]*hlc.Version{&x.Lost, &x.Won} {
			v.Time, v.Region = hlc.Timestamp(r.Uvarint()), string(r.Bytes())
		}
		x.Key, x.Item = r.BytesOrNil(), r.BytesOrNil() // an item has a key, so it is not empty
		c.Conflicts = append(c.Conflicts, x)
	}
	if len(r.Rest) > 0 {
		c.Dropped = journal.Dropped{Count: r.Uvarint(), Exact: r.Byte() != 0}
		for i := range c.Conflicts {
			c.Conflicts[i].Equal = r.Byte() != 0
		}
	}
	for i, named := 0, len(r.Rest) > 0; named && i < len(c.Conflicts); i++ {
		for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
			c.Conflicts[i].Attributes = append(c.Conflicts[i].Attributes, string(r.Bytes()))
		}
	}
	return c, r.Err(message)
}
