package link

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage/command"
)

func newest() command.ClusterVersion { return command.NewestVersion }

func report(clusterVersion command.ClusterVersion) []byte {
	return fmt.Appendf(nil, `{"tables":[],"level":%d}`, clusterVersion)
}

func TestLinkIsDownUntilItsRegionIsUpgraded(t *testing.T) {
	unimplemented := status.Error(codes.Unimplemented, "unknown service")
	for name, old := range map[string]struct {
		method string
		tables []byte
		err    error
	}{
		"held":             {method: pb.Replication_Exchange_FullMethodName, tables: report(command.MinVersion - 1)},
		"no version":       {method: pb.Replication_Exchange_FullMethodName, tables: []byte(`{"tables":[]}`)},
		"too many tables":  {method: pb.Replication_Exchange_FullMethodName, err: status.Error(codes.ResourceExhausted, "too large")},
		"no pings":         {method: pb.Liveness_Ping_FullMethodName, err: unimplemented},
		"no introductions": {method: pb.Identity_Introduce_FullMethodName, err: unimplemented},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var upgraded atomic.Bool
				f := newConfirmingFar(t, grpc.UnaryInterceptor(func(ctx context.Context, r any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
					switch {
					case info.FullMethod == old.method && !upgraded.Load():
						return &pb.ExchangeReply{Hello: helloMessage(there), Tables: old.tables}, old.err
					case info.FullMethod == pb.Replication_Exchange_FullMethodName:
						return &pb.ExchangeReply{Hello: helloMessage(there), Tables: report(command.MinVersion)}, nil
					}
					return next(ctx, r)
				}))
				defer f.close()
				l := f.open(t, Options{Level: newest, Members: new(oneMember)})
				defer l.Close()
				time.Sleep(time.Minute)
				if a := <-ship(l); !errors.Is(a.err, errOutdated) {
					t.Errorf("a batch: %+v", a)
				}
				if l.Refused() || l.Rejected() || l.Foreign("birch") {
					t.Error("the tunnels of strong tables are cut too")
				}
				upgraded.Store(true)
				time.Sleep(2 * maxBackoff)
				if a := <-ship(l); !a.verdict.Done {
					t.Errorf("after the upgrade: %+v", a)
				}
			})
		})
	}
}

// versioned is one of two regions that are linked to each other.
type versioned struct {
	*far
	version, dials atomic.Int32
}

func (v *versioned) level() command.ClusterVersion { return command.ClusterVersion(v.version.Load()) }

func (v *versioned) Exchange(context.Context, string, []byte) ([]byte, error) {
	return report(v.level()), nil
}

// linkTo opens the region's link, and starts its server.
func (v *versioned) linkTo(t *testing.T, other *versioned) *Link {
	remote := other.server.options.Self.Region
	l, err := Open(Options{
		Self: v.server.options.Self, Remote: remote, Addresses: []string{remote}, Lanes: 1, Level: v.level,
		Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			if v.dials.Add(1) > 200 { // attempts without a wait would keep the test's clock from advancing
				return nil, errors.New("too many attempts")
			}
			return other.listener.DialContext(ctx)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	o := &v.server.options
	o.Handler, o.Known = v, func(string) bool { return true }
	o.Link, o.Met = func(string) *Link { return l }, func(string) { l.Met() }
	v.serve()
	return l
}

// Both handshakes fail after they have opened a stream, which tells the other side that it may try again.
func TestLinksBackOffWhileARegionIsOutdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		current, old := &versioned{far: newIdleFar(t, here)}, &versioned{far: newIdleFar(t, there)}
		defer current.close()
		defer old.close()
		current.version.Store(int32(command.MinVersion))
		old.version.Store(int32(command.MinVersion - 1))
		toOld, toCurrent := current.linkTo(t, old), old.linkTo(t, current)
		defer toOld.Close()
		defer toCurrent.Close()

		time.Sleep(time.Minute)
		synctest.Wait()
		// The backoff allows 22 attempts, and each also wakes the old region's link.
		if a, b := current.dials.Load(), old.dials.Load(); a > 30 || b > 60 || !toOld.Outdated() {
			t.Fatalf("%d and %d attempts in a minute, and the link has %v", a, b, toOld.Err())
		}

		old.version.Store(int32(command.MinVersion))
		toCurrent.Met() // like a node that has restarted, it tries at once
		time.Sleep(firstBackoff)
		if err := errors.Join(toOld.Err(), toCurrent.Err()); err != nil {
			t.Errorf("after the upgrade: %v", err)
		}
	})
}

// The server's own link never connects, as with an inbound-only region. The caller reports its version only in
// the metadata exchange, as 1.0.0 does.
func TestServerRefusesARegionUntilItReportsItsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		others := new(oneMember)
		others.Store(&Member{})
		back, err := Open(Options{
			Self: there, Remote: here.Region, Addresses: []string{"amber"}, Level: newest, Members: others,
			Dial: func(context.Context, string) (net.Conn, error) { return nil, errors.New("no route") },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer back.Close()
		f := newFar(t, there)
		defer f.close()
		f.server.options.Link = func(string) *Link { return back }
		l := f.open(t, Options{})
		defer l.Close()
		up(l)
		expect := func(refusal string) {
			t.Helper()
			if a := <-ship(l); a.err != nil || a.verdict.Done != (refusal == "") || !strings.Contains(a.verdict.Reason, refusal) {
				t.Errorf("a batch: %+v, want %q", a, refusal)
			}
			if _, err := l.Leave(t.Context(), "g", false); (err == nil) != (refusal == "") {
				t.Errorf("a call: %v, want %q", err, refusal)
			}
		}
		expect("not known yet")
		for _, message := range [][]byte{report(command.MinVersion), json.RawMessage(`{"tables":[]}`), report(command.NewestVersion), report(command.MinVersion - 1)} {
			var sent versionReport
			_ = json.Unmarshal(message, &sent)
			refusal := ""
			if sent.ClusterVersion < command.MinVersion {
				refusal = "Upgrade all its nodes"
			}
			if _, err := l.Exchange(t.Context(), message); (err == nil) != (refusal == "") || errors.Is(back.Err(), errOutdated) != (refusal != "") {
				t.Errorf("%s: %v, and the link back has %v", message, err, back.Err())
			}
			expect(refusal)
		}
		// After the upgrade, the exchange reaches another node.
		time.Sleep(refusalRetention)
		expect("not known yet")
		others.Store(&Member{Current: []string{here.Region}})
		expect("")
	})
}

func TestServerRefusesANodeWithoutAProcessID(t *testing.T) {
	withMembers(t, func(t *testing.T, l *Link) {
		s := &Server{options: ServerOptions{Self: here, Link: func(string) *Link { return l }}}
		if err := s.verify(t.Context(), there); !errors.Is(err, errOutdated) {
			t.Errorf("got %v", err)
		}
	})
}
