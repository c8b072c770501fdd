package shard

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage/journal"
)

const (
	// Cycle is the weight of a millisecond in a Position.
	Cycle = 10_000_000
	// minMillis (1970) tells a time from a large event number, and maxMillis (2255) keeps it at 13 digits.
	minMillis, maxMillis = 10_000_000_000, 9_000_000_000_000

	highDigits, lowDigits = 13, 7
)

// Position is the last 20 digits of a sequence number: the event's number, plus Cycle times its
// SequenceMillis. A disk rollback reuses event numbers, but not times, so the records that are written
// after it follow every position that a reader has saved.
type Position struct {
	// High and Low are the quotient and the remainder of a division by Cycle.
	High, Low uint64
}

// PositionOf returns the position in an event's sequence number.
func PositionOf(e *journal.Event) Position { return PositionAt(e.SequenceMillis, e.Seq) }

// PositionAt returns the position of an event number at a time, or without one if millis is 0.
func PositionAt(millis int64, event uint64) Position {
	if millis != 0 {
		millis = min(max(millis, minMillis), maxMillis)
	}
	return Position{High: uint64(millis) + event/Cycle, Low: event % Cycle}
}

// ParsePosition is the inverse of Position.In.
func ParsePosition(p *catalog.Partition, sequenceNumber string) (_ Position, ok bool) {
	digits, ok := strings.CutPrefix(sequenceNumber, prefix(p))
	if !ok || len(digits) != highDigits+lowDigits {
		return Position{}, false
	}
	high, errHigh := strconv.ParseUint(digits[:highDigits], 10, 64)
	low, errLow := strconv.ParseUint(digits[highDigits:], 10, 64)
	return Position{High: high, Low: low}, errHigh == nil && errLow == nil
}

// In returns the sequence number of the position in a partition's shard.
func (x Position) In(p *catalog.Partition) string {
	return fmt.Sprintf("%s%0*d%0*d", prefix(p), highDigits, x.High, lowDigits, x.Low)
}

func prefix(p *catalog.Partition) string { return fmt.Sprintf("1%010d", uint64(p.ShardNumber())) }

// Event returns the event number of a position that has no time.
func (x Position) Event() (_ uint64, ok bool) { return x.High*Cycle + x.Low, x.High < minMillis }

// Compare orders positions like their sequence numbers.
func (x Position) Compare(y Position) int {
	return cmp.Or(cmp.Compare(x.High, y.High), cmp.Compare(x.Low, y.Low))
}
