package dispatch

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// TokenUsed is machine.Partition.TokenUsed as a consistent read.
func (d *Dispatcher) TokenUsed(ctx context.Context, t Target, key []byte, token *command.Txn, nowMillis int64) (bool, error) {
	body := codec.AppendUvarints([]byte{flagConsistent}, uint64(nowMillis))
	for _, field := range [...][]byte{key, token.Token, token.Digest} {
		body = codec.AppendBytes(body, field)
	}
	used := func(m *machine.Partition) (bool, error) { return m.TokenUsed(key, token, nowMillis) }
	return read(ctx, d, &call{target: t, method: transport.Token, body: body}, true, used, decodeUsed)
}

// serveToken answers a TokenUsed.
func (d *Dispatcher) serveToken(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	flags, nowMillis, key := r.Byte(), int64(r.Uvarint()), r.BytesOrNil()
	token := &command.Txn{Token: r.BytesOrNil(), Digest: r.BytesOrNil()}
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	used := func(m *machine.Partition) (bool, error) { return m.TokenUsed(key, token, nowMillis) }
	serveMuch(ctx, d, from, id, flags, reply, used, appendUsed)
}

func appendUsed(dst []byte, used bool) []byte { return append(dst, flagIf(used, 1)) }

func decodeUsed(b []byte) (bool, error) {
	r := codec.Reader{Rest: b}
	used := r.Byte() != 0
	return used, r.Err(message)
}
