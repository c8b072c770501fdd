package link

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestLargeBatchesLeaveSmallBuffers(t *testing.T) {
	liveHeap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	largest := make([]byte, 400<<10)
	must.Get(rand.NewChaCha8([32]byte{}).Read(largest))
	s := sample()
	s.Body = bytes.Repeat(largest, maxBody/len(largest))
	c := must.Get(newCompressor())
	defer c.close()

	before := liveHeap()
	for range 4 { // the encoders take turns
		c.pack(&s)
	}
	if kept := liveHeap() - before; kept > 4<<20 {
		t.Errorf("the compressor keeps %d bytes", kept)
	}
	if got := must.Get(c.unpack(c.pack(&s))); !bytes.Equal(got.Body, s.Body) {
		t.Error("a body that is larger than the window has changed")
	}
}
