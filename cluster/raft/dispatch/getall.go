package dispatch

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// GetAll reads a consistent snapshot of items in a group. It includes every write that was acknowledged before the
// call.
func (d *Dispatcher) GetAll(ctx context.Context, t Target, keys [][]byte) ([]layout.Record, error) {
	body := []byte{flagConsistent}
	for _, key := range keys {
		body = codec.AppendBytes(body, key)
	}
	all := func(m *machine.Partition) ([]layout.Record, error) { return d.localGetAll(ctx, m, keys) }
	return read(ctx, d, &call{target: t, method: transport.GetAll, body: body}, true, all, decodeAllStored)
}

// serveGetAll answers a GetAll.
func (d *Dispatcher) serveGetAll(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	flags := r.Byte()
	var keys [][]byte
	for len(r.Rest) > 0 {
		keys = append(keys, r.BytesOrNil())
	}
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	d.admit(ctx, from, id, flags, reply, func(m *machine.Partition) {
		all := func(ctx context.Context) ([]layout.Record, error) { return d.localGetAll(ctx, m, keys) }
		respondWith(ctx, &d.responder, from, flags, reply, all, StoredBytes, appendAllStored)
	})
}

func appendAllStored(dst []byte, all []layout.Record) []byte {
	for _, s := range all {
		dst = appendStored(dst, s)
	}
	return dst
}

func decodeAllStored(b []byte) (all []layout.Record, err error) {
	r := codec.Reader{Rest: b}
	for len(r.Rest) > 0 {
		all = append(all, readStored(&r))
	}
	return all, r.Err(message)
}
