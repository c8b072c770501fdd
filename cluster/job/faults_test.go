package job_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/job"
)

func (f *fixture) follower() cluster.NodeID {
	leader := f.SystemLeader()
	return slices.DeleteFunc(f.IDs(), func(id cluster.NodeID) bool { return id == leader })[1]
}

func TestTasksResumeFromCheckpoints(t *testing.T) {
	lose := func(f *fixture, id cluster.NodeID) {
		f.Isolate(id)
		f.Stop(id)
	}
	isolate := func(f *fixture, id cluster.NodeID) {
		f.Isolate(id)
		time.Sleep(20 * time.Second)
		f.Net.HealAll()
	}
	for name, fault := range map[string]func(*fixture){
		"worker lost":          func(f *fixture) { lose(f, f.follower()) },
		"coordinator lost":     func(f *fixture) { lose(f, f.SystemLeader()) },
		"worker isolated":      func(f *fixture) { isolate(f, f.follower()) },
		"coordinator isolated": func(f *fixture) { isolate(f, f.SystemLeader()) },
		"forced recovery":      func(f *fixture) { f.Recover(f.SystemLeader()) },
		"all restarted": func(f *fixture) {
			f.StopAll()
			f.Start(threeNodes...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(t *testing.T, f *fixture) {
				f.startCounting(threeNodes, 6, 10, time.Second)
				f.submit("j")
				f.await("j", "runs on all nodes", func(j *job.Job) bool { return len(j.Nodes) == 3 && j.Progress.Done >= 18 })
				fault(f)
				f.wantCounted("j", 6, 10)
				if !slices.ContainsFunc(f.recorded(), func(s step) bool { return s.epoch > 1 }) {
					t.Error("no task was reassigned")
				}
			})
		})
	}
}

// A step that ignores its context outlives its lease, and must not overwrite its successor's checkpoint.
func TestLateStepIsFenced(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		stuck, release := make(chan cluster.NodeID, 1), make(chan struct{})
		var resumed, finish atomic.Bool
		f.kind = func(id cluster.NodeID) job.Kind {
			return job.Kind{
				Step: func(ctx context.Context, _ *job.Job, task *job.Task) (bool, error) {
					if task.Epoch == 1 {
						stuck <- id
						<-release
						task.Checkpoint = []byte("late")
						return true, nil
					}
					resumed.Store(true)
					sleep(ctx, time.Second)
					task.Checkpoint = []byte("successor")
					return finish.Load(), nil
				},
				Finish: func(_ context.Context, j *job.Job, tasks []job.Task) error {
					j.Result = tasks[0].Checkpoint
					return nil
				},
			}
		}
		f.Start(threeNodes...)
		f.submit("j")
		f.Isolate(<-stuck)
		f.Await("another node has the task", resumed.Load)
		f.Net.HealAll()
		time.Sleep(5 * time.Second)
		close(release)
		time.Sleep(3 * time.Second)
		finish.Store(true)
		if j := f.wantOutcome("j", job.Succeeded); string(j.Result) != "successor" {
			t.Errorf("the last checkpoint is %q", j.Result)
		}
	})
}

func TestSilentStepIsInterrupted(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.start(oneNode, job.Kind{Step: func(ctx context.Context, j *job.Job, task *job.Task) (bool, error) {
			if j.ID != "other" && task.Epoch == 1 {
				<-ctx.Done()
				return false, job.Permanent(ctx.Err()) // an interruption is never permanent
			}
			return true, nil
		}})
		for _, id := range []string{"stuck 1", "stuck 2"} {
			f.submit(id)
			f.await(id, "has a slot", func(j *job.Job) bool { return len(j.Nodes) > 0 })
		}
		f.submit("other")
		f.wantOutcome("other", job.Succeeded)
		f.Await("an interrupted job has succeeded", func() bool { return f.manager().Stats().Kinds[kindName].Succeeded > 1 })
	})
}

func TestStalledDestinationBlocksOnlyItself(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		var stalled atomic.Int64
		f.start(oneNode, job.Kind{
			Destination: func(j *job.Job) string { return strings.TrimPrefix(j.ID, "local") },
			Plan:        func(context.Context, *job.Job) ([]job.Task, error) { return make([]job.Task, 32), nil },
			Step: func(ctx context.Context, j *job.Job, _ *job.Task) (bool, error) {
				if strings.HasPrefix(j.ID, "stalled") {
					stalled.Add(1)
					<-ctx.Done()
				}
				return true, ctx.Err()
			},
		})
		f.submit("stalled")
		f.Await("all slots are taken", func() bool { return stalled.Load() == concurrency })
		f.await("stalled", "reports it", func(j *job.Job) bool { return strings.Contains(j.Retrying, "no progress for 1m") })
		began := time.Now()
		for _, id := range []string{"local", "healthy"} {
			f.submit(id)
			f.wantOutcome(id, job.Succeeded)
		}
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the other jobs took %v", took)
		}
	})
}

func TestTasksLeaveADecommissionedNode(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.startCounting(threeNodes, 6, 40, time.Second)
		f.submit("j")
		f.await("j", "runs on all nodes", func(j *job.Job) bool { return len(j.Nodes) == 3 })
		f.Start("d")
		leaving := f.SystemLeader()
		if err := f.Nodes["d"].Rebalancer.Decommission(t.Context(), leaving, catalog.Drained, false); err != nil {
			t.Fatal(err)
		}
		deadline := time.Now().Add(10 * time.Second)
		f.wantCounted("j", 6, 40)
		if slices.ContainsFunc(f.recorded(), func(s step) bool { return s.node == leaving && s.begin.After(deadline) }) {
			t.Errorf("node %s still runs steps", leaving)
		}
		if !slices.ContainsFunc(f.recorded(), func(s step) bool { return s.node == "d" }) {
			t.Error("the new node ran no steps")
		}
	})
}

func TestJobIsCanceledOnFullDisks(t *testing.T) {
	run(t, func(t *testing.T, f *fixture) {
		f.startCounting(threeNodes, 2, 200, time.Second)
		f.submit("j")
		f.FreeBytes.Store(32 << 20)
		time.Sleep(5 * time.Second)
		if err := f.manager().Cancel(t.Context(), "j"); err != nil {
			t.Fatal(err)
		}
		f.wantOutcome("j", job.Canceled)
	})
}
