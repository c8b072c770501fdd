package shard

import (
	"math"
	"testing"

	"github.com/roundtabledb/roundtable/cluster/catalog"
)

func TestSequenceNumbersRise(t *testing.T) {
	const now = 1_800_000_000_000
	parent, child := &catalog.Partition{Group: 1_700_000_000_000_000}, &catalog.Partition{Group: 1_700_000_000_000_001}
	if got, want := SequenceNumber(parent, 123_456_789), "1170000000000000000000000000123456789"; got != want {
		t.Errorf("a number without a time is %s, want %s as in release 1.0.0", got, want)
	}
	last := SequenceNumber(parent, 0)
	for _, x := range []Position{
		PositionAt(0, 1), PositionAt(0, 1e15), PositionAt(1, 2), PositionAt(now, Cycle-1), PositionAt(now, Cycle),
		PositionAt(now+1000, 1), // after a rollback
		PositionAt(math.MaxInt64, 2), PositionAt(math.MaxInt64, 1e15),
	} {
		number := x.In(parent)
		before, _ := ParsePosition(parent, last)
		if number <= last || len(number) != len(last) || x.Compare(before) <= 0 || number >= SequenceNumber(child, 0) {
			t.Errorf("%s does not lie between %s and the child's start", number, last)
		}
		if got, ok := ParsePosition(parent, number); !ok || got != x {
			t.Errorf("%s is parsed as %v, %t; want %v", number, got, ok, x)
		}
		last = number
	}
	for _, number := range []string{"", last + "0", last[:len(last)-1] + "x", SequenceNumber(child, 1)} {
		if _, ok := ParsePosition(parent, number); ok {
			t.Errorf("%q is accepted", number)
		}
	}
}
