package wan_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/wan"
	"github.com/roundtabledb/roundtable/e2e/must"
)

func TestMTUStallsOnlyLargeWrites(t *testing.T) {
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	w := wan.New(0)
	defer w.Close()
	send := func(bytes int) net.Conn {
		near := w.Dial("a", "b", l.Addr().String())
		far := must.Get(l.Accept())
		t.Cleanup(func() { near.Close(); far.Close() })
		w.SetMTU("a", "b", 100)
		must.Get(near.Write(make([]byte, bytes)))
		must.Succeed(t, far.SetReadDeadline(time.Now().Add(time.Minute)))
		return far
	}
	large, small := send(101), send(100)
	must.Get(io.ReadFull(small, make([]byte, 100)))
	if moved := w.Moved("a", "b"); moved != 100 {
		t.Errorf("%d bytes have passed, want 100", moved)
	}
	w.SetMTU("a", "b", 0)
	must.Get(io.ReadFull(large, make([]byte, 101)))
}
