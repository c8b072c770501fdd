package dispatch

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Digest computes checksums over a range of a group's items. See machine.Partition.
func (d *Dispatcher) Digest(ctx context.Context, t Target, q machine.DigestRequest) (machine.Digest, error) {
	body := codec.AppendUvarints([]byte{flagConsistent}, uint64(q.Limit), uint64(q.Until))
	c := &call{target: t, method: transport.Digest, body: codec.AppendBytes(codec.AppendBytes(body, q.From), q.Wanted)}
	if len(q.To) > 0 {
		c.body = codec.AppendBytes(c.body, q.To)
	}
	return read(ctx, d, c, true, func(m *machine.Partition) (machine.Digest, error) { return m.Digest(q) }, decodeDigest)
}

// serveDigest answers a Digest.
func (d *Dispatcher) serveDigest(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	flags, q := r.Byte(), machine.DigestRequest{Limit: int(r.Uvarint()), Until: hlc.Timestamp(r.Uvarint())}
	q.From, q.Wanted = r.BytesOrNil(), r.BytesOrNil()
	if len(r.Rest) > 0 {
		q.To = r.BytesOrNil()
	}
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	serveMuch(ctx, d, from, id, flags, reply, func(m *machine.Partition) (machine.Digest, error) { return m.Digest(q) }, appendDigest)
}

func appendDigest(dst []byte, g machine.Digest) []byte {
	dst = codec.AppendUvarints(dst, uint64(g.Items), g.Head, uint64(len(g.Sums)))
	for bucket, sum := range g.Sums {
		dst = codec.AppendUvarints(dst, uint64(bucket), sum)
	}
	dst = codec.AppendUvarints(dst, uint64(len(g.States)))
	for i := range g.States {
		dst = appendStored(codec.AppendBytes(dst, g.States[i].Key), g.States[i])
	}
	return codec.AppendBytes(dst, g.Next)
}

func decodeDigest(b []byte) (machine.Digest, error) {
	r := codec.Reader{Rest: b}
	g := machine.Digest{Items: int(r.Uvarint()), Head: r.Uvarint(), Sums: map[uint32]uint64{}}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		bucket := uint32(r.Uvarint())
		g.Sums[bucket] = r.Uvarint()
	}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		key := r.BytesOrNil()
		s := readStored(&r)
		s.Key = key
		g.States = append(g.States, s)
	}
	g.Next = r.BytesOrNil()
	return g, r.Err(message)
}
