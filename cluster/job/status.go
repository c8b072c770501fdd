package job

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
)

// wholeJob stands in for a task index where an error belongs to no task.
const wholeJob = -1

// status is what a driver knows beyond the job's record.
type status struct {
	mu     sync.Mutex
	tasks  []taskStatus // nil until loaded
	errors map[int]string
	waits  map[int]string
	meter  rateMeter
}

type taskStatus struct {
	progress Progress
	done     bool
	node     cluster.NodeID
}

func (s *status) load(tasks []taskStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks, s.errors, s.waits, s.meter = tasks, nil, nil, rateMeter{}
}

func (s *status) setTask(index int, t taskStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tasks[index] = t
}

// setError records or clears an error or a wait, and reports whether it is the job's first error.
func (s *status) setError(index int, err error) (first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.waits, index)
	if isWaiting(err) {
		if s.waits == nil {
			s.waits = map[int]string{}
		}
		s.waits[index] = truncate(err.Error())
	}
	if err == nil || isWaiting(err) {
		delete(s.errors, index)
		return false
	}
	if first = len(s.errors) == 0; first {
		s.errors = map[int]string{}
	}
	s.errors[index] = truncate(err.Error())
	return first
}

// firstText returns the text with the lowest index, or "".
func firstText(texts map[int]string) string {
	if len(texts) == 0 {
		return ""
	}
	return texts[slices.Min(slices.Collect(maps.Keys(texts)))]
}

// fill copies the status into a job's record.
func (d *driver) fill(j *jobRecord) { d.status.fill(j, d.opts.Node.Now()) }

func (s *status) fill(j *jobRecord, regionTime time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	j.Retrying, j.Waiting, j.Nodes, j.Rate = firstText(s.errors), firstText(s.waits), nil, Rate{}
	if s.tasks == nil || j.State == Finishing || j.State == Succeeded {
		return // the record's totals are newer, or final
	}
	j.Progress, j.TasksDone = Progress{}, 0
	for _, t := range s.tasks {
		if j.Progress = j.Progress.plus(t.progress); t.done {
			j.TasksDone++
		}
		if t.node != "" && !slices.Contains(j.Nodes, t.node) {
			j.Nodes = append(j.Nodes, t.node)
		}
	}
	slices.Sort(j.Nodes)
	if j.State == Running {
		j.Rate = s.meter.observe(j.Progress, regionTime)
	}
}
