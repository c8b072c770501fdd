package repair

import (
	"context"
	"errors"
	"maps"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/storage"
)

// Verified is how far a comparison is that somebody asked for.
type Verified struct {
	// Run names it, for the next question.
	Run string `json:"run"`
	// Done says that it is over.
	Done bool `json:"done"`
	// Items is how many were looked at so far.
	Items int64 `json:"items"`
	// Results are by region, and complete once it is over.
	Results []Result `json:"results"`
}

// run is a comparison that somebody asked for.
type run struct {
	name  string
	items atomic.Int64
	// results is read after done is closed.
	results []Result
	done    chan struct{}
}

// verifyFor is how long one question is kept waiting.
const verifyFor = time.Second

// Verify compares a table with all other regions that have it, and waits for a while. It
// begins anew if no run is named, unless one is under way; else it tells how far that run is.
func (r *Repairer) Verify(ctx context.Context, table, name string) (Verified, error) {
	v, err := r.runOf(table, name)
	if err != nil {
		return Verified{}, err
	}
	timer := time.NewTimer(verifyFor)
	defer timer.Stop()
	select {
	case <-v.done:
		return Verified{Run: v.name, Done: true, Items: v.items.Load(), Results: v.results}, nil
	case <-timer.C:
		return Verified{Run: v.name, Items: v.items.Load(), Results: []Result{}}, nil
	case <-ctx.Done():
		return Verified{}, context.Cause(ctx)
	}
}

func (r *Repairer) runOf(table, name string) (*run, error) {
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
	switch {
	case name != "" && (last == nil || last.name != name):
		return nil, storage.Validationf("comparison %s is unknown to this node: restart the verification", name)
	case name != "", last != nil && !last.over():
		return last, nil
	case r.ctx.Err() != nil:
		return nil, storage.Errorf(storage.Unavailable, "the node is shutting down")
	}
	v := &run{name: strconv.FormatInt(time.Now().UnixNano(), 36), done: make(chan struct{})}
	maps.DeleteFunc(r.mu.runs, func(id string, _ *run) bool { _, ok := r.options.Tables.State().TableByID(id); return !ok })
	r.mu.runs[t.ID] = v
	r.tasks.Go(func() {
		defer close(v.done)
		r.verify(t, v)
	})
	return v, nil
}

func (v *run) over() bool {
	select {
	case <-v.done:
		return true
	default:
		return false
	}
}

func (r *Repairer) verify(t *catalog.Table, v *run) {
	v.results = []Result{}
	for _, region := range t.Global.Others(r.options.Self) {
		result, err := Result{Region: region}, errors.New("the table is being updated or backfilled, replication is paused, or the region is not among this node's remotes")
		if r.comparable(t, region) {
			result, err = r.compare(r.ctx, t, region, func(items int) { v.items.Add(int64(items)) })
		}
		if err != nil {
			result.Trouble = err.Error()
		}
		v.results = append(v.results, result)
	}
}
