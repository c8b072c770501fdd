package dispatch

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/budget"
	"github.com/roundtabledb/roundtable/cluster/errcode"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage/machine"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

func TestServingWithoutMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Dispatcher{transport: transport.New(transport.Options{Self: "a"}), memory: budget.NewServing(1 << 20)}
		defer d.transport.Close()
		read := func(size int) (result error) {
			d.Respond(t.Context(), "b", func(_ []byte, err error) { result = err }, func(context.Context) (func() []byte, int, error) {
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
		other := budget.Reservation{Pool: d.memory.Replies}
		other.Set(1 << 20)
		wantRefusal(read(400 << 10))
		small := read(1 << 10)
		time.AfterFunc(time.Second, other.Release)
		command := make([]byte, 400<<10)
		reply, err := d.reserveCommand(7, command, func([]byte, error) {})
		if err := errors.Join(small, read(400<<10), err); err != nil {
			t.Error(err)
		}
		d.serveExecute("b", 7, command, func(_ []byte, err error) { wantRefusal(err) })
		reply(nil, nil)
		if s := budget.StatsOf(d.memory.Replies, d.memory.Commands); s.Reserved != 0 || s.Rejected != 2 {
			t.Errorf("afterwards: %+v", s)
		}
	})
}

func TestFullReadPoolThrottlesAllButTheCatalog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Dispatcher{memory: budget.NewServing(1 << 20)}
		(&budget.Reservation{Pool: d.memory.Reads}).Set(1 << 20)
		p := machinetest.New(t, machine.Meta{Group: 7}, "here")
		for id, want := range map[cluster.GroupID]error{7: budget.ErrBusy, cluster.CatalogGroup: nil} {
			_, err := budget.Read(t.Context(), new(budget.Account), func() (machine.Stored, int, error) {
				stored, err := d.localGet(t.Context(), id, p, []byte("key"))
				return stored, 0, err
			})
			if !errors.Is(err, want) {
				t.Errorf("group %v: got %v, want %v", id, err, want)
			}
		}
	})
}
