package job_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/cluster/limits/background"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/e2e/sim/simregion"
)

const (
	kindName    = "test"
	concurrency = 2
)

var (
	oneNode    = []cluster.NodeID{"a"}
	threeNodes = []cluster.NodeID{"a", "b", "c"}
)

// fixture is a region whose nodes run jobs of one kind.
type fixture struct {
	*simregion.Region
	t        *testing.T
	managers map[cluster.NodeID]*job.Manager
	// kind is the kind as one node registers it.
	kind func(cluster.NodeID) job.Kind
	// busy makes node a report client traffic.
	busy atomic.Bool

	mu    sync.Mutex
	steps []step
}

// step is one call of a counting kind's Step.
type step struct {
	node       cluster.NodeID
	job        string
	task, from int
	epoch      uint64
	begin, end time.Time
}

func run(t *testing.T, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{Region: simregion.New(t), t: t, managers: map[cluster.NodeID]*job.Manager{}}
		f.Configure = func(c *node.Config) { c.BackgroundBudget = background.NewBudget(background.Options{CPUs: 2}) }
		f.Attach = func(n *node.Node) func(context.Context) {
			var requests uint64
			m := job.New(job.Options{Node: n, Table: systable.New(n), Concurrency: concurrency, Requests: func() uint64 {
				if n.ID() == "a" && f.busy.Load() {
					requests += 1000
				}
				return requests
			}})
			kind := f.kind(n.ID())
			kind.Name = kindName
			m.Register(kind)
			f.managers[n.ID()] = m
			return m.Run
		}
		test(t, f)
	})
}

func (f *fixture) start(ids []cluster.NodeID, kind job.Kind) {
	f.kind = func(cluster.NodeID) job.Kind { return kind }
	f.Start(ids...)
}

// startCounting starts nodes with a kind whose tasks count their steps. Its result has the count
// of each task.
func (f *fixture) startCounting(ids []cluster.NodeID, tasks, steps int, stepTime time.Duration) {
	f.kind = func(id cluster.NodeID) job.Kind {
		return job.Kind{
			Plan: func(context.Context, *job.Job) ([]job.Task, error) {
				return slices.Repeat([]job.Task{{Progress: job.Progress{Total: int64(steps)}}}, tasks), nil
			},
			Step: func(ctx context.Context, j *job.Job, t *job.Task) (bool, error) {
				s := step{node: id, job: j.ID, task: t.Index, from: len(t.Checkpoint), epoch: t.Epoch, begin: time.Now()}
				sleep(ctx, stepTime)
				s.end = time.Now()
				f.mu.Lock()
				defer f.mu.Unlock()
				f.steps = append(f.steps, s)
				t.Checkpoint = append(t.Checkpoint, '+')
				t.Progress.Done++
				return len(t.Checkpoint) == steps, nil
			},
			Finish: func(_ context.Context, j *job.Job, tasks []job.Task) error {
				for _, t := range tasks {
					j.Result = append(j.Result, byte(len(t.Checkpoint)))
				}
				return nil
			},
		}
	}
	f.Start(ids...)
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

func (f *fixture) recorded() []step {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.steps)
}

// manager is that of the first running node.
func (f *fixture) manager() *job.Manager { return f.managers[f.IDs()[0]] }

func (f *fixture) submit(id string) {
	f.t.Helper()
	if _, err := f.manager().Submit(f.t.Context(), job.Request{ID: id, Kind: kindName}); err != nil {
		f.t.Fatalf("submit %s: %v", id, err)
	}
}

// await waits until a job satisfies a condition.
func (f *fixture) await(id, what string, ok func(*job.Job) bool) {
	f.t.Helper()
	f.Await("job "+id+" "+what, func() bool {
		j, err := f.manager().Get(f.t.Context(), id)
		return err == nil && ok(j)
	})
}

// wantOutcome waits for the end of a job, and checks its state and that it left no records behind.
func (f *fixture) wantOutcome(id string, want job.State) *job.Job {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), 10*time.Minute)
	defer cancel()
	j, err := f.manager().Wait(ctx, id)
	if err != nil || j.State != want || j.Retrying != "" || j.Waiting != "" || len(j.Nodes) > 0 {
		f.t.Fatalf("job %s: %+v, %v; want it to end as %s", id, j, err, want)
	}
	if all, err := f.manager().List(ctx); err != nil || all[0].Active() {
		return j // the records may be another job's
	}
	for _, space := range []string{"jobs/tasks", "jobs/active"} {
		if left, err := systable.New(f.Nodes[f.IDs()[0]]).List(ctx, space, systable.Range{}); err != nil || len(left) > 0 {
			f.t.Errorf("%d records are left in %s: %v", len(left), space, err)
		}
	}
	return j
}

// wantCounted checks the result of a counting job, and that no task ran twice at once or lost
// more than the step that was interrupted.
func (f *fixture) wantCounted(id string, tasks, steps int) {
	f.t.Helper()
	j := f.wantOutcome(id, job.Succeeded)
	if !slices.Equal(j.Result, slices.Repeat([]byte{byte(steps)}, tasks)) || j.Progress.Done != int64(tasks*steps) || j.TasksDone != tasks {
		f.t.Errorf("want %d tasks of %d steps: %+v", tasks, steps, j)
	}
	last := map[int]step{}
	for _, s := range f.recorded() {
		if s.job != id {
			continue
		}
		if before := last[s.task]; s.from < before.from || s.epoch < before.epoch || s.begin.Before(before.end) {
			f.t.Errorf("step %+v follows %+v", s, before)
		}
		last[s.task] = s
	}
}
