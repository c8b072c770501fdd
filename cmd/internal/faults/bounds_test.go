package faults

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
)

func TestMixtureSparesRetries(t *testing.T) {
	m := &mixture{seed: 1, spared: map[uint64]int{}}
	failures, last := 0, uint64(0)
	for number := uint64(1); number < 100_000; number++ {
		if fails(m.draw(&call{operation: "PutItem", number: number, digest: number + 1, retry: true}).Kind) {
			t.Fatal("an SDK's retry fails")
		}
		if fails(m.draw(&call{operation: "PutItem", number: number}).Kind) {
			if failures++; last > 0 && number-last <= sparedRepeats {
				t.Fatalf("the same request fails as number %d and %d", last, number)
			}
			m.spare(0)
			last = number
		}
	}
	for digest := range uint64(2 * maxSpared) {
		m.spare(digest)
	}
	if failures == 0 || len(m.spared) != maxSpared || len(m.failed) != maxSpared {
		t.Errorf("%d failures; %d and %d requests are remembered", failures, len(m.spared), len(m.failed))
	}
	for header, want := range map[string]bool{"": false, "attempt=1; max=3": false, "attempt=2; max=3": true, "ttl=20270101T000000Z; attempt=10": true} {
		if isRetry(header) != want {
			t.Errorf("isRetry(%q) = %v", header, !want)
		}
	}
}

func TestHistoryIsBounded(t *testing.T) {
	const large = 400 << 10
	for size, want := range map[int]int{1: maxHistory, large: maxHistoryBytes / large} {
		var h history
		for it := make([]byte, size); h.next < 2*maxHistory; {
			h.add(oldState{item: it}, 0)
		}
		if len(h.states) != want {
			t.Errorf("it has %d states of %d bytes, want %d", len(h.states), size, want)
		}
		// Without a rule that needs them, old states go.
		if h.add(oldState{until: time.Time{}.Add(mixedStaleness)}, h.next); len(h.states) != 1 || h.bytes != 0 {
			t.Errorf("it has kept %d states and %d bytes", len(h.states), h.bytes)
		}
	}
}

func TestRulesAreBounded(t *testing.T) {
	in := New(Options{Logger: slog.New(slog.DiscardHandler)}, time.Now)
	for i := range maxRules + 1 {
		if err := in.Add(Rule{Kind: Throttle}); (err == nil) != (i < maxRules) {
			t.Fatalf("rule %d: %v", i, err)
		}
	}
	in.Clear("")
	operation := in.Operation("GetItem", func(_ context.Context, _ *awsjson.Request, dst []byte) ([]byte, error) { return dst, nil })
	r := new(awsjson.Request)
	if n := testing.AllocsPerRun(100, func() { _, _ = operation(t.Context(), r, nil) }); n > 0 {
		t.Errorf("a request without faults makes %v allocations", n)
	}
}

func TestOwnRequestsHaveNoFaults(t *testing.T) {
	in := New(Options{Seed: new(int64(1)), Logger: slog.New(slog.DiscardHandler)}, time.Now)
	connected := context.WithValue(t.Context(), http.LocalAddrContextKey, new(net.TCPAddr))
	for ctx, want := range map[context.Context]bool{t.Context(): false, connected: true} {
		operation := in.Operation("GetItem", func(ctx context.Context, _ *awsjson.Request, dst []byte) ([]byte, error) {
			if got := callOf(ctx) != nil; got != want {
				t.Errorf("the request can have faults: %v", got)
			}
			return dst, nil
		})
		_, _ = operation(ctx, &awsjson.Request{HTTP: httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil)}, nil)
	}
}
