package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/bench/wire"
)

type senderFunc func(context.Context) error

func (f senderFunc) send(ctx context.Context) error { return f(ctx) }
func (senderFunc) Interrupt()                       {}

// A node that hangs does not lower the offered rate, and fast rejections do not improve the latency.
func TestOfferedLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := []senderFunc{
			func(context.Context) error { time.Sleep(20 * time.Millisecond); return nil },
			func(context.Context) error { return &wire.StatusError{Status: 400, Body: "#ThrottlingException"} },
			func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
			func(context.Context) error { return errors.New("reset") },
		}
		o := &offeredLoad{rate: 100, timeout: time.Second, nodes: len(nodes), open: func(n int) (sender, error) { return nodes[n], nil }}
		begin := time.Now()
		o.run(t.Context(), 4*time.Second)
		if got, want := o.String(), "100 succeeded, 100 rejected, 100 timed out, 100 failed (first: reset)"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if s, took := o.latency.sample(), time.Since(begin); int(s.P50) != 20 || int(s.P99) != 20 || took > 5*time.Second || o.connections != 103 {
			t.Errorf("%+v after %v on %d connections", s, took, o.connections)
		}
	})
}
