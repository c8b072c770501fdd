package simnet_test

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
)

func expectStall(t *testing.T, from, to net.Conn, bytes int) {
	t.Helper()
	if _, err := from.Write(make([]byte, bytes)); err != nil {
		t.Fatal(err)
	}
	to.SetReadDeadline(time.Now().Add(time.Minute))
	defer to.SetReadDeadline(time.Time{})
	if n, err := to.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("read %d bytes, %v; want a timeout", n, err)
	}
}

func TestDropLargePackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simnet.New(1)
		n.Drop("a", "b", 1401)
		p := connect(t, n)
		defer p.close()
		arrival(t, p.a, p.b)
		expectStall(t, p.a, p.b, 1401)
		expectStall(t, p.a, p.b, 1)
		arrival(t, p.b, p.a)
		p.a.Close()
		if p.b.(interface{ HungUp() bool }).HungUp() {
			t.Error("the close has overtaken the data")
		}
		n.Restore("a", "b")
		if all, err := io.ReadAll(p.b); len(all) != 1402 || err != nil {
			t.Errorf("read %d bytes, %v", len(all), err)
		}
	})
}

func TestDropBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simnet.New(1)
		p := connect(t, n)
		defer p.close()
		n.Drop("a", "b", 0)
		time.AfterFunc(7*time.Second, func() { n.Restore("a", "b") })
		if d := arrival(t, p.a, p.b); d != 12600*time.Millisecond {
			t.Errorf("arrived after %v, want the sixth retransmission", d)
		}
	})
}

func TestDropOneWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := simnet.New(1)
		p := connect(t, n)
		defer p.close()
		n.Drop("b", "a", 0)
		_, there := n.Link("a", "b")
		if _, back := n.Link("b", "a"); !there || back {
			t.Errorf("datagrams pass there: %t, back: %t", there, back)
		}
		arrival(t, p.a, p.b)
		time.Sleep(time.Second)
		expectStall(t, p.a, p.b, 1)

		begin := time.Now()
		time.AfterFunc(2500*time.Millisecond, func() { n.Restore("b", "a") })
		if _, err := n.Dial(t.Context(), "a", "b:1"); err != nil || time.Since(begin) != 3*time.Second {
			t.Errorf("dialing took %v: %v", time.Since(begin), err)
		}
	})
}
