package dispatch

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster/limits/budget"
	"github.com/roundtabledb/roundtable/storage/layout"
	"github.com/roundtabledb/roundtable/storage/machine/machinetest"
)

func TestForwardedGetsLeaveTheReaderWhileReadsAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay, gets = time.Millisecond, 20
		e := machinetest.Engine(t)
		p, err := machinetest.Create(e, layout.Meta{Group: 7}, "here")
		if err != nil {
			t.Fatal(err)
		}
		d := Dispatcher{responder: Responder{memory: budget.NewServing(32 << 20)}}
		replies := make(chan error, gets)
		get := func(key byte) {
			d.getFor(t.Context(), "b", 7, flagConsistent, func(_ []byte, err error) { replies <- err }, p, []byte{key})
		}
		e.InjectReadDelay(delay)
		for key := byte(0); !e.SlowReads(); key++ {
			if get(key); len(replies) != 1 || <-replies != nil {
				t.Fatal("a read that was expected to be fast was not answered at once")
			}
		}
		if get(0); len(replies) != 1 || <-replies != nil {
			t.Fatal("a cached item was not returned at once")
		}
		began := time.Now()
		for i := range byte(gets) {
			get(100 + i)
		}
		if d.Close(); time.Since(began) != delay || len(replies) != gets {
			t.Fatalf("%d replies after %v", len(replies), time.Since(began))
		}
		for range gets {
			if err := <-replies; err != nil {
				t.Error(err)
			}
		}
	})
}
