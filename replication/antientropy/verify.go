package antientropy

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/storage"
)

// Verified is the progress of an on-demand comparison.
type Verified struct {
	// Run identifies the comparison in later calls.
	Run string `json:"run"`
	// Done is set when the comparison has ended.
	Done bool `json:"done"`
	// Items counts the items examined so far.
	Items int64 `json:"items"`
	// Percent estimates how much of an unfinished comparison is done.
	Percent int64 `json:"percent,omitempty"`
	// Results has one entry per region once Done is set.
	Results []Result `json:"results"`
}

// verification is an on-demand comparison.
type verification struct {
	name           string
	resumed        bool
	items, percent atomic.Int64
	// results is read after done is closed.
	results []Result
	done    chan struct{}
}

// ResumePrefix before the name of a run continues it from its stored positions, on any node of the region.
const ResumePrefix = "resume_"

// verifyWait is how long one Verify call waits for completion.
const verifyWait = time.Second

// maxRunName is the length of a 64-bit number in base 36.
const maxRunName = 13

// Verify compares a table with all its other replicas, waits briefly, and returns the
// progress. An empty name starts a run or joins the active one. Otherwise it polls the
// named run, or resumes it if the name has ResumePrefix.
func (r *Repairer) Verify(ctx context.Context, table, name string) (Verified, error) {
	v, err := r.findOrStart(table, name)
	if err != nil {
		return Verified{}, err
	}
	timer := time.NewTimer(verifyWait)
	defer timer.Stop()
	select {
	case <-v.done:
		return Verified{Run: v.name, Done: true, Items: v.items.Load(), Results: v.results}, nil
	case <-timer.C:
		return Verified{Run: v.name, Items: v.items.Load(), Percent: v.percent.Load(), Results: []Result{}}, nil
	case <-ctx.Done():
		return Verified{}, context.Cause(ctx)
	}
}

func (r *Repairer) findOrStart(table, name string) (*verification, error) {
	t, ok := r.options.Tables.State().Tables[table]
	if !ok {
		return nil, storage.Errorf(storage.ResourceNotFound, "there is no table %s", table)
	}
	if t.Global == nil || !t.Global.Shared(r.options.Self) {
		return nil, storage.Validationf("table %s has no replicas in other regions to compare with", table)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.mu.runs[t.ID]
	name, resume := strings.CutPrefix(name, ResumePrefix)
	poll := name != "" && !resume
	switch {
	case len(name) > maxRunName, resume && !resumable(name), poll && (last == nil || last.name != name):
		return nil, storage.Validationf("comparison %s is unknown to this node: restart the verification", name)
	case last != nil && last.name != name && (resume || last.resumed) && !last.finished(): // they cover different times
		return nil, storage.Validationf("comparison %s is still running: follow it with --resume", last.name)
	case poll, last != nil && !last.finished():
		return last, nil
	case r.ctx.Err() != nil:
		return nil, storage.Errorf(storage.Unavailable, "the node is shutting down")
	}
	v := &verification{name: cmp.Or(name, strconv.FormatInt(time.Now().UnixNano(), 36)), resumed: resume, done: make(chan struct{})}
	maps.DeleteFunc(r.mu.runs, func(id string, _ *verification) bool { _, ok := r.options.Tables.State().TableByID(id); return !ok })
	r.mu.runs[t.ID] = v
	r.tasks.Go(func() {
		defer close(v.done)
		r.verify(t, v)
	})
	return v, nil
}

// resumable reports whether name is that of a recent run. The command refuses any other name, so it could
// not follow such a run, which would still block the table's other runs.
func resumable(name string) bool {
	began, err := strconv.ParseUint(name, 36, 63)
	return err == nil && time.Since(time.Unix(0, int64(began))).Abs() <= keepPass
}

func (v *verification) finished() bool {
	select {
	case <-v.done:
		return true
	default:
		return false
	}
}

func (r *Repairer) verify(t *catalog.Table, v *verification) {
	v.results = []Result{}
	regions := t.Global.Others(r.options.Self)
	for i, region := range regions {
		p, err := r.passOf(v, t, region)
		if err == nil && !r.comparable(t, region) {
			err = errors.New("the table is being updated or backfilled, replication is paused, or the region is not among this node's remotes")
		}
		if err == nil {
			before := v.items.Load()
			err = r.complete(t, p, func() {
				v.items.Store(before + int64(p.Result.Items))
				v.percent.Store(int64(100 * (float64(i) + p.progress()) / float64(len(regions))))
			})
		}
		if err != nil {
			p.Result.Failure = err.Error()
		}
		v.results = append(v.results, p.Result)
	}
}

// complete runs a pass to its end. A long one gives up only after retryEvery without progress.
func (r *Repairer) complete(t *catalog.Table, p *pass, stepped func()) error {
	stepped()
	for advanced := time.Now(); p.Phase != finished; {
		err := r.compare(r.ctx, t, p, func() {
			advanced = time.Now()
			stepped()
		})
		if p.long() {
			r.saveVerification(t, p.Result.Region, p)
		}
		if err != nil && (!p.long() || time.Since(advanced) >= retryEvery || !loop.Sleep(r.ctx, scheduleInterval)) {
			return err
		}
	}
	return nil
}
