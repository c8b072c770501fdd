package link

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	pb "github.com/roundtabledb/roundtable/proto/replication"
)

// oneMember is a region of one node.
type oneMember struct{ atomic.Pointer[Member] }

func (*oneMember) Nodes() []string                                  { return []string{here.Node} }
func (m *oneMember) Member(context.Context, string) (Member, error) { return *m.Load(), nil }

// confirmsAll is an Identity service that accepts every process, and confirms it unless unconfirmed is set.
type confirmsAll struct {
	pb.UnimplementedIdentityServer
	unconfirmed atomic.Bool
}

func (c *confirmsAll) Introduce(context.Context, *pb.IntroduceRequest) (*pb.IntroduceReply, error) {
	return &pb.IntroduceReply{Hello: helloMessage(there), Confirmed: !c.unconfirmed.Load()}, nil
}

func newConfirmingFar(t *testing.T, o ...grpc.ServerOption) *far {
	f := newIdleFar(t, there, o...)
	pb.RegisterIdentityServer(f.grpc, &f.identity)
	return f.serve()
}

// withMembers opens a link that introduces itself.
func withMembers(t *testing.T, test func(*testing.T, *Link)) {
	synctest.Test(t, func(t *testing.T) {
		f := newConfirmingFar(t)
		defer f.close()
		l := f.open(t, Options{Members: new(oneMember)})
		defer l.Close()
		test(t, l)
	})
}

// 1.0.0 accepts a process unconfirmed if its addresses lead to an older release, and thus to another cluster.
func TestUnconfirmedProcessDoesNotConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newConfirmingFar(t)
		defer f.close()
		f.identity.unconfirmed.Store(true)
		l := f.open(t, Options{Members: new(oneMember)})
		defer l.Close()
		time.Sleep(time.Minute)
		if err := l.Err(); err == nil || !strings.Contains(err.Error(), "has not confirmed") || l.Introduce(t.Context()) == nil {
			t.Errorf("the link of a copy: %v", err)
		}
		f.identity.unconfirmed.Store(false)
		if time.Sleep(time.Minute); !l.Up() {
			t.Error(l.Err())
		}
	})
}

func TestClaimantsAreBounded(t *testing.T) {
	withMembers(t, func(t *testing.T, l *Link) {
		for _, want := range []int{0, maxClaims} {
			for i := range 2 * maxClaims {
				l.noteClaim(claim{node: fmt.Sprint(i)}, "host", errPaused)
			}
			if got := len(l.Claimants()); got != want {
				t.Errorf("%d claimants, want %d", got, want)
			}
			time.Sleep(reportAfter)
		}
		if time.Sleep(refusalRetention); len(l.Claimants()) > 0 {
			t.Error("silent claimants are kept")
		}
	})
}

func TestRestartEndsConnectionsToThePreviousProcess(t *testing.T) {
	withMembers(t, func(t *testing.T, l *Link) {
		time.Sleep(time.Minute)
		for i, c := range []claim{{node: there.Node}, {node: "b2", process: "new"}, {node: there.Node, process: "new"}} {
			reached, restarted := l.Reached(), i == 2
			l.disconnectPredecessor(c)
			if synctest.Wait(); isClosed(reached) != restarted || l.Up() == restarted {
				t.Errorf("%+v: checked again %v, up %v", c, isClosed(reached), l.Up())
			}
		}
	})
}
