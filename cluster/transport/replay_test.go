package transport

import (
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
)

// refuseStreams is an HTTP/2 server that answers data with REFUSED_STREAM, which gRPC may retry whatever its
// settings. It returns the number of streams once the connection is closed.
func refuseStreams(l net.Listener) (streams int) {
	const prefaceBytes, data, headers, reset, settings, refusedStream = 24, 0, 1, 3, 4, 7
	c, err := l.Accept()
	if err != nil {
		return 0
	}
	defer c.Close()
	_, _ = io.CopyN(io.Discard, c, prefaceBytes)
	_, _ = c.Write([]byte{0, 0, 0, settings, 0, 0, 0, 0, 0})
	for frame := make([]byte, 9); ; {
		if _, err := io.ReadFull(c, frame); err != nil {
			return streams
		}
		_, _ = io.CopyN(io.Discard, c, int64(frame[0])<<16|int64(frame[1])<<8|int64(frame[2]))
		switch frame[3] {
		case headers:
			streams++
		case data:
			_, _ = c.Write(slices.Concat([]byte{0, 0, 4, reset, 0}, frame[5:], []byte{0, 0, 0, refusedStream}))
		}
	}
}

func TestRefusedStreamIsNotReplayed(t *testing.T) { synctest.Test(t, testRefusedStream) }

func testRefusedStream(t *testing.T) {
	const address = "b:7000"
	network := simnet.New(1)
	server, streams := must.Get(network.Listen(address)), make(chan int, 1)
	defer server.Close()
	go func() { streams <- refuseStreams(server) }()
	from := New(Options{
		Self: "a", Resolve: func(cluster.NodeID) (string, bool) { return address, true },
		Dial: network.Dialer("a"),
	})
	defer from.Close()
	conn := must.Get(from.dial(address))
	stream := must.Get((&link{t: from}).open(t.Context(), func() {}, conn))
	if _, err := stream.Recv(); err == nil {
		t.Error("the stream was not refused")
	}
	must.Succeed(t, conn.Close())
	if n := <-streams; n != 1 {
		t.Errorf("the stream was opened %d times", n)
	}
}
