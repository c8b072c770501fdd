package host

import (
	"testing"
	"time"
)

// A later fork must have higher terms. Otherwise the older history could win an election,
// the peers of the newer one would diverge, and no leader would have a quorum.
func TestLaterHistoriesHaveLaterTerms(t *testing.T) {
	at := time.Date(2026, 12, 21, 8, 0, 0, 0, time.UTC)
	for range 1000 {
		first := forkTerm(5, nil, at)
		if second := forkTerm(5, nil, at.Add(2*time.Second)); second <= first {
			t.Fatalf("two seconds after a history of term %d one of term %d begins", first, second)
		}
	}
	if back := forkTerm(1<<50, nil, at); back < 1<<50+forkTermGap {
		t.Errorf("with a clock that went back, a history of term %d follows one of %d", back, 1<<50)
	}
}
