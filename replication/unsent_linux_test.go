package replication

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// The peer reads nothing, so whatever the socket accepts beyond the peer's buffer is unsent.
func TestSocketTakesLittleUnsentData(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	links := linkSet{config: &Config{Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}}}
	conn, err := links.connect(t.Context(), "eu", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if n, err := conn.Write(make([]byte, 8<<20)); !errors.Is(err, os.ErrDeadlineExceeded) || n > 1<<20 {
		t.Errorf("the socket took %d bytes: %v", n, err)
	}
}
