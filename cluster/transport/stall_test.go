package transport_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

// smallPackets delivers nothing from its first large write on, if that happens while on is set.
type smallPackets struct {
	net.Conn
	on      *atomic.Bool
	stalled bool
}

func (c *smallPackets) Write(b []byte) (int, error) {
	if c.stalled = c.stalled || c.on.Load() && len(b) > 8950; c.stalled {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestStalledLaneClosesAllLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		defer c.stop()
		var dropping atomic.Bool
		c.options = func(o *transport.Options) {
			dial := o.Dial
			o.CloseStalled = true
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := dial(ctx, addr)
				return &smallPackets{Conn: conn, on: &dropping}, err
			}
		}
		a := c.add("a", nil)
		c.add("b", func(tr *transport.Transport) {
			handleEcho(tr)
			tr.Handle(echo+1, func(_ cluster.NodeID, _ cluster.GroupID, _ []byte, reply transport.Reply) {
				time.AfterFunc(9*time.Second, func() { reply(nil, nil) })
			})
		})
		if _, err := a.CallWait(background, "b", transport.Data0, echo+1, 1, nil); err != nil {
			t.Errorf("a slow handler: %v", err)
		}
		if err := a.echo(background, "b", "before"); err != nil {
			t.Fatal(err)
		}

		dropping.Store(true)
		began := time.Now()
		_, err := a.CallWait(background, "b", transport.Data0, echo, 1, make([]byte, 20000))
		wantKind(t, "a large request", err, storage.Ambiguous)
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("the stall was noticed after %v", took)
		}
		for range 5 {
			time.Sleep(time.Second)
			wantKind(t, "a small request on another lane", a.echo(background, "b", "small"), storage.Unavailable)
		}

		dropping.Store(false)
		time.Sleep(time.Second)
		if err := a.echo(background, "b", "afterwards"); err != nil {
			t.Error(err)
		}
	})
}
