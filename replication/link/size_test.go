package link

import (
	"math/rand/v2"
	"testing"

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
	replies := make(chan answer, 1)
	l.Ship(&s, func(v Verdict, err error) { replies <- answer{v, err} })
	a := <-replies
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
