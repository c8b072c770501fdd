package dispatch

import (
	"context"

	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// Versions is a page of items and tombstones with their version vectors, which an ordinary page
// from another node lacks.
type Versions struct {
	machine.Page
	// CollectedMillis is the partition's GC threshold: tombstones stored before it may be missing.
	CollectedMillis int64
}

// Versions reads up to limit states of a group consistently, from a key on.
func (d *Dispatcher) Versions(ctx context.Context, t Target, lo, hi []byte, limit int) (Versions, error) {
	req := machine.PageRequest{Lo: lo, Hi: hi, Limit: limit, MaxBytes: machine.MaxPageBytes, WithTombstones: true}
	c := &call{target: t, method: transport.Page, body: appendPageRequest(nil, req, flagConsistent|flagVersions)}
	return read(ctx, d, c, true, versionsReader(req), decodeVersions)
}

func versionsReader(req machine.PageRequest) func(*machine.Partition) (Versions, error) {
	return func(m *machine.Partition) (Versions, error) {
		page, err := m.Page(req)
		return Versions{page, m.Meta().GCRounds.Threshold}, err
	}
}

func appendVersions(dst []byte, v Versions) []byte {
	dst = codec.AppendUvarints(codec.AppendBytes(dst, appendPage(nil, v.Page)), uint64(v.CollectedMillis))
	for i := range v.Stored {
		dst = codec.AppendOptional(dst, v.Stored[i].Saw)
	}
	return dst
}

func decodeVersions(b []byte) (Versions, error) {
	r := codec.Reader{Rest: b}
	page, err := decodePage(r.Bytes())
	if err != nil {
		return Versions{}, err
	}
	v := Versions{page, int64(r.Uvarint())}
	for i := range v.Stored {
		v.Stored[i].Saw = r.Optional()
	}
	return v, r.Err(message)
}
