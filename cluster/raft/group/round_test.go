package group

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const roundCommit = 2 * time.Millisecond

// busyRounds returns the rounds of a node whose groups have overlapped for a while.
func busyRounds(t *testing.T) *Rounds {
	t.Helper()
	r := new(Rounds)
	r.enter()
	for range busyEntries {
		r.enter()
		r.leave(roundShare{}, roundCommit, 0)
	}
	r.leave(roundShare{}, roundCommit, 0)
	if !r.busy.Load() {
		t.Fatal("the node is not busy")
	}
	return r
}

// roundWait is how long a group waits for its round.
func roundWait(r *Rounds) time.Duration {
	begin := time.Now()
	if start := r.join(nil); start != nil {
		<-start
	}
	return time.Since(begin)
}

func TestNoRoundsForOneClientOrOneGroup(t *testing.T) {
	for name, c := range map[string]struct{ groups, behind int }{"one client's batches": {25, 0}, "one loaded group": {1, 30}} {
		var r Rounds
		for range 10 * busyEntries {
			for range c.groups {
				if r.enter() {
					t.Fatalf("%s: the node is busy", name)
				}
			}
			for range c.groups {
				r.leave(roundShare{}, roundCommit, c.behind)
			}
		}
	}
}

func TestRoundStartsWhenClientsReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := busyRounds(t)
		r.enter()
		share := r.add(8, roundCommit)
		var waiting sync.WaitGroup
		for range 3 {
			waiting.Go(func() {
				if got, want := roundWait(r), roundCommit+6*time.Microsecond; got != want {
					t.Errorf("waited %v, want %v", got, want)
				}
			})
		}
		time.Sleep(roundCommit)
		r.leave(share, roundCommit, 0)
		for range 8 {
			time.Sleep(time.Microsecond)
			r.arrive()
		}
		waiting.Wait()
	})
}

func TestRoundsLeaveASlowGroupBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := busyRounds(t)
		r.enter()
		share := r.add(100, roundCommit)
		if waited := roundWait(r); waited == 0 || waited > 2*roundCommit {
			t.Errorf("waited %v for a group that has just stalled", waited)
		}
		if waited := roundWait(r); waited != 0 {
			t.Errorf("waited %v more for that group", waited)
		}
		r.leave(share, time.Second, 0)
		r.enter()
		r.add(100, time.Second)
		if waited := roundWait(r); waited != 0 {
			t.Errorf("waited %v for a group that is known to be slow", waited)
		}
	})
}

func TestOneClientDoesNotWaitAfterLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := busyRounds(t)
		for r.arrive(); r.enter(); r.arrive() {
			if waited := roundWait(r); waited != 0 {
				t.Fatalf("waited %v", waited)
			}
			share := r.add(1, roundCommit)
			time.Sleep(roundCommit)
			r.leave(share, roundCommit, 0)
		}
	})
}
