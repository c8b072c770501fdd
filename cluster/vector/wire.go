package vector

import (
	"context"
	"encoding/binary"
	"math"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/expr"
)

// The bodies of transport.VectorSearch. Numbers are uvarints, lists and strings follow their length,
// and floats are big-endian IEEE 754.
//
//	request  flags, timeout in milliseconds, TopK, table ID, definition, vector, Equal, Omit, attributes, groups,
//	         and the condition if flagCondition is set
//	reply    covered groups, retired groups, examined bytes, matches: key, item, score
//
// A later release may append fields to either.
const (
	flagLenient = 1 << iota
	flagAllAttributes
	flagCondition
)

func (req request) encode(timeout time.Duration) []byte {
	var flags uint64
	if req.lenient {
		flags |= flagLenient
	}
	if req.Attributes == nil {
		flags |= flagAllAttributes
	}
	if req.Condition != nil {
		flags |= flagCondition
	}
	b := codec.AppendUvarints(make([]byte, 0, 256+4*len(req.Vector)), flags, uint64(timeout.Milliseconds()), uint64(req.TopK))
	b = command.AppendVector(codec.AppendBytes(b, req.Table), &req.Index)
	b = binary.AppendUvarint(b, uint64(4*len(req.Vector)))
	for _, f := range req.Vector {
		b = binary.BigEndian.AppendUint32(b, math.Float32bits(f))
	}
	b = codec.AppendBytes(codec.AppendBytes(b, req.Equal), req.Omit)
	b = binary.AppendUvarint(b, uint64(len(req.Attributes)))
	for _, name := range req.Attributes {
		b = codec.AppendBytes(b, name)
	}
	if b = appendGroups(b, req.groups); req.Condition != nil {
		b = (&expr.Encoder{Shared: true}).Condition(b, req.Condition)
	}
	return b
}

func decodeRequest(body []byte) (req request, timeout time.Duration, err error) {
	r := codec.Reader{Rest: body}
	flags := r.Uvarint()
	timeout = time.Duration(min(r.Uvarint(), math.MaxInt32)) * time.Millisecond
	q := &Query{TopK: int(min(r.Uvarint(), math.MaxInt32)), Table: string(r.Bytes()), Index: command.ReadVector(&r)}
	for floats := r.Bytes(); len(floats) >= 4; floats = floats[4:] {
		q.Vector = append(q.Vector, math.Float32frombits(binary.BigEndian.Uint32(floats)))
	}
	q.Equal, q.Omit = r.BytesOrNil(), string(r.Bytes())
	if flags&flagAllAttributes == 0 {
		q.Attributes = []string{}
	}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		q.Attributes = append(q.Attributes, string(r.Bytes()))
	}
	req = request{Query: q, groups: readGroups(&r), lenient: flags&flagLenient != 0}
	if err := r.Err("a vector search"); err != nil {
		return request{}, 0, err
	}
	if flags&flagCondition != 0 {
		if q.Condition, _, err = (&expr.Decoder{Shared: true}).Condition(r.Rest); err != nil {
			return request{}, 0, err
		}
	}
	return req, timeout, q.check()
}

func (a *reply) encode() []byte {
	b := appendGroups(appendGroups(nil, a.covered), a.retired)
	b = codec.AppendUvarints(b, uint64(a.examinedBytes), uint64(len(a.matches)))
	for _, m := range a.matches {
		b = binary.BigEndian.AppendUint64(codec.AppendBytes(codec.AppendBytes(b, m.Key), m.Item), math.Float64bits(m.Score))
	}
	return b
}

func decodeReply(body []byte) (reply, error) {
	r := codec.Reader{Rest: body}
	a := reply{covered: readGroups(&r), retired: readGroups(&r), examinedBytes: int64(r.Uvarint())}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		a.matches = append(a.matches, Match{Key: r.Bytes(), Item: r.Bytes(), Score: math.Float64frombits(r.Uint64())})
	}
	return a, r.Err("the reply to a vector search")
}

func appendGroups(dst []byte, groups []cluster.GroupID) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(groups)))
	for _, id := range groups {
		dst = binary.AppendUvarint(dst, uint64(id))
	}
	return dst
}

func readGroups(r *codec.Reader) (groups []cluster.GroupID) {
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		groups = append(groups, cluster.GroupID(r.Uvarint()))
	}
	return groups
}

// Responder answers another node within the memory for replies. dispatch.Responder implements it.
type Responder interface {
	Respond(ctx context.Context, to cluster.NodeID, reply transport.Reply, read func(context.Context) (encode func() []byte, size int, err error))
}

// UseResponder sets how ServeSearch answers. It must be called before the transport starts.
func (s *Service) UseResponder(r Responder) { s.responder = r }

// ServeSearch is the handler of transport.VectorSearch.
func (s *Service) ServeSearch(ctx context.Context, from cluster.NodeID, _ cluster.GroupID, body []byte, respond transport.Reply) {
	req, timeout, err := decodeRequest(body)
	if err != nil {
		respond(nil, err)
		return
	}
	s.tasks.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		defer context.AfterFunc(s.opts.Stopping, cancel)()
		s.responder.Respond(ctx, from, respond, func(ctx context.Context) (func() []byte, int, error) {
			answer, err := s.search(ctx, req)
			if ctx.Err() != nil {
				err = storage.Errorf(storage.Unavailable, "the vector search was not finished: %w", ctx.Err())
			}
			return answer.encode, answer.bytes(), err
		})
	})
}
