package job_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/storage"
)

// hooks is a kind that calls one function from each hook, with the hook's name.
func hooks(call func(ctx context.Context, hook string, j *job.Job) error) job.Kind {
	return job.Kind{
		Plan: func(ctx context.Context, j *job.Job) ([]job.Task, error) {
			return make([]job.Task, 2), call(ctx, "plan", j)
		},
		Step:    func(ctx context.Context, j *job.Job, _ *job.Task) (bool, error) { return true, call(ctx, "step", j) },
		Finish:  func(ctx context.Context, j *job.Job, _ []job.Task) error { return call(ctx, "finish", j) },
		Cleanup: func(ctx context.Context, j *job.Job) error { return call(ctx, "cleanup", j) },
	}
}

var hookNames = []string{"plan", "step", "finish", "cleanup"}

func TestCancelInEachState(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var blocked atomic.Int32
		var cleanedUp sync.Map
		f.start(threeNodes, hooks(func(ctx context.Context, hook string, j *job.Job) error {
			if hook == "cleanup" {
				cleanedUp.Store(j.ID, j.State)
				if blocked.Load() > 0 {
					t.Errorf("job %s is cleaned up while a hook still runs", j.ID)
				}
			}
			if hook == j.ID {
				blocked.Add(1)
				defer blocked.Add(-1)
				sleep(ctx, 10*time.Second)
				time.Sleep(time.Second)
			}
			return ctx.Err()
		}))
		for _, hook := range hookNames {
			f.submit(hook)
			f.Await(hook+" runs", func() bool { return blocked.Load() > 0 })
			want, wantErr := job.Canceled, error(nil)
			if hook == "finish" || hook == "cleanup" {
				want, wantErr = job.Succeeded, job.ErrTooLate
			}
			during := f.managers["b"].Cancel(t.Context(), hook)
			f.wantOutcome(hook, want)
			after := f.managers["c"].Cancel(t.Context(), hook)
			if state, _ := cleanedUp.Load(hook); state != want || !errors.Is(during, wantErr) || !errors.Is(after, wantErr) {
				t.Errorf("cancel during %s: %v, and after the end: %v; Cleanup saw %v", hook, during, after, state)
			}
		}
		if err := f.manager().Cancel(t.Context(), "unknown"); !errors.Is(err, job.ErrNotFound) {
			t.Errorf("cancel an unknown job: %v", err)
		}
	})
}

func TestPermanentErrorsAndPanics(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var cleanedUp sync.Map
		f.start(oneNode, hooks(func(_ context.Context, hook string, j *job.Job) error {
			if hook == "cleanup" {
				cleanedUp.Store(j.ID, true)
			}
			switch j.ID {
			case hook + " panics":
				panic("broken")
			case hook + " fails":
				return fmt.Errorf("wrapped: %w", job.Fail("Code", errors.New("broken"+strings.Repeat("é", 5000))))
			}
			return nil
		}))
		for _, hook := range hookNames {
			for _, id := range []string{hook + " fails", hook + " panics"} {
				want := job.Failed
				if hook == "cleanup" {
					want = job.Succeeded
				}
				f.submit(id)
				j := f.wantOutcome(id, want)
				wantCode := want == job.Failed && id == hook+" fails"
				if _, ok := cleanedUp.Load(id); !ok || !strings.Contains(j.Error, "broken") || len(j.Error) > 1100 || wantCode != (j.Code == "Code") {
					t.Errorf("%s: cleaned up: %t, job: %+v", id, ok, j)
				}
			}
		}
		if s := f.manager().Stats().Kinds[kindName]; s.Failed != 6 || s.Succeeded != 2 {
			t.Errorf("stats: %+v", s)
		}
	})
}

func TestTransientErrorsAreShownAndRetried(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var failing atomic.Value
		failing.Store("plan")
		f.start(oneNode, hooks(func(_ context.Context, hook string, _ *job.Job) error {
			if failing.Load() == hook {
				return errors.New(hook + " is down")
			}
			return nil
		}))
		f.submit("j")
		for _, hook := range hookNames {
			failing.Store(hook)
			f.await("j", "shows the error of "+hook, func(j *job.Job) bool { return strings.Contains(j.Retrying, hook+" is down") })
		}
		failing.Store("")
		f.wantOutcome("j", job.Succeeded)
	})
}

func TestWaitingIsNotFailing(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var waiting atomic.Value
		waiting.Store("plan")
		f.start(oneNode, hooks(func(_ context.Context, hook string, _ *job.Job) error {
			if waiting.Load() == hook {
				return job.Waiting(errors.New(hook + " must wait"))
			}
			return nil
		}))
		f.submit("j")
		for _, hook := range hookNames {
			waiting.Store(hook)
			f.await("j", "waits in "+hook, func(j *job.Job) bool { return strings.Contains(j.Waiting, hook+" must wait") && j.Retrying == "" })
			time.Sleep(10 * time.Second)
			if s := f.manager().Stats().Kinds[kindName]; s.Active != 1 || s.Retrying != 0 || s.Retries != 0 {
				t.Errorf("while %s waits: %+v", hook, s)
			}
		}
		waiting.Store("")
		f.wantOutcome("j", job.Succeeded)
	})
}

func TestSizeLimits(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		data := func(j *job.Job, oversized string) []byte {
			if j.ID == oversized {
				return make([]byte, job.MaxDataBytes+1)
			}
			return make([]byte, job.MaxDataBytes)
		}
		f.start(oneNode, job.Kind{
			Plan: func(_ context.Context, j *job.Job) ([]job.Task, error) {
				j.Spec = data(j, "job spec")
				switch j.ID {
				case "tasks":
					return make([]job.Task, job.MaxTasks+1), nil
				case "no tasks":
					return nil, nil
				}
				return []job.Task{{Spec: data(j, "task spec")}}, nil
			},
			Step: func(_ context.Context, j *job.Job, task *job.Task) (bool, error) {
				task.Checkpoint = data(j, "checkpoint")
				return true, nil
			},
			Finish: func(_ context.Context, j *job.Job, _ []job.Task) error {
				j.Result = data(j, "result")
				return nil
			},
		})
		for _, id := range []string{"at the limits", "no tasks"} {
			f.submit(id)
			f.wantOutcome(id, job.Succeeded)
		}
		for _, id := range []string{"tasks", "job spec", "task spec", "checkpoint", "result"} {
			f.submit(id)
			if j := f.wantOutcome(id, job.Failed); !strings.Contains(j.Error, "the limit is") {
				t.Errorf("%s: %s", id, j.Error)
			}
		}
		for _, bad := range []job.Request{{Kind: "unknown"}, {Kind: kindName, ID: strings.Repeat("x", 513)}, {Kind: kindName, Spec: make([]byte, job.MaxDataBytes+1)}} {
			if _, err := f.manager().Submit(t.Context(), bad); storage.KindOf(err) != storage.Validation {
				t.Errorf("a bad request: %v", err)
			}
		}
	})
}

func TestMemberAccountsShareALimit(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.start(oneNode, job.Kind{MaxActive: 10, Step: func(ctx context.Context, _ *job.Job, _ *job.Task) (bool, error) {
			sleep(ctx, time.Second)
			return false, nil
		}})
		f.submit("first")
		for _, c := range []struct {
			member string
			want   int
		}{{"a", 2}, {"b", 2}, {"c", 2}, {"d", 2}, {"e", 0}, {"", 1}} {
			for i := range c.want + 1 {
				_, err := f.manager().Submit(t.Context(), job.Request{Kind: kindName, Member: c.member})
				if i < c.want && err != nil || i == c.want && !errors.Is(err, job.ErrTooMany) {
					t.Fatalf("job %d of account %q: %v", i, c.member, err)
				}
			}
		}
		sleep(t.Context(), time.Minute)
		if kinds := f.manager().Stats().Kinds; len(kinds) != 1 || kinds[kindName].Active != 10 {
			t.Errorf("the jobs of all accounts must count under their kind: %+v", kinds)
		}
	})
}

func TestActiveLimitIsExact(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.start(threeNodes, job.Kind{MaxActive: 4, Step: func(ctx context.Context, _ *job.Job, _ *job.Task) (bool, error) {
			sleep(ctx, time.Second)
			return false, nil
		}})
		f.submit("first")
		var wg sync.WaitGroup
		for _, m := range f.managers {
			for range 3 {
				wg.Go(func() {
					if _, err := m.Submit(t.Context(), job.Request{Kind: kindName}); err != nil && !errors.Is(err, job.ErrTooMany) {
						t.Error(err)
					}
				})
			}
		}
		wg.Wait()
		f.submit("first") // repeating a submission is not limited
		if all, err := f.manager().List(t.Context()); err != nil || len(all) != 4 {
			t.Fatalf("%d jobs were admitted: %v", len(all), err)
		}
		if err := f.manager().Cancel(t.Context(), "first"); err != nil {
			t.Fatal(err)
		}
		f.wantOutcome("first", job.Canceled)
		f.submit("next")
	})
}

func TestHistoryExpires(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var steps atomic.Int32
		f.start(oneNode, job.Kind{Retention: 20 * time.Second, Step: func(context.Context, *job.Job, *job.Task) (bool, error) {
			steps.Add(1)
			return true, nil
		}})
		for _, id := range []string{"old", "new", "old"} {
			f.submit(id)
			f.wantOutcome(id, job.Succeeded)
		}
		if all, err := f.manager().List(t.Context()); err != nil || len(all) != 2 || all[0].ID != "new" || steps.Load() != 2 {
			t.Errorf("after %d steps: %v, %v", steps.Load(), all, err)
		}
		time.Sleep(22 * time.Second)
		if all, err := f.manager().List(t.Context()); err != nil || len(all) != 0 {
			t.Errorf("after the retention: %v, %v", all, err)
		}
		f.submit("old")
		if f.wantOutcome("old", job.Succeeded); steps.Load() != 3 {
			t.Error("the ID of an expired job cannot be reused")
		}
	})
}

func TestJobsShareSlots(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.startCounting(oneNode, 4, 5, time.Second)
		f.submit("first")
		time.Sleep(time.Second)
		f.submit("second")
		f.wantCounted("first", 4, 5)
		f.wantCounted("second", 4, 5)
		steps := f.recorded()
		if i := slices.IndexFunc(steps, func(s step) bool { return s.job == "second" }); i > 9 {
			t.Errorf("the second job waited for %d steps of the first", i)
		}
		for i, s := range steps[concurrency:] {
			if s.begin.Before(steps[i].end) {
				t.Fatalf("more than %d steps ran at %v", concurrency, s.begin)
			}
		}
	})
}

// Only node a has clients, but a task on any node loads it.
func TestJobsSlowDownBesideClients(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		// The tasks fill every slot. Fewer would go to the nodes that report their capacity first.
		const tasks, steps = 3 * concurrency, 100 / concurrency
		f.startCounting(threeNodes, tasks, steps, 20*time.Millisecond)
		for _, busy := range []bool{false, true, false} {
			f.busy.Store(busy)
			time.Sleep(2 * time.Second)
			before := f.managers["c"].Stats().Throttled
			id := time.Now().String()
			f.submit(id)
			f.wantCounted(id, tasks, steps)
			// Together the node's tasks work for two seconds, which is an eighth of the time.
			paused := (f.managers["c"].Stats().Throttled - before) / concurrency
			if busy && (paused < 8*time.Second || paused > 16*time.Second) || !busy && paused > 0 {
				t.Errorf("clients: %t; each task of node c paused for %v", busy, paused)
			}
		}
	})
}

func TestOnlyRunningJobsHaveAnExpectedEnd(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.startCounting(threeNodes, 3, 100, time.Second)
		f.submit("a")
		end := time.Now().Add(100 * time.Second)
		time.Sleep(50 * time.Second)
		if j, err := f.manager().Get(t.Context(), "a"); err != nil || j.Rate.ExpectedEnd.Sub(end).Abs() > 10*time.Second {
			t.Errorf("got %+v and %v, want an end near %v", j, err, end)
		}
		if err := f.manager().Cancel(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		if j, err := f.manager().Get(t.Context(), "a"); err != nil || j.Rate != (job.Rate{}) {
			t.Errorf("after the cancellation: %+v, %v", j, err)
		}
	})
}

func TestSlowSetUpIsNotRepeatedForEveryStep(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var setUps atomic.Int64
		f.start(oneNode, job.Kind{Step: func(ctx context.Context, _ *job.Job, task *job.Task) (bool, error) {
			if task.Local == nil {
				setUps.Add(1)
				task.Local = true
				sleep(ctx, 20*time.Second)
			}
			sleep(ctx, time.Second)
			task.Checkpoint = append(task.Checkpoint, '+')
			return len(task.Checkpoint) == 10, nil
		}})
		ids := []string{"first", "second", "without a slot"}
		for _, id := range ids {
			f.submit(id)
		}
		time.Sleep(90 * time.Second)
		if got := setUps.Load(); got != int64(len(ids)) {
			t.Fatalf("%d tasks were set up %d times", len(ids), got)
		}
		for _, id := range ids {
			f.wantOutcome(id, job.Succeeded)
		}
	})
}
