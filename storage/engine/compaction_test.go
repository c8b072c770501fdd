package engine

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// A queue, such as a stream, appends at one end and deletes at the other. Its store is never idle,
// so only the ordinary compactions can free the space.
func TestBusyQueueDoesNotGrow(t *testing.T) {
	const valueBytes, live, perRound, rounds = 1000, 12_000, 1000, 40
	key := func(i int) []byte { return fmt.Appendf(nil, "%012d", i) }
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := openOn(t, newDisk(1<<40), Options{Dir: dir, memtable: 1 << 20, baseLevel: 1 << 20, Sync: func(string) error { return nil }})
		defer mustClose(t, e)
		for round := range rounds {
			var b Batch
			for i := round * perRound; i < (round+1)*perRound; i++ {
				b.Put(key(i), make([]byte, valueBytes))
				if i >= live {
					b.Delete(key(i - live))
				}
			}
			if err := e.Commit(&b); err != nil {
				t.Fatal(err)
			}
			checkpoint(t, e)
			time.Sleep(compactionPoll)
		}
		var size int64
		for _, l := range e.db.Levels() {
			size += l.Size
		}
		if size > 2*live*valueBytes {
			t.Errorf("%d MB of live data take %d MB", live*valueBytes/1_000_000, size/1_000_000)
		}
	})
}
