package wan

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestRemovingADelayReleasesBytesInFlight(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	w := New(0)
	defer w.Close()
	w.DelayWay("a", "b", time.Hour)
	near := w.Dial("a/1", "b/1", l.Addr().String())
	defer near.Close()
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	if _, err := near.Write([]byte("x")); err != nil {
		t.Fatal(err)
	}
	read := func(timeout time.Duration) error {
		_ = far.SetReadDeadline(time.Now().Add(timeout))
		_, err := io.ReadFull(far, make([]byte, 1))
		return err
	}
	if read(20*time.Millisecond) == nil {
		t.Fatal("the byte was not delayed")
	}
	w.DelayWay("a", "b", 0)
	if err := read(time.Minute); err != nil {
		t.Fatal(err)
	}
}

func TestAbandonedDialEndsDuringACut(t *testing.T) {
	w := New(0)
	defer w.Close()
	w.open("a", "b")
	w.Cut("a")
	_ = w.Dial("a", "b", "127.0.0.1:0").Close()
	w.serves.Wait() // it would hang
}
