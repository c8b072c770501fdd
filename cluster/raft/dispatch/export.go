package dispatch

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// MaxExportBacklog limits the change log that a stalled copy retains, beyond one change per record.
const MaxExportBacklog = 1 << 20

// Export is a consistent read of machine.Partition.Export.
func (d *Dispatcher) Export(ctx context.Context, t Target, req machine.ExportRequest) (machine.Export, error) {
	c := &call{target: t, method: transport.Export, body: req.After.Append(codec.AppendBytes([]byte{flagConsistent}, req.Consumer))}
	return read(ctx, d, c, true, d.exportFrom(req), decodeExport)
}

func (d *Dispatcher) serveExport(ctx context.Context, from cluster.NodeID, id cluster.GroupID, body []byte, reply transport.Reply) {
	r := codec.Reader{Rest: body}
	flags, req := r.Byte(), machine.ExportRequest{Consumer: string(r.Bytes()), After: command.ReadImportCursor(&r)}
	if err := r.Err(message); err != nil {
		reply(nil, err)
		return
	}
	serveMuch(ctx, d, from, id, flags, reply, d.exportFrom(req), appendExport)
}

// exportFrom reads a batch from a local peer. A move deletes its source, so the scan needs a complete one.
func (d *Dispatcher) exportFrom(req machine.ExportRequest) func(*machine.Partition) (machine.Export, error) {
	return func(m *machine.Partition) (machine.Export, error) {
		out, err := m.Export(req)
		if out.Backlog > MaxExportBacklog+out.Records {
			return machine.Export{Lost: true}, err // also while the copy is refused
		}
		if err == nil && out.Batch != nil && !req.After.Scanned && d.admitBackup != nil {
			if err := d.admitBackup(m); err != nil {
				return machine.Export{}, err
			}
		}
		return out, err
	}
}

func appendExport(dst []byte, e machine.Export) []byte {
	dst = append(dst, flagIf(e.Lost, 1), flagIf(e.CaughtUp, 1))
	dst = e.Batch.Append(codec.AppendUvarints(dst, e.Records, e.Backlog, uint64(len(e.Consumers))))
	for _, name := range e.Consumers {
		dst = codec.AppendBytes(dst, name)
	}
	return dst
}

func decodeExport(b []byte) (machine.Export, error) {
	r := codec.Reader{Rest: b}
	e := machine.Export{Lost: r.Byte() == 1, CaughtUp: r.Byte() == 1, Records: r.Uvarint(), Backlog: r.Uvarint()}
	n := r.Uvarint()
	for e.Batch = command.ReadImportBatch(&r); n > 0 && !r.Failed(); n-- {
		e.Consumers = append(e.Consumers, string(r.Bytes()))
	}
	return e, r.Err(message)
}
