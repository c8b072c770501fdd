package dispatch

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// ScanTxns is a consistent read of machine.Partition.ScanTxns.
func (d *Dispatcher) ScanTxns(ctx context.Context, t Target, req machine.TxnScan) (machine.TxnPage, error) {
	body := codec.AppendBytes(codec.AppendUvarints([]byte{flagConsistent, byte(req.Kind)}, uint64(req.Since)), req.From)
	return read(ctx, d, &call{target: t, method: transport.ScanTxns, body: body}, true, scanTxns(req), decodeTxnPage)
}

func (d *Dispatcher) serveScanTxns(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	flags, req := r.Byte(), machine.TxnScan{Kind: machine.TxnRecordKind(r.Byte()), Since: int64(r.Uvarint()), From: r.BytesOrNil()}
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	serveMuch(ctx, d, from, id, flags, reply, scanTxns(req), appendTxnPage)
}

func scanTxns(req machine.TxnScan) func(*machine.Partition) (machine.TxnPage, error) {
	return func(m *machine.Partition) (machine.TxnPage, error) { return m.ScanTxns(req) }
}

func appendTxnPage(dst []byte, p machine.TxnPage) []byte {
	dst = codec.AppendUvarints(codec.AppendBytes(dst, p.Next), uint64(p.Clock), uint64(p.RecoveredAt), uint64(len(p.Records)))
	for _, r := range p.Records {
		dst = codec.AppendBytes(codec.AppendUvarints(codec.AppendBytes(dst, r.Key), uint64(r.Millis)), r.Digest)
		dst = codec.AppendBytes(append(dst, r.ID[:]...), command.AppendItemRefs(nil, r.Others))
		dst = append(codec.AppendBytes(dst, r.Token), flagIf(r.HoldsToken, 1))
	}
	return dst
}

func decodeTxnPage(b []byte) (p machine.TxnPage, err error) {
	r := codec.Reader{Rest: b}
	p = machine.TxnPage{Next: r.BytesOrNil(), Clock: int64(r.Uvarint()), RecoveredAt: int64(r.Uvarint())}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		record := machine.TxnRecord{Key: r.BytesOrNil(), Millis: int64(r.Uvarint()), Digest: r.BytesOrNil()}
		copy(record.ID[:], r.Take(uint64(len(record.ID))))
		if record.Others, err = command.DecodeItemRefs(r.Bytes()); err != nil {
			return machine.TxnPage{}, err
		}
		record.Token, record.HoldsToken = r.BytesOrNil(), r.Byte() == 1
		p.Records = append(p.Records, record)
	}
	return p, r.Err(message)
}
