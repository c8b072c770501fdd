package link

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/replication/internal/flow"
)

// sendBatch sends one item of a size, and returns where its fate will be.
func sendBatch(l *Link, table string, source uint64, p flow.Priority, size int) chan answer {
	s := Shipment{Table: table, Source: source, Priority: p}
	s.Add(State{Item: make([]byte, size)})
	replies := make(chan answer, 1)
	l.Ship(&s, func(v Verdict, err error) { replies <- answer{v, err} })
	return replies
}

// excessCredit grants more than the server has memory for.
type excessCredit struct{ grpc.ServerStream }

func (s excessCredit) SendMsg(m any) error {
	if reply, ok := m.(*pb.ShipReply); ok {
		if reply.Credit = 1 << 30; reply.Hello != nil {
			reply.Hello.Credit = reply.Credit
		}
	}
	return s.ServerStream.SendMsg(m)
}

// countReceived counts the batches that a server reads.
type countReceived struct {
	grpc.ServerStream
	batches *atomic.Int64
}

func (s countReceived) RecvMsg(m any) error {
	err := s.ServerStream.RecvMsg(m)
	if request := m.(*pb.ShipRequest); err == nil && request.Shipment != nil {
		s.batches.Add(1)
	}
	return err
}

func TestSlowReceiverHoldsSenderBack(t *testing.T) {
	const size, memory, batches = 256 << 10, 16 << 20, 100
	for name, credits := range map[string]bool{"with credits": true, "beyond them": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var read, merging atomic.Int64
				far := newFar(t, there, grpc.StreamInterceptor(func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, h grpc.StreamHandler) error {
					if s = (countReceived{s, &read}); !credits {
						s = excessCredit{s}
					}
					return h(srv, s)
				}))
				defer far.close()
				far.server.admission = newAdmission(&ServerOptions{MemoryBytes: memory})
				release := make(chan struct{})
				far.receive = func(context.Context, *Shipment) Verdict {
					merging.Add(1)
					<-release
					return Verdict{Done: true}
				}
				l := far.open(t, Options{})
				defer l.Close()
				up(l)
				var all []chan answer
				for i := range batches {
					all = append(all, sendBatch(l, "t", uint64(i), flow.Live, size))
				}
				synctest.Wait()
				most := int64(memory/size + 1)
				if credits {
					most = memory * 3 / 4 / size
				}
				if read.Load() > most || read.Load() < most-2 || merging.Load()*size > mergingBytes {
					t.Errorf("%d batches were read, of at most %d, and %d are being merged", read.Load(), most, merging.Load())
				}
				close(release)
				for _, a := range all {
					if got := <-a; !got.verdict.Done {
						t.Fatalf("%+v", got)
					}
				}
			})
		})
	}
}

func TestStuckTableDelaysNoOther(t *testing.T) {
	linked(t, Options{}, func(t *testing.T, l *Link, far *far) {
		far.receive = func(ctx context.Context, s *Shipment) Verdict {
			if s.Table == "stuck" {
				<-ctx.Done()
			}
			return Verdict{Done: true}
		}
		up(l)
		var last chan answer
		for range 40 {
			last = sendBatch(l, "stuck", 1, flow.Live, 256<<10)
			synctest.Wait()
		}
		began := time.Now()
		if got := <-sendBatch(l, "other", 1, flow.Live, 100); !got.verdict.Done || time.Since(began) > 0 {
			t.Errorf("after %v: %+v", time.Since(began), got)
		}
		if got := <-last; got.err != nil || got.verdict.Done || !strings.Contains(got.verdict.Reason, "still merging") {
			t.Errorf("a batch that found no room: %+v", got)
		}
	})
}

// batchPerSecond is a Throttle that delays every batch by a second.
type batchPerSecond struct{}

func (batchPerSecond) Wait(context.Context, int) error { time.Sleep(time.Second); return nil }
func (batchPerSecond) Limited() (time.Duration, bool)  { return 0, true }

func TestSlowdownNamesThePacingRegion(t *testing.T) {
	for _, region := range []string{here.Region, there.Region} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			pacer := flow.NewPacer(func() (uint64, time.Duration) { // ever slower requests
				age := time.Since(began)
				return uint64(age.Milliseconds()), 100 * age * time.Duration(age.Milliseconds())
			})
			far, o := newFar(t, there), Options{}
			defer far.close()
			far.receive = func(context.Context, *Shipment) Verdict {
				time.Sleep(50 * time.Millisecond)
				return Verdict{Done: true}
			}
			if region == here.Region {
				o.Pacer = pacer
			} else {
				far.server.options.Pacer = pacer
				far.server.admission = newAdmission(&far.server.options)
			}
			l := far.open(t, o)
			defer l.Close()
			up(l)
			for range 30 {
				ticket, _ := l.Window(flow.Backfill).Acquire(t.Context(), flow.Class{Priority: flow.Backfill}, 200<<10)
				<-sendBatch(l, "t", 1, flow.Backfill, 200<<10)
				ticket.Release()
			}
			if got := l.Slowdown(); !strings.HasPrefix(got, "region "+region+" is slowing") {
				t.Errorf("while %s paces: %q", region, got)
			}
			if time.Sleep(slowedFor); l.Slowdown() != "" {
				t.Errorf("afterwards: %q", l.Slowdown())
			}
		})
	}
}

func TestThrottledLinkSendsByPriority(t *testing.T) {
	linked(t, Options{Throttle: batchPerSecond{}}, func(t *testing.T, l *Link, far *far) {
		var order []string
		far.receive = func(_ context.Context, s *Shipment) Verdict {
			order = append(order, s.Table)
			return Verdict{Done: true}
		}
		up(l)
		sendBatch(l, "first", 1, flow.Backfill, 10)
		synctest.Wait()
		last := sendBatch(l, "backfill", 1, flow.Backfill, 10)
		sendBatch(l, "backlog", 1, flow.Backlog, 10)
		sendBatch(l, "live", 1, flow.Live, 10)
		if <-last; !slices.Equal(order, []string{"first", "live", "backlog", "backfill"}) {
			t.Errorf("arrived as %v", order)
		}
	})
}

func TestBurstOnASlowLinkDelaysNoOtherTable(t *testing.T) {
	linked(t, Options{Throttle: batchPerSecond{}}, func(t *testing.T, l *Link, far *far) {
		far.receive = func(context.Context, *Shipment) Verdict { return Verdict{Done: true} }
		up(l)
		var last chan answer
		for range 20 {
			last = sendBatch(l, "burst", 1, flow.Live, 10)
			synctest.Wait()
		}
		began := time.Now()
		if got := <-sendBatch(l, "other", 1, flow.Live, 10); !got.verdict.Done || time.Since(began) > 3*time.Second {
			t.Errorf("after %v: %+v", time.Since(began), got)
		}
		if got := <-last; !got.verdict.Done {
			t.Errorf("the end of the burst: %+v", got)
		}
	})
}

// farNode is one of several nodes of the other region.
type farNode struct {
	*far
	batches atomic.Int64
	// silent makes its traffic vanish. slow delays each large write.
	silent, slow atomic.Bool
}

type farConn struct {
	net.Conn
	node *farNode
}

func (c farConn) Write(b []byte) (int, error) {
	if c.node.slow.Load() && len(b) > 1000 {
		time.Sleep(8 * time.Second)
	}
	if c.node.silent.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c farConn) Read(b []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(b); err != nil || !c.node.silent.Load() {
			return n, err
		}
	}
}

// threeNodes runs a test with a link to a region of three nodes.
func threeNodes(t *testing.T, f func(*testing.T, *Link, []*farNode)) {
	synctest.Test(t, func(t *testing.T) {
		nodes := make([]*farNode, 3)
		for i := range nodes {
			n := &farNode{far: newFar(t, there)}
			defer n.close()
			n.receive = func(context.Context, *Shipment) Verdict { n.batches.Add(1); return Verdict{Done: true} }
			nodes[i] = n
		}
		l, err := Open(Options{Self: here, Remote: "birch", Addresses: []string{"0", "1", "2"}, Dial: func(ctx context.Context, address string) (net.Conn, error) {
			n := nodes[address[0]-'0']
			conn, err := n.listener.DialContext(ctx)
			return farConn{conn, n}, err
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		synctest.Wait()
		f(t, l, nodes)
	})
}

// deliverAll sends a batch from each of 30 partitions until it is acknowledged.
func deliverAll(l *Link, p flow.Priority) time.Duration {
	began := time.Now()
	var sending sync.WaitGroup
	for source := range uint64(30) {
		sending.Go(func() {
			for !(<-sendBatch(l, "t", source, p, 100)).verdict.Done {
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	sending.Wait()
	return time.Since(began)
}

func TestAllNodesCarryTraffic(t *testing.T) {
	threeNodes(t, func(t *testing.T, l *Link, nodes []*farNode) {
		check := func(when string) {
			for _, p := range []flow.Priority{flow.Live, flow.Backfill} {
				deliverAll(l, p)
				for i, n := range nodes {
					if got := n.batches.Swap(0); got == 0 {
						t.Errorf("%s, node %d got none of 30 batches of priority %d", when, i, p)
					}
				}
			}
		}
		check("at first")
		nodes[0].silent.Store(true)
		nodes[1].silent.Store(true)
		if took := deliverAll(l, flow.Live); took > (missedHeartbeats+1)*heartbeatEvery {
			t.Errorf("failover to the third node took %v", took)
		}
		nodes[0].silent.Store(false)
		nodes[1].silent.Store(false)
		time.Sleep(handshakeTimeout + maxBackoff)
		check("after they returned")
	})
}

func TestSlowNodeIsNotSilent(t *testing.T) {
	threeNodes(t, func(t *testing.T, l *Link, nodes []*farNode) {
		for _, n := range nodes {
			n.receive = func(context.Context, *Shipment) Verdict { time.Sleep(8 * time.Second); return Verdict{Done: true} }
		}
		if got := <-sendBatch(l, "t", 1, flow.Live, 100); !got.verdict.Done {
			t.Errorf("a slow merge: %+v", got)
		}
		for _, n := range nodes {
			n.slow.Store(true)
		}
		s := Shipment{Table: "t", Saw: make([]byte, 2000)} // not compressed
		s.Add(State{})
		replies := make(chan answer, 1)
		sendBatch(l, "t", s.Source, flow.Live, 10)
		synctest.Wait()
		l.Ship(&s, func(v Verdict, err error) { replies <- answer{v, err} })
		if got := <-replies; !got.verdict.Done {
			t.Errorf("a slow transfer: %+v", got)
		}
	})
}

func TestErrNamesTheRefusal(t *testing.T) {
	linked(t, Options{Self: Identity{Region: "cedar", Cluster: "test"}, Addresses: []string{"dead", "birch"}}, func(t *testing.T, l *Link, _ *far) {
		for range 20 {
			time.Sleep(time.Second)
			if err := l.Err(); err == nil || !strings.Contains(err.Error(), `region "cedar" is not known here`) {
				t.Fatalf("the link is down because: %v", err)
			}
		}
	})
}

func TestErrNamesAnAddressInTheOwnRegion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		own := newFar(t, here)
		defer own.close()
		l := own.open(t, Options{})
		defer l.Close()
		synctest.Wait()
		if err := l.Err(); err == nil || !strings.Contains(err.Error(), "of region "+here.Region+" itself") {
			t.Errorf("the link is down because: %v", err)
		}
	})
}
