package link

import (
	"cmp"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
	"github.com/roundtabledb/roundtable/storage/codec"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/item"
)

// State is one state of one item, as it travels.
type State struct {
	Version hlc.Version
	// Tombstone says that the item is deleted in this state. Item then has its
	// key attributes and nothing else.
	Tombstone bool
	Item      item.Encoded
	// Saw is what the state had seen of other regions, as package machine has it.
	Saw []byte
	// Metadata is the state's merge metadata, or nil.
	Metadata []byte
}

// Shipment is states of items of one global table, read at one partition of
// the region that ships them. Regions encode and place keys each in their own
// way, so states travel with their key attributes and never with an encoded
// key.
//
// The body is the states, one behind the other:
//
//	flags    1 byte; bit 0: tombstone; bit 1: metadata; the others are 0
//	version  8 bytes of time, big-endian; uvarint n; n bytes of region name
//	item     uvarint n; n bytes: the item in the encoding of storage/item
//	metadata uvarint n; n bytes; only if flagged
//
// A release without attribute-level merge refuses that flag, so it never misreads such a state.
type Shipment struct {
	// Table is the id of the global table.
	Table string
	// Source is the group of the partition.
	Source uint64
	// SourceJoined and TargetJoined are the versions with which the two regions
	// are members of the table, as the sender knows it. A region that left and
	// came back is another member.
	SourceJoined, TargetJoined hlc.Version
	// Turn is the last turn that the partition had begun when the states were read; 0 if
	// the region knows no turns.
	Turn uint64
	// Repair says that the states were found to be missing when the regions were compared.
	Repair bool
	// Priority decides what is sent and merged first.
	Priority flow.Priority
	// Count is the number of states.
	Count int
	// Body is the states, encoded, and Saw what they had seen, as replication.proto says.
	Body, Saw []byte
	// Traces is what some of the states were shipped in, if anybody traces them.
	Traces []trace.Parent
}

const (
	flagTombstone = 1
	flagMetadata  = 2
)

// Add appends a state to the shipment.
func (s *Shipment) Add(st State) {
	var flags byte
	if st.Tombstone {
		flags |= flagTombstone
	}
	if st.Metadata != nil {
		flags |= flagMetadata
	}
	s.Body = append(s.Body, flags)
	s.Body = codec.AppendBytes(st.Version.Append(s.Body), st.Item)
	if st.Metadata != nil {
		s.Body = codec.AppendBytes(s.Body, st.Metadata)
	}
	s.Saw = codec.AppendOptional(s.Saw, st.Saw)
	s.Count++
}

// States decodes the states. They alias the body.
func (s *Shipment) States() ([]State, error) {
	if s.Count < 0 || s.Count > len(s.Body) {
		return nil, fmt.Errorf("replication batch: %d states in %d bytes", s.Count, len(s.Body))
	}
	states := make([]State, 0, s.Count)
	body, saw := codec.Reader{Rest: s.Body}, codec.Reader{Rest: s.Saw}
	for len(body.Rest) > 0 {
		flags := body.Byte()
		if flags&^(flagTombstone|flagMetadata) != 0 {
			body.Fail("unknown flags")
		}
		st := State{Version: hlc.Read(&body), Tombstone: flags&flagTombstone != 0, Item: body.Bytes()}
		if flags&flagMetadata != 0 {
			st.Metadata = body.Bytes()
		}
		if len(saw.Rest) > 0 {
			st.Saw = saw.Optional()
		}
		states = append(states, st)
	}
	if err := cmp.Or(body.Err("replication batch: item state"), saw.Err("replication batch: causal history of an item state")); err != nil {
		return nil, err
	}
	if len(states) != s.Count {
		return nil, fmt.Errorf("replication batch: got %d states, expected %d", len(states), s.Count)
	}
	return states, nil
}
