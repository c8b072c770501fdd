package journal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"iter"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

// Record is one change of one item in the change journal.
type Record struct {
	// Seq numbers the records of a partition from 1.
	Seq     uint64
	Key     []byte
	Version hlc.Version
	// Millis is the commit time. It never decreases for a key; Seq breaks ties.
	Millis int64
	// New is the item after the change, or nil if it was deleted. If HasOld is set, Old is the item
	// before the change, or nil if there was none.
	New, Old item.Encoded
	HasOld   bool
	// Existed says that there was an item before the change. Expired marks a deletion by TTL.
	Existed, Expired bool
}

// A block holds records of one Raft entry:
//
//	format u8 | resolved time before the entry, uvarint | records
//
// A record is flags u8, its commit time minus the block's resolved time as a uvarint, its version,
// and the length-prefixed key, new image and old image.
const blockFormat = 1

const (
	flagHasOld = 1 << iota
	flagExisted
	flagExpired
)

// recordOverhead approximates a decoded Record. Sizes include it, so that they bound memory too.
const recordOverhead = 160

// size is what r adds to a backlog. It exceeds the length of r's encoding.
func (r *Record) size() uint64 {
	return uint64(recordOverhead + len(r.Key) + len(r.Version.Region) + len(r.New) + len(r.Old))
}

func (r *Record) append(dst []byte, resolved int64) []byte {
	dst = append(dst, flagIf(r.HasOld, flagHasOld)|flagIf(r.Existed, flagExisted)|flagIf(r.Expired, flagExpired))
	dst = r.Version.Append(binary.AppendUvarint(dst, uint64(r.Millis-resolved)))
	return codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, r.Key), r.New), r.Old)
}

// Page is a run of whole blocks.
type Page struct {
	Records []Record
	End     command.JournalOffset
	// Resolved is below the commit time of every record after End.
	Resolved int64
}

// ErrTrimmed means that the requested blocks were deleted after the State was obtained.
var ErrTrimmed = errors.New("the journal records are no longer stored")

// Read returns the blocks from an offset up to s.End that fit in maxBytes, but at least one.
func (j *Journal) Read(s *State, from command.JournalOffset, maxBytes int64) (Page, error) {
	page := Page{End: from, Resolved: s.Resolved}
	if from.Block >= s.End.Block {
		return page, nil
	}
	// Assume records of even size, to avoid growing the slice.
	share := min(1, float64(maxBytes)/float64(s.End.Bytes-from.Bytes+1))
	page.Records = make([]Record, 0, int(share*float64(s.End.Seq-from.Seq))+1)
	for block, err := range j.blocks(from.Block, s.End.Block) {
		if err != nil {
			return Page{}, err
		}
		longer := page
		resolved, err := longer.addBlock(bytes.Clone(block))
		if err != nil {
			return Page{}, err
		}
		if len(page.Records) > 0 && int64(longer.End.Bytes-from.Bytes) > maxBytes {
			clear(page.Records[len(page.Records):cap(page.Records)]) // releases the block
			page.Resolved = resolved
			return page, nil
		}
		page = longer
	}
	if page.End.Block < s.End.Block {
		return Page{}, ErrTrimmed
	}
	return page, nil
}

// blocks yields the blocks of a range, up to the first one that is missing. A consumer that keeps up finds them
// in memory, and so saves a seek in each level of the store.
func (j *Journal) blocks(next, end uint64) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		view := j.engine.View()
		defer view.Close()
		for ; next < end; next++ {
			block, ok := view.Unflushed(j.key(partBlocks, next))
			if !ok {
				break
			}
			if !yield(block, nil) {
				return
			}
		}
		it := view.Iterate(j.key(partBlocks, next), j.key(partBlocks, end), false)
		defer it.Close()
		for ; it.Next() && bytes.Equal(it.Key(), j.key(partBlocks, next)); next++ {
			if !yield(it.Value()) {
				return
			}
		}
		if err := it.Err(); err != nil {
			yield(nil, err)
		}
	}
}

// addBlock appends the records of a block, which they share memory with.
func (p *Page) addBlock(block []byte) (resolved int64, err error) {
	r := codec.Reader{Rest: block}
	readFormat(&r, blockFormat)
	resolved = int64(r.Uvarint())
	for p.End.Block++; len(r.Rest) > 0 && !r.Failed(); {
		flags := r.Byte()
		p.End.Seq++
		record := Record{
			Seq: p.End.Seq, Millis: resolved + int64(r.Uvarint()), Version: hlc.Read(&r),
			Key: r.Bytes(), New: r.BytesOrNil(), Old: r.BytesOrNil(),
			HasOld: flags&flagHasOld != 0, Existed: flags&flagExisted != 0, Expired: flags&flagExpired != 0,
		}
		p.End.Bytes += record.size()
		p.Records = append(p.Records, record)
	}
	return resolved, r.End("journal block")
}
