package dispatch

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/cluster/raft/host"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/cluster/transport/errcode"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

func TestServingWithoutMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Dispatcher{responder: Responder{transport: transport.New(transport.Options{Self: "a"}), memory: budget.NewServing(1 << 20)}}
		defer d.responder.transport.Close()
		read := func(size int) (result error) {
			d.responder.Respond(t.Context(), "b", func(_ []byte, err error) { result = err }, func(context.Context) (func() []byte, int, error) {
				return func() []byte { return make([]byte, size) }, size, nil
			})
			return result
		}
		wantRefusal := func(err error) {
			t.Helper()
			if !retryable(err) || !errors.Is(err, errcode.NoMemory) {
				t.Errorf("got %v, want a retryable refusal", err)
			}
		}
		other := budget.Reservation{Pool: d.responder.memory.Replies}
		other.Set(1 << 20)
		wantRefusal(read(400 << 10))
		small := read(1 << 10)
		time.AfterFunc(time.Second, other.Release)
		if err := errors.Join(small, read(400<<10)); err != nil {
			t.Error(err)
		}
		var reply transport.Reply
		put := encoded(command.Put, 400<<10)
		d.responder.reserveCommand(t.Context(), put, func([]byte, error) {}, func(r transport.Reply) { reply = r })
		d.responder.reserveCommand(t.Context(), put, func(_ []byte, err error) { wantRefusal(err) }, nil)
		d.Close()
		reply(nil, nil)
		if s := budget.StatsOf(d.responder.memory.Replies, d.responder.memory.Commands); s.Reserved != 0 || s.Rejected != 2 {
			t.Errorf("afterwards: %+v", s)
		}
	})
}

func TestFullReadPoolThrottlesAllButTheControlPlane(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Dispatcher{responder: Responder{memory: budget.NewServing(1 << 20)}}
		(&budget.Reservation{Pool: d.responder.memory.Reads}).Set(1 << 20)
		d.ExemptSystemTable(func(id cluster.GroupID) bool { return id == 8 })
		p := machinetest.New(t, layout.Meta{Group: 7}, "here")
		for id, want := range map[cluster.GroupID]error{7: budget.ErrBusy, 8: nil, cluster.CatalogGroup: nil} {
			_, err := budget.Read(t.Context(), new(budget.Account), func() (layout.Record, int, error) {
				stored, err := d.localGet(t.Context(), id, p, []byte("key"))
				return stored, 0, err
			})
			if !errors.Is(err, want) {
				t.Errorf("group %v: got %v, want %v", id, err, want)
			}
		}
	})
}

func encoded(kind command.Kind, size int) []byte {
	return append([]byte{byte(kind)}, make([]byte, size-1)...)
}

func TestFullCommandPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Dispatcher{host: new(host.Host), responder: Responder{memory: budget.NewServing(1 << 20)}}
		send := func(kind command.Kind, size int) chan error {
			done := make(chan error, 1)
			d.responder.reserveCommand(t.Context(), encoded(kind, size), func(_ []byte, err error) { done <- err }, func(r transport.Reply) { r(nil, nil) })
			return done
		}
		clients := budget.Reservation{Pool: d.responder.memory.Commands}
		clients.Set(1 << 20)
		for _, kind := range []command.Kind{command.Merge, command.UpdateIndex, command.Commit, command.Import, command.Load} {
			if err := <-send(kind, 400<<10); err != nil {
				t.Errorf("internal command %v: %v", kind, err)
			}
		}
		d.serveExecute(t.Context(), "b", 7, encoded(command.Put, 400<<10), func(reply []byte, err error) {
			if err != nil || reply[0] != replyNotLeader {
				t.Errorf("got %v, %v, want a redirect", reply, err)
			}
		})
		first, refusal, large := send(command.Put, 200<<10), <-send(command.Put, 200<<10), send(command.Put, 4<<20)
		clients.Release()
		if err := errors.Join(<-first, <-large); err != nil {
			t.Errorf("queued commands: %v", err)
		}
		for _, doubt := range []bool{false, true} {
			c := call{doubt: doubt, answer: answer{err: refusal}}
			if err := budget.WriteError(c.failure()); errors.Is(err, budget.ErrBusy) == doubt {
				t.Errorf("refusal with doubt %v: %v", doubt, err)
			}
		}
	})
}

func TestBusyPeerDoesNotCauseStaleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Dispatcher{host: new(host.Host), responder: Responder{memory: budget.NewServing(1 << 20)}}
		defer d.Close()
		clients := budget.Reservation{Pool: d.responder.memory.Reads}
		clients.Set(1 << 20)
		time.AfterFunc(2*time.Second, clients.Release)
		search := func(try attempt) *call {
			return d.search(t.Context(), &call{target: Target{Group: 7}, anyPeer: true, body: []byte{0}}, try)
		}
		c := search(func(c *call, done chan<- answer) {
			d.responder.serving.Go(func() {
				_, err := readStore(servingContext(t.Context(), c.body[0]), &d, 7, 1<<20, func() (int, error) { return 0, nil })
				done <- answer{call: c, err: err}
			})
		})
		if c.failure() != nil || d.outages.isAged(7) {
			t.Errorf("a busy peer counts as unreachable: %v", c.failure())
		}
		c = search(func(c *call, done chan<- answer) {
			done <- answer{call: c, err: storage.Errorf(storage.Unavailable, "down")}
		})
		if !c.foundNoPeer() {
			t.Error("no fallback without a reachable peer")
		}
	})
}
