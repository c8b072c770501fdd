package rpc

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/transport"
	"github.com/roundtabledb/roundtable/storage"
)

type padded int

func (padded) PaddedSize() int { return 4 }

func TestBodies(t *testing.T) {
	for want, v := range map[string]any{"": None{}, "raw": []byte("raw"), `{"N":1}`: struct{ N int }{1}, "null": []int(nil), "7   ": padded(7), "12345": padded(12345)} {
		if got, err := encode(v); string(got) != want || err != nil {
			t.Errorf("encode(%#v) = %q, %v, want %q", v, got, err, want)
		}
	}
	if _, err := decode[None]([]byte("added by a later release")); err != nil {
		t.Errorf("None does not ignore a body: %v", err)
	}
}

// loopback returns the transport of the node "a", which can call only itself.
func loopback(t *testing.T) *transport.Transport {
	tr := transport.New(transport.Options{Self: "a"})
	t.Cleanup(func() { _ = tr.Close() })
	return tr
}

func TestCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := loopback(t)
		m := Method[int, string]{Number: transport.FirstTestMethod, Timeout: time.Second, Malformed: func(error) error { return storage.Validationf("malformed") }}
		m.Handle(tr, func(from cluster.NodeID, group cluster.GroupID, n int, reply Reply[string]) {
			switch {
			case n < 0:
				reply("dropped", storage.Errorf(storage.Unavailable, "negative"))
			case n > 0:
				reply(fmt.Sprintf("%s %d %d", from, uint64(group), n), nil)
			}
		})
		if got, err := m.For(5).Call(t.Context(), tr, "a", 1); got != "a 5 1" || err != nil {
			t.Errorf("Call = %q, %v", got, err)
		}
		if got, err := m.Call(t.Context(), tr, "a", -1); got != "" || storage.KindOf(err) != storage.Unavailable || IsMalformed(err) {
			t.Errorf("a refused call = %q, %v", got, err)
		}
		if _, err := (Method[None, string]{Number: m.Number}).Call(t.Context(), tr, "a", None{}); storage.KindOf(err) != storage.Validation {
			t.Errorf("a malformed request: %v", err)
		}
		if _, err := (Method[int, int]{Number: m.Number}).Call(t.Context(), tr, "a", 1); !IsMalformed(err) {
			t.Errorf("a malformed response: %v", err)
		}
		began := time.Now()
		if _, err := m.Call(t.Context(), tr, "a", 0); err == nil || time.Since(began) != m.Timeout {
			t.Errorf("a call without a response returned %v after %v", err, time.Since(began))
		}
	})
}

// echoName responds with the name of each node but "down".
type echoName struct{}

func (echoName) CallWait(_ context.Context, to cluster.NodeID, _ transport.Lane, _ transport.Method, _ cluster.GroupID, _ []byte) ([]byte, error) {
	if to == "down" {
		return nil, errors.New("unreachable")
	}
	return fmt.Appendf(nil, "%q", to), nil
}

func TestGather(t *testing.T) {
	m := Method[None, string]{}.WithLocal("a", func() string { return "local" })
	got := fmt.Sprint(m.Gather(t.Context(), echoName{}, []cluster.NodeID{"b", "down", "a"}, None{}))
	if want := "[{b b <nil>} {down  unreachable} {a local <nil>}]"; got != want {
		t.Errorf("Gather = %s, want %s", got, want)
	}
}

func TestStreamDoesNotWaitForSlowNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr, calls := loopback(t), 0
		m := Method[None, int]{Number: transport.FirstTestMethod, Timeout: time.Minute}
		m.Handle(tr, func(_ cluster.NodeID, _ cluster.GroupID, _ None, reply Reply[int]) {
			if calls++; calls == 2 {
				reply(calls, nil)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var got []int
		for n := range m.Stream(ctx, tr, []cluster.NodeID{"a", "a"}, None{}) {
			got = append(got, n)
		}
		if len(got) != 1 || got[0] != 2 {
			t.Errorf("Stream yielded %v, want only the second response", got)
		}
	})
}
