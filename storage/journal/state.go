package journal

import (
	"errors"
	"slices"

	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// State describes a partition's change journal. It is identical on all peers that have applied the
// same entries. Copies share memory, so it is read-only.
type State struct {
	Group uint64
	// ClockFloor is a lower bound of the commit clock, which otherwise follows the partition clock.
	ClockFloor int64
	// DiscardedClock is a value of the partition clock that was far ahead, and is not followed.
	DiscardedClock int64
	// Resolved is below the commit time of every record after End. It advances while there are consumers.
	Resolved int64
	// FirstBlock is the oldest block that is stored, and End follows the newest.
	FirstBlock uint64
	End        command.JournalOffset

	// Revision is the last value given to a Consumer.Revision.
	Revision  uint64
	Consumers []Consumer
	// Epochs lists the latest Raft terms that added records, oldest first.
	Epochs []Epoch
	// Parent is the group whose split created this one. Children is set once this one has split.
	Parent   uint64
	Children [2]uint64
}

// Consumer is a registered reader of the change journal.
type Consumer struct {
	Region, Name string
	// State is opaque. It is committed together with Cursor and Resolved.
	State     []byte
	OldImages bool
	// Inherited is set from a split until the cursor first advances in the child. Drained is set
	// once the consumer has finished the journal of a retired partition.
	Inherited, Drained bool
	// Gap is set from when the backlog is dropped until the cursor next advances. The dropped records
	// have commit times above Resolved, up to GapUntil.
	Gap      command.GapReason
	GapUntil int64
	// Since is the commit clock at registration, and Flush the resolved time that a caller waits for.
	Since, Resolved, Flush int64
	MaxBacklog             uint64
	// Revision changes whenever Cursor is set.
	Revision uint64
	Cursor   command.JournalOffset
	// Attributes, if set, are all that it reads of an item. While every consumer has them, and OldImages, the images have
	// no others, and a write that changes none of them is not recorded.
	Attributes []string
}

// Epoch is the records of one Raft term. A forced recovery can reuse a term number, so ID is the
// timestamp of the entry with the first record.
type Epoch struct {
	ID       uint64 `json:"ID"`
	Term     uint64 `json:"Term"`
	FirstSeq uint64 `json:"FirstSeq"`
}

// Position identifies a record in one history of a partition. Seq 0 precedes all records.
type Position struct {
	Group uint64 `json:"group"`
	Epoch uint64 `json:"epoch"`
	Seq   uint64 `json:"seq"`
}

// Position returns the position of a record.
func (s *State) Position(seq uint64) Position {
	for _, e := range slices.Backward(s.Epochs) {
		if e.FirstSeq <= seq {
			return Position{Group: s.Group, Epoch: e.ID, Seq: seq}
		}
	}
	return Position{Group: s.Group, Seq: seq}
}

// Contains reports whether p is in the journal's history, trimmed or not. It is also false if p's
// epoch has been forgotten since.
func (s *State) Contains(p Position) bool { return p.Seq <= s.End.Seq && s.Position(p.Seq) == p }

// Consumer returns a consumer, or nil.
func (s *State) Consumer(region, name string) *Consumer {
	for i := range s.Consumers {
		if c := &s.Consumers[i]; c.Name == name && c.Region == region {
			return c
		}
	}
	return nil
}

// Backlog returns the size of the records after a consumer's cursor.
func (s *State) Backlog(c *Consumer) int64 { return int64(s.End.Bytes - c.Cursor.Bytes) }

// OldImages reports whether any consumer wants old images.
func (s *State) OldImages() bool {
	for i := range s.Consumers {
		if s.Consumers[i].OldImages {
			return true
		}
	}
	return false
}

// Consumed returns how many stored blocks no consumer needs.
func (s *State) Consumed() uint64 { return s.needed().Block - s.FirstBlock }

// needed returns the earliest cursor, or the end.
func (s *State) needed() command.JournalOffset {
	needed := s.End
	for i := range s.Consumers {
		if cursor := s.Consumers[i].Cursor; cursor.Block < needed.Block {
			needed = cursor
		}
	}
	return needed
}

// A State is stored in two parts, because its counters change with every entry and the rest rarely.
// Each part is stateFormat followed by the fields in declaration order. Numbers are uvarints, and
// strings and lists are preceded by their length. Parent and Children are left out if all are 0, and
// so are Attributes if there are none. Blocks are the third part.
const (
	stateFormat = 1

	partCounters  = 0
	partConsumers = 1
	partBlocks    = 2
)

// The flags of a consumer share one byte.
const (
	consumerOldImages = 1 << iota
	consumerInherited
	consumerDrained
	consumerAttributes
)

func (s *State) appendCounters(dst []byte) []byte {
	return s.End.Append(codec.AppendUvarints(append(dst, stateFormat), uint64(s.ClockFloor), uint64(s.DiscardedClock), uint64(s.Resolved), s.FirstBlock))
}

func (s *State) readCounters(r *codec.Reader) {
	readFormat(r, stateFormat)
	s.ClockFloor, s.DiscardedClock, s.Resolved = int64(r.Uvarint()), int64(r.Uvarint()), int64(r.Uvarint())
	s.FirstBlock, s.End = r.Uvarint(), command.ReadJournalOffset(r)
}

func (s *State) appendConsumers(dst []byte) []byte {
	dst = codec.AppendUvarints(append(dst, stateFormat), s.Revision, uint64(len(s.Consumers)))
	for _, c := range s.Consumers {
		dst = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, c.Region), c.Name), c.State)
		flags := flagIf(c.OldImages, consumerOldImages) | flagIf(c.Inherited, consumerInherited) | flagIf(c.Drained, consumerDrained)
		dst = append(dst, flags|flagIf(len(c.Attributes) > 0, consumerAttributes), byte(c.Gap))
		dst = codec.AppendUvarints(dst, uint64(c.GapUntil), uint64(c.Since), uint64(c.Resolved), uint64(c.Flush), c.MaxBacklog, c.Revision)
		if dst = c.Cursor.Append(dst); len(c.Attributes) > 0 {
			dst = command.AppendAttributes(dst, c.Attributes)
		}
	}
	dst = codec.AppendUvarints(dst, uint64(len(s.Epochs)))
	for _, e := range s.Epochs {
		dst = codec.AppendUvarints(dst, e.ID, e.Term, e.FirstSeq)
	}
	if s.Parent != 0 || s.Retired() {
		dst = codec.AppendUvarints(dst, s.Parent, s.Children[0], s.Children[1])
	}
	return dst
}

func (s *State) readConsumers(r *codec.Reader) {
	readFormat(r, stateFormat)
	s.Revision = r.Uvarint()
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		c := Consumer{Region: string(r.Bytes()), Name: string(r.Bytes()), State: r.BytesOrNil()}
		flags := r.Byte()
		c.OldImages, c.Inherited, c.Drained = flags&consumerOldImages != 0, flags&consumerInherited != 0, flags&consumerDrained != 0
		c.Gap, c.GapUntil = command.GapReason(r.Byte()), int64(r.Uvarint())
		c.Since, c.Resolved, c.Flush = int64(r.Uvarint()), int64(r.Uvarint()), int64(r.Uvarint())
		c.MaxBacklog, c.Revision, c.Cursor = r.Uvarint(), r.Uvarint(), command.ReadJournalOffset(r)
		if flags&consumerAttributes != 0 {
			c.Attributes = command.ReadAttributes(r)
		}
		if c.Gap > command.GapRollback {
			r.Fail("unknown gap reason")
		}
		s.Consumers = append(s.Consumers, c)
	}
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		s.Epochs = append(s.Epochs, Epoch{ID: r.Uvarint(), Term: r.Uvarint(), FirstSeq: r.Uvarint()})
	}
	if len(r.Rest) > 0 {
		s.Parent, s.Children = r.Uvarint(), [2]uint64{r.Uvarint(), r.Uvarint()}
	}
}

// Append encodes s for another node.
func (s *State) Append(dst []byte) []byte {
	return s.appendConsumers(s.appendCounters(codec.AppendUvarints(dst, s.Group)))
}

// DecodeState reads what Append wrote. The result shares memory with b.
func DecodeState(b []byte) (*State, error) {
	r := codec.Reader{Rest: b}
	s := &State{Group: r.Uvarint()}
	s.readCounters(&r)
	s.readConsumers(&r)
	return s, r.End("journal state")
}

func (j *Journal) loadState(view *engine.View) (State, error) {
	s := State{Group: j.group}
	for part, read := range [...]func(*codec.Reader){partCounters: s.readCounters, partConsumers: s.readConsumers} {
		b, err := view.Get(j.key(byte(part), 0))
		if errors.Is(err, engine.ErrNotFound) {
			break
		}
		if err != nil {
			return State{}, err
		}
		r := codec.Reader{Rest: b}
		read(&r)
		if err := r.End("journal state"); err != nil {
			return State{}, err
		}
	}
	return s, nil
}

func (j *Journal) key(part byte, number uint64) []byte {
	return layout.JournalKey(j.ks, j.group, part, number)
}

func readFormat(r *codec.Reader, want byte) {
	if r.Byte() != want {
		r.Fail("unknown format")
	}
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}
