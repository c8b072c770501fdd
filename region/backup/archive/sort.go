package archive

import (
	"bytes"
	"cmp"
	"container/heap"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/seal"
)

const (
	// fanIn is how many runs of one level are merged into a run of the next.
	fanIn = 32
	// frameBytes is the size at which a frame of a spill file ends.
	frameBytes = 64 << 10
	// entryBytes is the size of an entry, with room for the growth of its slice.
	entryBytes = 32
)

// stream yields records in key order, then a record without a key.
type stream func() (Record, error)

// sorter is a stable external merge sort by key.
type sorter struct {
	dir   string
	limit int64
	pacer *pacer

	buffer  []byte
	entries []entry
	runs    []*run // oldest first
	sealer  *seal.Sealer
}

// entry locates a record in the buffer. The hash decides nearly all comparisons.
type entry struct {
	hash   uint64
	offset int
}

func (s *sorter) add(ctx context.Context, r Record) error {
	s.entries = append(s.entries, entry{hashOf(r.Key), len(s.buffer)})
	s.buffer = appendRecord(s.buffer, r)
	if int64(len(s.buffer)+len(s.entries)*entryBytes) < s.limit {
		return nil
	}
	if err := s.spill(ctx, s.sortBuffer(), 0); err != nil {
		return err
	}
	s.buffer, s.entries = s.buffer[:0], s.entries[:0]
	for n := len(s.runs); n >= fanIn && s.runs[n-fanIn].level == s.runs[n-1].level; n = len(s.runs) {
		inputs := s.runs[n-fanIn:]
		if err := s.spill(ctx, merge(streams(inputs)), inputs[0].level+1); err != nil {
			return err
		}
		closeRuns(inputs)
		s.runs = slices.Delete(s.runs, n-fanIn, n)
	}
	return nil
}

func (s *sorter) sortBuffer() stream {
	key := func(e entry) []byte {
		r := codec.Reader{Rest: s.buffer[e.offset+1:]}
		return r.Bytes()
	}
	slices.SortFunc(s.entries, func(e, f entry) int {
		if e.hash != f.hash {
			return cmp.Compare(e.hash, f.hash)
		}
		return cmp.Or(bytes.Compare(key(e), key(f)), e.offset-f.offset)
	})
	rest := s.entries
	return func() (Record, error) {
		if len(rest) == 0 {
			return Record{}, nil
		}
		b := block{r: codec.Reader{Rest: s.buffer[rest[0].offset:]}}
		rest = rest[1:]
		return b.next()
	}
}

// sorted returns all records. add must not be called afterwards.
func (s *sorter) sorted() stream { return merge(append(streams(s.runs), s.sortBuffer())) }

func (s *sorter) close() {
	closeRuns(s.runs)
	s.runs, s.buffer, s.entries = nil, nil, nil
}

// run is a sorted spill file: frames of records, each sealed and preceded by its length.
type run struct {
	file   *os.File
	sealer *seal.Sealer
	level  int
	linked bool

	offset, size int64
	frame        block
}

func (s *sorter) spill(ctx context.Context, next stream, level int) (err error) {
	if s.sealer == nil {
		// The secret is random and never stored, so nobody else can read the files.
		if s.sealer, _, err = seal.New(seal.Key{}); err != nil {
			return err
		}
	}
	if s.dir != "" {
		if err := os.MkdirAll(s.dir, 0o700); err != nil {
			return err
		}
	}
	file, err := os.CreateTemp(s.dir, "roundtable-sort-")
	if err != nil {
		return fmt.Errorf("create spill file: %w", err)
	}
	// An unlinked file disappears even if the process is killed.
	out := &run{file: file, sealer: s.sealer, level: level, linked: os.Remove(file.Name()) != nil}
	s.runs = append(s.runs, out)
	return out.write(ctx, s.pacer.paced(ctx, next))
}

func (r *run) write(ctx context.Context, next stream) error {
	frame := make([]byte, 4)
	for done := false; !done && ctx.Err() == nil; {
		record, err := next()
		if err != nil {
			return err
		}
		if done = record.Key == nil; !done {
			frame = appendRecord(frame, record)
		}
		if len(frame) >= frameBytes || done && len(frame) > 4 {
			frame = r.sealer.Seal(frame, 4, nil)
			binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
			if _, err := r.file.Write(frame); err != nil {
				return fmt.Errorf("write spill file: %w", err)
			}
			r.size += int64(len(frame))
			frame = frame[:4]
		}
	}
	return ctx.Err()
}

func (r *run) next() (Record, error) {
	if !r.frame.more() {
		if r.offset == r.size {
			return Record{}, nil
		}
		if err := r.readFrame(); err != nil {
			return Record{}, fmt.Errorf("read spill file: %v", err) // must not match io.EOF
		}
	}
	return r.frame.next()
}

func (r *run) readFrame() (err error) {
	var header [4]byte
	if _, err := r.file.ReadAt(header[:], r.offset); err != nil {
		return err
	}
	size := int64(binary.BigEndian.Uint32(header[:]))
	if size > min(r.size-r.offset, maxObjectBytes) {
		return io.ErrUnexpectedEOF
	}
	sealed := make([]byte, size)
	if _, err := r.file.ReadAt(sealed, r.offset+4); err != nil {
		return err
	}
	r.offset += 4 + size
	r.frame.r.Rest, err = r.sealer.Open(sealed, nil)
	return err
}

func closeRuns(runs []*run) {
	for _, r := range runs {
		r.file.Close()
		if r.linked {
			os.Remove(r.file.Name())
		}
	}
}

func streams(runs []*run) (all []stream) {
	for _, r := range runs {
		all = append(all, r.next)
	}
	return all
}

// merge merges streams. Equal keys come in the order of their streams.
func merge(inputs []stream) stream {
	if len(inputs) == 1 {
		return inputs[0]
	}
	// A head without a key sorts first, which makes the loop below advance it.
	h := make(heads, len(inputs))
	for i := range h {
		h[i] = &head{input: i}
	}
	return func() (r Record, err error) {
		for len(h) > 0 {
			top := h[0]
			if top.record.Key != nil {
				r, top.record = top.record, Record{}
				return r, nil
			}
			if top.record, err = inputs[top.input](); err != nil {
				return r, err
			}
			if top.record.Key == nil {
				heap.Pop(&h)
			} else {
				heap.Fix(&h, 0)
			}
		}
		return r, nil
	}
}

type head struct {
	record Record
	input  int
}

type heads []*head

func (h heads) Len() int      { return len(h) }
func (h heads) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *heads) Push(x any)   { *h = append(*h, x.(*head)) }

func (h heads) Less(i, j int) bool {
	return cmp.Or(bytes.Compare(h[i].record.Key, h[j].record.Key), h[i].input-h[j].input) < 0
}

func (h *heads) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
