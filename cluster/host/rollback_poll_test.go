package host

import (
	"testing"
	"time"
)

// A history that begins later has later terms, or nobody could lead once both meet: those of
// the newer one hold what the older one, which won, has lost.
func TestLaterHistoriesHaveLaterTerms(t *testing.T) {
	at := time.Date(2026, 12, 21, 8, 0, 0, 0, time.UTC)
	for range 1000 {
		first := farFrom(5, nil, at)
		if second := farFrom(5, nil, at.Add(2*time.Second)); second <= first {
			t.Fatalf("two seconds after a history of term %d one of term %d begins", first, second)
		}
	}
	if back := farFrom(1<<50, nil, at); back < 1<<50+farTerm {
		t.Errorf("with a clock that went back, a history of term %d follows one of %d", back, 1<<50)
	}
}
