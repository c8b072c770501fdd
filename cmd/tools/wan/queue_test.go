package wan

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// The relay must not act as a window, or a benchmark of a long link would measure the relay.
func TestBytesInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay, writes, size = 100 * time.Millisecond, 4096, 12 << 10
		w := New(delay)
		defer w.Close()
		sender, in := net.Pipe()
		out, receiver := net.Pipe()
		go func() {
			defer out.Close()
			w.pump(t.Context(), w.open("a", "b"), in, out)
		}()
		go func() {
			defer sender.Close()
			b := make([]byte, size)
			for range writes {
				_, _ = sender.Write(b) // the receiver counts
			}
		}()
		begin := time.Now()
		n, err := io.Copy(io.Discard, receiver)
		if took := time.Since(begin); err != nil || n != writes*size || took != delay {
			t.Errorf("%d bytes arrived in %v with error %v, want %d in %v", n, took, err, writes*size, delay)
		}
	})
}
