package link

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"

	pb "github.com/roundtabledb/roundtable/proto/replication"
	"github.com/roundtabledb/roundtable/storage/limits"
)

// shipItems sends a batch of incompressible items and waits for the verdict.
func shipItems(t *testing.T, l *Link, lengths ...int) Verdict {
	t.Helper()
	s := sample()
	for i, n := range lengths {
		it := make([]byte, n)
		_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(it)
		s.Add(State{Version: s.SourceJoined, Item: it})
	}
	up(l)
	answers := make(chan answer, 1)
	l.Ship(&s, func(v Verdict, err error) { answers <- answer{v, err} })
	a := <-answers
	if a.err != nil {
		t.Fatal(a.err)
	}
	return a.verdict
}

func TestLargestBatchFits(t *testing.T) {
	linked(t, Options{}, func(t *testing.T, l *Link, _ *far) {
		// A backfill counts items by DynamoDB's rules, and does not count tombstones.
		lengths := []int{limits.Expansion * limits.ReplicationBatchBytes, limits.MaxItemBytes}
		for range limits.ReplicationBatchItems {
			lengths = append(lengths, limits.MaxKeyItemBytes)
		}
		if v := shipItems(t, l, lengths...); !v.Done {
			t.Errorf("%+v", v)
		}
	})
}

// withoutItemLimit answers with the handshake of an earlier release.
type withoutItemLimit struct{ grpc.ServerStream }

func (s withoutItemLimit) SendMsg(m any) error {
	if reply, ok := m.(*pb.ShipReply); ok && reply.Hello != nil {
		reply.Hello.MaxItemBytes = 0
	}
	return s.ServerStream.SendMsg(m)
}

func TestLargeItemsWaitForAnOldRegion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		far := newFar(t, there, grpc.StreamInterceptor(func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, h grpc.StreamHandler) error {
			return h(srv, withoutItemLimit{s})
		}))
		defer far.close()
		l := far.open(t, Options{})
		defer l.Close()
		if v := shipItems(t, l, limits.LegacySafeItemBytes+1); v.Done || !strings.Contains(v.Reason, "birch must be upgraded") {
			t.Errorf("over the limit: %+v", v)
		}
		if v := shipItems(t, l, limits.LegacySafeItemBytes); !v.Done {
			t.Errorf("at the limit: %+v", v)
		}
	})
}
