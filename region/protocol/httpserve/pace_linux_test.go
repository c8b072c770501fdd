package httpserve

import (
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"
)

var hasty, other = netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")

// pacing drives a pacedListener step by step, so that no result depends on the speed of the machine.
type pacing struct {
	*testing.T
	*pacedListener
	saturated bool
	open      int
}

func newPacing(t *testing.T) *pacing {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &pacing{T: t, saturated: true}
	p.pacedListener = New(&http.Server{}).Pace(l, 1, func() bool { return p.saturated }).(*pacedListener)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// giveUp counts timeouts, which do not decay.
func (p *pacing) giveUp(addr netip.Addr, clients int) {
	t := &p.server.timeouts
	if t.counts == nil {
		t.counts, t.halved = map[netip.Addr]int{}, time.Now().Add(time.Hour)
	}
	for range clients {
		t.add(addr)
	}
}

// dial sends one byte that identifies the connection, and waits until the listener has collected it.
func (p *pacing) dial(from netip.Addr, id byte) net.Conn {
	p.Helper()
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: from.AsSlice()}}).Dial("tcp", p.Addr().String())
	if err == nil {
		p.Cleanup(func() { _ = c.Close() })
		_, err = c.Write([]byte{id})
	}
	collected := func() int { return int(p.server.delayed.Load()) + len(p.ready) }
	for before := collected(); err == nil && collected() == before; {
		err = p.raw.Control(func(fd uintptr) { p.collect(int(fd), p.open) })
	}
	if err != nil {
		p.Fatal(err)
	}
	return c
}

// hangUp closes a delayed connection, and waits until the kernel has told the server's end.
func (p *pacing) hangUp(c net.Conn, index int) {
	for _ = c.Close(); !hungUp(uintptr(p.delayed[index].fd)); {
		time.Sleep(time.Millisecond)
	}
}

// started returns the IDs of the connections that start within so many turns.
func (p *pacing) started(turns int) (ids []byte) {
	for p.starts = float64(turns); ; {
		p.tookNewest = time.Now().Add(time.Hour)
		fd, _ := p.take()
		if fd < 0 {
			return ids
		}
		id := make([]byte, 1)
		_ = syscall.SetNonblock(fd, false)
		_, err := syscall.Read(fd, id)
		if err = errors.Join(err, syscall.Close(fd)); err != nil {
			p.Fatal(err)
		}
		ids = append(ids, id[0])
	}
}

func (p *pacing) expect(turns int, want ...byte) {
	p.Helper()
	if got := p.started(turns); !slices.Equal(got, want) {
		p.Errorf("started %v in %d turns, want %v", got, turns, want)
	}
}

func TestPacingNeedsSaturationAndManyTimeouts(t *testing.T) {
	p := newPacing(t)
	check := func(when string, want bool) {
		if _, got := p.take(); got != want {
			t.Errorf("%s: pacing is %t", when, got)
		}
	}
	p.giveUp(hasty, 3)
	check("after a few timeouts", false)
	p.giveUp(hasty, 2*manyTimeouts)
	check("after many timeouts", true)
	p.saturated = false
	check("once the CPUs are idle", false)
	p.saturated = true
	p.server.timeouts.halved = time.Now().Add(-2 * time.Second)
	check("once the timeouts have ended", false)
}

func TestPacingSparesOtherAddresses(t *testing.T) {
	p := newPacing(t)
	p.giveUp(hasty, 2*manyTimeouts)
	for id := range byte(10) {
		p.dial(hasty, id)
	}
	p.dial(other, 100)
	p.dial(other, 101)
	p.expect(0, 100, 101)

	p.giveUp(other, 5)
	p.dial(other, 102)
	p.expect(0, 102)

	p.giveUp(other, 2*manyTimeouts)
	p.dial(other, 103)
	p.expect(2, 0, 1)
	p.starts, p.tookNewest = 1, time.Time{}
	if fd, _ := p.take(); syscall.Close(fd) != nil || p.delayed[len(p.delayed)-1].from != hasty {
		t.Error("the newest connection got no turn")
	}
	var m Monitor
	if m.Add(p.server); m.Stats().Paced != 11 {
		t.Errorf("got the statistics %+v", m.Stats())
	}
}

func TestPacingStartsTheNewestAndThePatient(t *testing.T) {
	p := newPacing(t)
	p.giveUp(hasty, 2*manyTimeouts)
	var conns []net.Conn
	for id := range byte(6) {
		conns = append(conns, p.dial(hasty, id))
	}
	// The first two have waited for an hour, and one has given up. The other is about to.
	p.delayed[0].since, p.delayed[1].since = time.Now().Add(-time.Hour), time.Now().Add(-time.Hour)
	p.hangUp(conns[0], 0)
	p.expect(2, 5, 4)
	p.delayed[0].since = time.Now().Add(-2 * time.Hour)
	p.expect(10, 1, 3, 2)
	if n := len(p.delayed); n != 0 {
		t.Errorf("%d connections are left", n)
	}
}

func TestPacingRateFollowsTheWaste(t *testing.T) {
	p := newPacing(t)
	// after returns the rate once a share of the starts has timed out for ten seconds, half a second later each.
	after := func(share float64) float64 {
		var starts []float64
		for wasted := 0.0; len(starts) < 400; starts = append(starts, p.rate*paceTick.Seconds()) {
			if len(starts) >= 20 {
				wasted += share * starts[len(starts)-20]
			}
			p.server.timeouts.wasted.Store(int64(wasted))
			wasted -= float64(int64(wasted))
			p.adjustLocked(paceTick)
		}
		return p.rate
	}
	for _, c := range []struct {
		saturated   bool
		share, want float64
	}{{true, 1, wastedRate}, {true, 0.1, 10 * wastedRate}, {true, 10, minRate}, {true, 0, maxRate}, {false, 1, maxRate}} {
		if p.saturated = c.saturated; math.Abs(after(c.share)/c.want-1) > 0.1 {
			t.Errorf("%+v: %.0f starts a second", c, p.rate)
		}
	}
}

func TestPacingClosesNothingThatWaitsForServedConnections(t *testing.T) {
	p := newPacing(t)
	p.server.MaxConns(16)
	p.giveUp(hasty, 2*manyTimeouts)
	p.open = 16
	for id := range byte(3) {
		p.dial(hasty, id)
		p.delayed[id].since = time.Now().Add(-time.Hour)
	}
	p.swept = time.Time{}
	_ = p.raw.Control(func(fd uintptr) { p.collect(int(fd), p.open) })
	p.expect(3, 0, 1, 2)
}

func TestPacingKeepsTheConnectionLimit(t *testing.T) {
	p := newPacing(t)
	p.server.MaxConns(3)
	p.giveUp(hasty, 2*manyTimeouts)
	oldest, gone := p.dial(hasty, 0), p.dial(hasty, 1)
	p.dial(hasty, 2)
	p.hangUp(gone, 1)
	p.swept = time.Time{}
	p.dial(hasty, 3)

	for i := range p.delayed {
		p.delayed[i].since = time.Now().Add(time.Hour)
	}
	p.delayed[0].since, p.swept = time.Now().Add(-time.Second), time.Time{}
	p.dial(other, 4)
	if _, err := oldest.Read(make([]byte, 1)); err == nil {
		t.Error("the oldest connection is still open")
	}
	p.expect(0, 4)
	if n := len(p.delayed); n != 2 {
		t.Errorf("%d connections are delayed, want 2", n)
	}
}

func TestCloseEndsDelayedConnections(t *testing.T) {
	p := newPacing(t)
	p.giveUp(hasty, 2*manyTimeouts)
	conns := []net.Conn{p.dial(hasty, 0), p.dial(other, 1)}
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range conns {
		if _, err := c.Read(make([]byte, 1)); err == nil {
			t.Error("a connection is still open")
		}
	}
	if _, err := p.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Accept: %v", err)
	}
}

// A connection that was reset has no remote address, which handlers rely on.
func TestPacingSkipsResetConnections(t *testing.T) {
	p := newPacing(t)
	p.giveUp(hasty, 2*manyTimeouts)
	reset, next := p.dial(other, 0), p.dial(other, 1)
	_ = reset.(*net.TCPConn).SetLinger(0)
	for _ = reset.Close(); !hungUp(uintptr(p.ready[0].fd)); {
		time.Sleep(time.Millisecond)
	}
	c, err := p.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.RemoteAddr() == nil || c.RemoteAddr().String() != next.LocalAddr().String() {
		t.Errorf("started the connection from %v", c.RemoteAddr())
	}
}

func TestPacingForgetsOldWaste(t *testing.T) {
	p := newPacing(t)
	p.server.timeouts.wasted.Store(1e6)
	_ = p.raw.Control(func(fd uintptr) { p.collect(int(fd), 0) })
	if p.rate < firstRate {
		t.Errorf("pacing begins with %.0f starts a second", p.rate)
	}
}

// The server learns of the timeouts by itself, from both kinds of connection, and still answers a patient client.
func TestPacedServer(t *testing.T) {
	for name, request := range map[string]string{
		"plain": "POST / HTTP/1.1\r\nHost: a\r\nDo: wait\r\nContent-Length: 0\r\n\r\n",
		"lent":  "GET / HTTP/1.1\r\nHost: a\r\nDo: wait\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			s := New(&http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				for r.Header.Get("Do") == "wait" && !Disconnected(r.Context()) {
					time.Sleep(time.Millisecond)
				}
				_, _ = io.WriteString(w, "ok")
			})})
			l = s.Pace(l, 1, func() bool { return true })
			var serving sync.WaitGroup
			serving.Go(func() { _ = s.Serve(l) })
			defer serving.Wait()
			defer s.Close()
			for s.delayed.Load() == 0 {
				c, err := net.Dial("tcp", l.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				_, _ = io.WriteString(c, request)
				_ = c.Close()
				time.Sleep(time.Millisecond)
			}
			response, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + l.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if body, err := io.ReadAll(response.Body); err != nil || string(body) != "ok" {
				t.Errorf("got %q, %v", body, err)
			}
		})
	}
}
