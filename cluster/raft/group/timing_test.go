package group

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// manualLog leaves it to the test to say when entries are durable.
type manualLog struct {
	Log
	tell func()
}

func (*manualLog) StoreLogsAhead([]*raft.Log) error { return nil }

func (l *manualLog) Durable(_ uint64, tell func()) bool {
	l.tell = tell
	return false
}

func TestTimingsOfPipelinedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var times timings
		times.init()
		log, start := new(manualLog), time.Now()
		at := func(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }
		// The indexes wrap around the ring.
		first, second := []*raft.Log{{Index: uint64(len(times.entries) - 1)}}, []*raft.Log{{Index: uint64(len(times.entries))}}
		for _, entries := range [][]*raft.Log{first, second} {
			if err := times.store(log, entries, true); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		log.tell()
		if got := times.of(first[0].Index); got != (Timing{}) {
			t.Errorf("an entry that was not applied has the times %v", got)
		}
		times.applied(first, at(5), time.Millisecond)
		times.applied(second, at(7), time.Millisecond) // before the log's callback
		for index, want := range map[uint64]Timing{
			first[0].Index:  {at(0), at(2), at(5), at(6)},
			second[0].Index: {at(1), at(7), at(7), at(8)},
			0:               {},
		} {
			if got := times.of(index); got != want {
				t.Errorf("entry %d: got %v, want %v", index, got, want)
			}
		}
	})
}

func TestTimingsDoNotAllocate(t *testing.T) {
	var times timings
	times.init()
	log, entries := new(manualLog), []*raft.Log{{Index: 1}}
	if n := testing.AllocsPerRun(100, func() {
		_ = times.store(log, entries, true)
		log.tell()
		times.applied(entries, time.Now(), time.Millisecond)
		times.of(1)
	}); n != 0 {
		t.Errorf("%v allocations for an entry", n)
	}
}
