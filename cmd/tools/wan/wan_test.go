package wan_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/wan"
)

// What is sent while a region is cut off arrives after it is healed, late by
// the delay.
func TestWAN(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	const delay = 20 * time.Millisecond
	w := wan.New(delay)
	defer w.Close()
	at, err := w.Proxy("a", "b", "127.0.0.1:0", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	near, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()

	w.Cut("b")
	begin := time.Now()
	if _, err := near.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	if err := far.SetReadDeadline(begin.Add(3 * delay)); err != nil {
		t.Fatal(err)
	}
	b5 := make([]byte, 5)
	if n, err := far.Read(b5); err == nil {
		t.Fatalf("%d bytes came through a cut", n)
	}
	w.Heal("b")
	if err := far.SetReadDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(far, b5); err != nil || string(b5) != "hello" {
		t.Fatalf("%q, %v", b5, err)
	}
	if _, err := far.Write([]byte("world")); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(near, b5); err != nil || string(b5) != "world" {
		t.Fatalf("%q, %v", b5, err)
	}
	if there, back := w.Moved("a", "b"), w.Moved("b", "a"); there != 5 || back != 5 {
		t.Errorf("%d bytes have moved there and %d back", there, back)
	}
}

// Packets pass where only the way back is cut.
func TestPackets(t *testing.T) {
	far, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	w := wan.New(0)
	defer w.Close()
	at, err := w.ProxyPackets("r/a", "r/b", "127.0.0.1:0", far.LocalAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	near, err := net.Dial("udp", at)
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	w.CutWay("r/b", "r/a")
	if _, err := near.Write([]byte("ping")); err != nil {
		t.Fatal(err)
	}
	if err := far.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	packet := make([]byte, 16)
	if n, _, err := far.ReadFrom(packet); err != nil || string(packet[:n]) != "ping" {
		t.Errorf("%q, %v", packet[:n], err)
	}
}
