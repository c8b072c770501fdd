package link

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/storage"
)

// oneMember is a region of one node.
type oneMember struct{ atomic.Pointer[Member] }

func (*oneMember) Nodes() []string                                  { return []string{here.Node} }
func (m *oneMember) Member(context.Context, string) (Member, error) { return *m.Load(), nil }

// withOlderRegion opens a link to a server that lacks the Identity service.
func withOlderRegion(t *testing.T, test func(*testing.T, *Link, *oneMember)) {
	synctest.Test(t, func(t *testing.T) {
		f, m := newFar(t, there), new(oneMember)
		defer f.close()
		m.Store(&Member{Process: "p"})
		l := f.open(t, Options{Members: m})
		defer l.Close()
		test(t, l, m)
	})
}

func TestOlderRegionMustConnectFirst(t *testing.T) {
	for _, evidence := range []Member{{Process: "p", CalledBy: []string{"birch"}}, {}} {
		withOlderRegion(t, func(t *testing.T, l *Link, m *oneMember) {
			time.Sleep(time.Minute)
			if err := l.Err(); err == nil || !strings.Contains(err.Error(), "has not connected") || l.Introduce(t.Context()) == nil {
				t.Errorf("the link of a copy: %v", err)
			}
			m.Store(&evidence)
			if time.Sleep(time.Minute); !l.Up() {
				t.Errorf("with %+v: %v", evidence, l.Err())
			}
		})
	}
}

func TestClaimsAboutAnOlderRegion(t *testing.T) {
	withOlderRegion(t, func(t *testing.T, l *Link, _ *oneMember) {
		if r := l.verify(t.Context(), claim{node: there.Node}); r.err != nil {
			t.Errorf("the node itself: %v", r.err)
		}
		if r := l.verify(t.Context(), claim{node: there.Node, process: "p"}); storage.KindOf(r.err) != storage.Validation {
			t.Errorf("its upgraded copy: %v", r.err)
		}
		if r := l.verify(t.Context(), claim{node: "b2", process: "p"}); r.err != nil || r.confirmed {
			t.Errorf("another node, which is upgraded: %+v", r)
		}
	})
}

func TestClaimantsAreBounded(t *testing.T) {
	withOlderRegion(t, func(t *testing.T, l *Link, _ *oneMember) {
		for _, want := range []int{0, maxClaims} {
			for i := range 2 * maxClaims {
				l.noteClaim(claim{node: fmt.Sprint(i)}, "host", errPaused)
			}
			if got := len(l.Claimants()); got != want {
				t.Errorf("%d claimants, want %d", got, want)
			}
			time.Sleep(reportAfter)
		}
		if time.Sleep(forgetAfter); len(l.Claimants()) > 0 {
			t.Error("silent claimants are kept")
		}
	})
}

func TestRestartEndsConnectionsToThePreviousProcess(t *testing.T) {
	withOlderRegion(t, func(t *testing.T, l *Link, m *oneMember) {
		m.Store(&Member{})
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
