package coalesce

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const step = 100 * time.Microsecond

func timeOf(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

func TestWait(t *testing.T) {
	for name, c := range map[string]struct {
		// chain is how many tasks follow each other, each for a step.
		chain int
		want  time.Duration
	}{
		"no task":                   {0, 0},
		"one task":                  {1, step},
		"a task that begins one":    {2, 2 * step},
		"a node that is never idle": {100, generations * step},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tracker, tasks := New(), make([]Task, c.chain)
				var all sync.WaitGroup
				defer all.Wait()
				all.Go(func() {
					for i := range tasks {
						tracker.Begin(&tasks[i]) // again, but for the first
						if time.Sleep(step); i+1 < len(tasks) {
							tracker.Begin(&tasks[i+1])
						}
						tracker.End(&tasks[i])
					}
				})
				synctest.Wait()
				for range 2 {
					all.Go(func() {
						if took := timeOf(tracker.Wait); took != c.want {
							t.Errorf("waited %v, want %v", took, c.want)
						}
					})
				}
			})
		})
	}
}

func TestBlockedTaskDelaysOneWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := New()
		var blocked, next Task
		for range 2 {
			tracker.Begin(&blocked)
			if first, second := timeOf(tracker.Wait), timeOf(tracker.Wait); first != maxWait || second != 0 {
				t.Errorf("waited %v, and then %v", first, second)
			}
			tracker.Begin(&next)
			if tracker.End(&blocked) || !tracker.Pending() || !tracker.End(&next) || tracker.Pending() {
				t.Error("the end of an expired task counts for another")
			}
		}
	})
}
