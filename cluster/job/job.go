// Package job runs long operations that survive crashes and spread over a region's nodes.
//
// A job is planned into tasks, and each task advances in steps from a stored checkpoint. Jobs and
// tasks are records of the system table. See docs/design/jobs.md.
package job

import (
	"context"
	"errors"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// Limits of the framework.
const (
	// MaxActive limits a region's unfinished jobs.
	MaxActive = 1000
	// MaxTasks limits the tasks of one job.
	MaxTasks = 100_000
	// MaxDataBytes limits each Spec, Checkpoint and Result.
	MaxDataBytes = 180 << 10
	// DefaultRetention is how long a finished job stays in the history.
	DefaultRetention = 7 * 24 * time.Hour
)

// Errors of a Manager.
var (
	ErrNotFound = errors.New("job not found")
	ErrTooMany  = errors.New("too many active jobs")
	ErrTooLate  = errors.New("the job can no longer be canceled")
)

// Kind implements one type of job. Every node registers the same kinds.
//
// All hooks must be idempotent and honor ctx. They run at least once, on any node, and a call on
// an isolated node may overlap with its successor. Errors are retried with backoff, except that a
// Permanent error or a panic fails the job. A Waiting error is retried without counting as a failure.
type Kind struct {
	Name string
	// Plan returns the job's tasks, with Spec and, if known, Progress.Total. It need not be
	// deterministic: one call's result is used. It may replace j.Spec, which is committed with
	// the plan. If nil, the job has a single task.
	Plan func(ctx context.Context, j *Job) ([]Task, error)
	// Step does a few seconds of work from t.Checkpoint, and updates t.Checkpoint and t.Progress.
	// They are stored if it returns no error. It calls Pace after each page or batch.
	Step func(ctx context.Context, j *Job, t *Task) (done bool, err error)
	// Finish is optional. It receives all tasks, in order and with their last checkpoints, and may
	// set j.Result, which is kept even if it fails the job.
	Finish func(ctx context.Context, j *Job, tasks []Task) error
	// Cleanup is optional. It runs after every outcome, which is in j.State.
	Cleanup func(ctx context.Context, j *Job) error
	// Destination is optional. It names the external system that a job's steps wait for. Each
	// destination always gets one slot on each node, as do the jobs without one, so there must be few.
	Destination func(j *Job) string
	// MaxActive limits the unfinished jobs of this kind, if positive. One member account may have a fifth of them,
	// and all member accounts together four fifths.
	MaxActive int
	// Retention overrides DefaultRetention.
	Retention time.Duration
}

// Request describes a job to submit.
type Request struct {
	// ID makes Submit idempotent. It has at most 512 bytes, and is generated if empty.
	ID   string
	Kind string
	// Subject tells operators what the job works on, such as a table's name.
	Subject string
	// Member is the member account whose share of Kind.MaxActive the job uses. It is empty for the jobs of the
	// management account, of operators and of the region itself.
	Member string
	Spec   []byte
}

// State is a job's phase or outcome.
type State string

// The states of a job.
const (
	Planning  State = "PLANNING"
	Running   State = "RUNNING"
	Finishing State = "FINISHING"
	Succeeded State = "SUCCEEDED"
	Failed    State = "FAILED"
	Canceled  State = "CANCELED"
)

// Terminal reports whether the outcome is decided. Cleanup may still be running.
func (s State) Terminal() bool { return s == Succeeded || s == Failed || s == Canceled }

// Progress is cumulative. A job's is the sum over its tasks.
type Progress struct {
	// Done and Total are in a unit that the kind chooses. Total is 0 if unknown.
	Done  int64 `json:"done,omitempty"`
	Total int64 `json:"total,omitempty"`
	// Items and Bytes count processed data, and Skipped the items that were rejected.
	Items   int64 `json:"items,omitempty"`
	Bytes   int64 `json:"bytes,omitempty"`
	Skipped int64 `json:"skipped,omitempty"`
}

func (p Progress) plus(q Progress) Progress {
	return Progress{p.Done + q.Done, p.Total + q.Total, p.Items + q.Items, p.Bytes + q.Bytes, p.Skipped + q.Skipped}
}

// Job is a job's stored state.
type Job struct {
	ID      string    `json:"id"`
	Kind    string    `json:"kind"`
	Subject string    `json:"subject,omitempty"`
	State   State     `json:"state"`
	Created time.Time `json:"created"`
	// Ended is zero until Cleanup has completed.
	Ended     time.Time `json:"ended,omitzero"`
	Tasks     int       `json:"tasks"`
	TasksDone int       `json:"tasksDone"`
	Progress  Progress  `json:"progress"`
	Rate      Rate      `json:"rate,omitzero"`
	// Nodes are those that have tasks of the job.
	Nodes []cluster.NodeID `json:"nodes,omitempty"`
	// Error is why the job failed, and Code what was passed to Fail.
	Error string `json:"error,omitempty"`
	Code  string `json:"code,omitempty"`
	// Retrying is an error that is being retried.
	Retrying string `json:"retrying,omitempty"`
	// Waiting is what a hook is waiting for.
	Waiting string `json:"waiting,omitempty"`

	Spec   []byte `json:"-"`
	Result []byte `json:"-"`
}

// Active reports whether the job has work left, including its cleanup.
func (j *Job) Active() bool { return j.Ended.IsZero() }

// Fraction estimates how much of the job is done, from 0 to 1.
func (j *Job) Fraction() float64 {
	switch {
	case j.State == Succeeded || j.State == Finishing:
		return 1
	case j.Progress.Total > 0:
		return min(1, float64(j.Progress.Done)/float64(j.Progress.Total))
	}
	return float64(j.TasksDone) / float64(max(1, j.Tasks))
}

// Task is a part of a job that runs on one node at a time.
type Task struct {
	// Index is the task's position in the plan.
	Index int `json:"index"`
	// Epoch grows with each assignment. Only the latest can store a checkpoint.
	Epoch    uint64   `json:"epoch,omitempty"`
	Progress Progress `json:"progress,omitzero"`

	Spec []byte `json:"-"`
	// Checkpoint is nil before the first step.
	Checkpoint []byte `json:"-"`
	// Local carries a value, such as an open reader, to the next step. It is dropped after an
	// error and when the task ends, yields or moves; an io.Closer is then closed. The ctx passed
	// to Step stays valid as long as Local does.
	Local any `json:"-"`
}

type permanentError struct {
	error
	code string
}

func (e *permanentError) Unwrap() error { return e.error }

// Permanent marks an error as one that fails the job. It returns nil for nil.
func Permanent(err error) error { return Fail("", err) }

// Fail is Permanent with a value for Job.Code.
func Fail(code string, err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err, code}
}

const obsoleteCode = "Obsolete"

// Obsolete is Permanent for work that is no longer wanted. The job counts as canceled.
func Obsolete(err error) error { return Fail(obsoleteCode, err) }

// IsPermanent reports whether err fails a job.
func IsPermanent(err error) bool { return errors.As(err, new(*permanentError)) }

type waitingError struct{ error }

func (e *waitingError) Unwrap() error { return e.error }

// Waiting marks a non-nil error as the reason why a hook cannot proceed yet, though nothing has failed.
func Waiting(err error) error { return &waitingError{err} }

func isWaiting(err error) bool { return errors.As(err, new(*waitingError)) }

func codeOf(err error) string {
	var p *permanentError
	for errors.As(err, &p) {
		if p.code != "" {
			return truncate(p.code)
		}
		err = p.error
	}
	return ""
}
