package dispatch

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Compare compares a part of a group's items with its indexes, as machine.Partition does.
func (d *Dispatcher) Compare(ctx context.Context, t Target, from []byte, limit int) (machine.Compared, error) {
	compare := func(m *machine.Partition) (machine.Compared, error) { return m.Compare(from, limit) }
	body := codec.AppendBytes(codec.AppendUvarints([]byte{flagConsistent}, uint64(limit)), from)
	c := &call{target: t, method: transport.Compare, body: body}
	return read(ctx, d, c, true, compare, decodeCompared)
}

// serveCompare answers a Compare.
func (d *Dispatcher) serveCompare(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	flags, limit, start := r.Byte(), int(r.Uvarint()), r.BytesOrNil()
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	serveMuch(ctx, d, from, id, flags, reply, func(m *machine.Partition) (machine.Compared, error) { return m.Compare(start, limit) }, appendCompared)
}

func appendCompared(dst []byte, c machine.Compared) []byte {
	dst = codec.AppendUvarints(dst, uint64(c.Items), uint64(c.Entries))
	for _, keys := range [...][][]byte{c.Missing, c.Stale, c.LeftOver} {
		dst = codec.AppendUvarints(dst, uint64(len(keys)))
		for _, key := range keys {
			dst = codec.AppendBytes(dst, key)
		}
	}
	return codec.AppendBytes(dst, c.Next)
}

func decodeCompared(b []byte) (machine.Compared, error) {
	r := codec.Reader{Rest: b}
	c := machine.Compared{Items: int(r.Uvarint()), Entries: int(r.Uvarint())}
	for _, keys := range [...]*[][]byte{&c.Missing, &c.Stale, &c.LeftOver} {
		for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
			*keys = append(*keys, r.BytesOrNil())
		}
	}
	c.Next = r.BytesOrNil()
	return c, r.Err(message)
}
