package simnet_test

import (
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
)

func TestBottleneck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 128 << 10
		n := simnet.New(1)
		p := connect(t, n)
		defer p.close()
		c, err := n.Dial(t.Context(), "c", "b:1")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		b, err := p.l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		var transfers sync.WaitGroup
		expect := func(what string, from, to net.Conn, bytes int, want time.Duration) {
			begin := time.Now()
			transfers.Go(func() { _, _ = from.Write(make([]byte, bytes)) })
			transfers.Go(func() {
				_, err := io.ReadFull(to, make([]byte, bytes))
				if took := time.Since(begin); err != nil || (took-want).Abs() > want/20 {
					t.Errorf("%s took %v with error %v, want %v", what, took, err, want)
				}
			})
		}

		shared := simnet.NewBottleneck(rate)
		n.SetBottleneck("a", "b", shared)
		n.SetBottleneck("c", "b", shared)
		expect("the long transfer", p.a, p.b, 3*rate, 4*time.Second)
		expect("the short transfer, at half the rate,", c, b, rate, 2*time.Second)
		expect("the other direction", p.b, p.a, rate, 0)
		transfers.Wait()

		expect("a transfer whose limit is lifted", p.a, p.b, 10*rate, time.Second)
		time.Sleep(time.Second)
		n.SetBottleneck("a", "b", nil)
		transfers.Wait()
	})
}
