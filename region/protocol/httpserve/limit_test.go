package httpserve_test

import (
	"bufio"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
	"github.com/roundtabledb/roundtable/region/protocol/httpserve"
)

// limitedWorld allows three connections. Requests block until the test releases them.
func limitedWorld(t *testing.T) (w *world, letGo chan struct{}) {
	t.Helper()
	letGo = make(chan struct{})
	w = &world{t: t, network: simnet.New(1), served: make(chan error, 1)}
	l, err := w.network.Listen("server:1")
	if err != nil {
		t.Fatal(err)
	}
	w.server = httpserve.New(settings(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Do") == "wait" {
			<-letGo
		}
	})))
	w.server.MaxConns(3)
	go func() { w.served <- w.server.Serve(l) }()
	return w, letGo
}

const waits = "POST / HTTP/1.1\r\nHost: a\r\nDo: wait\r\nContent-Length: 0\r\n\r\n"

// TestMaxConns checks that a connection beyond the limit replaces the one that has been idle longest, whichever
// server owns that.
func TestMaxConns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, letGo := limitedWorld(t)
		defer w.close()
		busy, lent, idle := w.dial(), w.dial(), w.dial()
		busy.send(t, waits)
		lent.send(t, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		lent.answer(t)
		time.Sleep(2500 * time.Millisecond)
		idle.send(t, sdk)
		idle.answer(t)
		time.Sleep(2500 * time.Millisecond)

		first := w.dial()
		first.send(t, sdk)
		first.answer(t)
		lent.ended(t, 0, 0)
		time.Sleep(2500 * time.Millisecond)
		second := w.dial()
		idle.ended(t, 0, 0)
		time.Sleep(2500 * time.Millisecond)
		w.dial().send(t, waits)
		first.ended(t, 0, 0)
		second.send(t, waits)
		synctest.Wait()

		// All have a request now. A newcomer waits until one is answered, and takes its
		// place.
		late := w.dial()
		late.send(t, sdk)
		synctest.Wait()
		letGo <- struct{}{}
		late.answer(t)
		close(letGo)
	})
}

// TestMaxConnsWhileClosing: a server that is full can be closed.
func TestMaxConnsWhileClosing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, letGo := limitedWorld(t)
		for range 3 {
			w.dial().send(t, waits)
		}
		synctest.Wait()
		late := w.dial()
		synctest.Wait()
		time.AfterFunc(time.Second, func() { close(letGo) })
		w.close()
		if _, err := io.ReadAll(late); err != nil {
			t.Error(err)
		}
	})
}

// At the limit, a connection in use ends only with a response that says so.
func TestMaxConnsKeepsBusyConnections(t *testing.T) {
	for _, request := range []string{sdk, "GET / HTTP/1.1\r\nHost: a\r\n\r\n"} {
		synctest.Test(t, func(t *testing.T) {
			w, _ := limitedWorld(t)
			defer w.close()
			const clients = 6
			results := make(chan error)
			for range clients {
				c := w.dial()
				go func() { results <- repeatRequest(c, request) }()
			}
			start := time.Now()
			for range clients {
				if err := <-results; err != nil {
					t.Error(err)
				}
			}
			var m httpserve.Monitor
			m.Add(w.server)
			if s, took := m.Stats(), time.Since(start); s.Waited == 0 || s.Limit != 3 || took > 7*time.Second {
				t.Errorf("%+v after %v", s, took)
			}
		})
	}
}

// repeatRequest uses a connection for five seconds, or until a response closes it.
func repeatRequest(c io.ReadWriter, request string) error {
	r := bufio.NewReader(c)
	for range 50 {
		if _, err := io.WriteString(c, request); err != nil {
			return err
		}
		response, err := http.ReadResponse(r, nil)
		if err != nil || response.Close {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}
