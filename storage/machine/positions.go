package machine

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/engine"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// Limits of positions. They are rules of apply. Each is checked before a write, whose result may cross it.
const (
	// maxJobs includes the ended jobs. The one that ended first gives way to a new job.
	maxJobs = 16
	// maxOpenTasks and maxPositionBytes bound what a split copies.
	maxOpenTasks     = 4096
	maxPositionBytes = 8 << 20
	// maxTaskBytes bounds the record of a task, which each entry with one of its writes replaces.
	maxTaskBytes = 256 << 10
)

// positions is how far the tasks of jobs have written in the partition. See docs/design/jobs.md.
type positions struct {
	// jobs is by layout.JobName, and tasks by layout.TaskName.
	jobs  map[string]*layout.JobState
	tasks map[string]*taskPosition
	// bytes sums those of the tasks.
	bytes int
	// changed has the names of the records that the entry at hand has changed or removed.
	changed map[string]bool
}

type taskPosition struct {
	layout.TaskPosition
	// bytes is the size of Decided.
	bytes int
}

func decidedBytes(writes ...layout.DecidedWrite) (n int) {
	for _, w := range writes {
		n += len(w.At) + len(w.Result)
	}
	return n
}

// find returns where a write is in Decided, or belongs.
func (t *taskPosition) find(at []byte) (int, bool) {
	return slices.BinarySearchFunc(t.Decided, at, func(w layout.DecidedWrite, at []byte) int { return bytes.Compare(w.At, at) })
}

// changeOnce is change for a write with a Position.
func (a *applier) changeOnce(c *command.Command, prior []byte, res *command.Result) error {
	p, at := &a.positions, c.Position
	jobName, taskName := layout.JobName(at.Job), layout.TaskName(at.Job, at.Task)
	job, task := p.jobs[jobName], p.tasks[taskName]
	if task == nil {
		task = new(taskPosition)
	}
	switch i, decided := task.find(at.At); {
	case job != nil && job.Ended != 0:
		res.Err = storage.Errorf(storage.Unavailable, "the write reached its partition after the end of its job")
		return nil
	case job != nil && hasBit(job.EndedTasks, at.Task), bytes.Compare(at.At, task.From) < 0:
		res.Seq = uint64(command.Passed)
		return nil
	case decided:
		return a.repeat(c, task.Decided[i].Result, res)
	}
	passed, _ := task.find(at.From)
	freed := decidedBytes(task.Decided[:passed]...)
	if job == nil && !p.canAddJob() || p.tasks[taskName] == nil && len(p.tasks) >= maxOpenTasks ||
		task.bytes-freed >= maxTaskBytes || p.bytes-freed >= maxPositionBytes {
		res.Err = errTooManyPositions()
		return nil
	}
	if err := a.change(c, prior, res); err != nil || !res.Final() {
		return err
	}
	if job == nil {
		p.addJob(jobName)
	}
	if bytes.Compare(at.From, task.From) > 0 {
		task.From, task.Decided = bytes.Clone(at.From), slices.Delete(task.Decided, 0, passed)
	}
	write := layout.DecidedWrite{At: bytes.Clone(at.At), Result: decidedResult(res)}
	i, _ := task.find(at.At)
	task.Decided = slices.Insert(task.Decided, i, write)
	growth := decidedBytes(write) - freed
	task.bytes, p.bytes = task.bytes+growth, p.bytes+growth
	p.tasks[taskName], p.changed[taskName] = task, true
	return nil
}

func errTooManyPositions() *storage.Error {
	return storage.Errorf(storage.LimitExceeded, "the partition has too many unfinished writes of jobs")
}

// decidedResult encodes what is kept of a result. It omits messages, which differ between releases and
// would make state hashes differ.
func decidedResult(res *command.Result) []byte {
	kept := command.Result{
		Existed: res.Existed, Applied: res.Applied, OldSize: res.OldSize, NewSize: res.NewSize, WriteSize: res.WriteSize,
		Indexes: res.Indexes, Vectors: res.Vectors,
	}
	if res.Err != nil {
		kept.Err = &storage.Error{Kind: res.Err.Kind}
	}
	return slices.Clip(kept.AppendStored(nil))
}

// repeat answers a write that was decided before. The details of a refusal come from the present item, if that
// causes the same one.
func (a *applier) repeat(c *command.Command, stored []byte, res *command.Result) (err error) {
	if *res, err = command.DecodeResult(stored); err != nil {
		return err
	}
	if res.Seq = uint64(command.Repeated); res.Err == nil {
		return nil
	}
	old, err := a.stored(c.Key)
	if err != nil {
		return err
	}
	var now command.Result
	if _, err := a.evaluate(c, &old, false, &now); err != nil {
		return err
	}
	switch {
	case now.Err != nil && now.Err.Kind == res.Err.Kind:
		res.Err = now.Err
	case res.Err.Kind == storage.ConditionalCheckFailed:
		res.Err.Message = textCondition
	default:
		res.Err.Message = "The write was refused, and the item or its table has changed since"
	}
	return nil
}

func hasBit(bits []byte, n uint32) bool { return int(n/8) < len(bits) && bits[n/8]&(1<<(n%8)) != 0 }

// end executes EndTask and EndJob.
func (p *positions) end(c *command.Command) *storage.Error {
	name, task := layout.JobName(c.Position.Job), c.Position.Task
	job := p.jobs[name]
	switch {
	case job != nil && job.Ended != 0:
		return nil
	case job != nil:
	case p.canAddJob():
		job = p.addJob(name)
	case c.Kind == command.EndJob:
		return nil // there is nothing to remove, and a job must always be able to end
	default:
		return errTooManyPositions()
	}
	if c.Kind == command.EndTask {
		p.remove(layout.TaskName(c.Position.Job, task))
		job.EndedTasks = append(job.EndedTasks, make([]byte, max(0, int(task/8)+1-len(job.EndedTasks)))...)
		job.EndedTasks[task/8] |= 1 << (task % 8)
	} else {
		var last uint64
		for _, other := range p.jobs {
			last = max(last, other.Ended)
		}
		p.removeAll(name)
		p.jobs[name] = &layout.JobState{Ended: last + 1}
	}
	p.changed[name] = true
	return nil
}

// firstEnded returns the name of the job that ended first, or "".
func (p *positions) firstEnded() (first string) {
	for name, job := range p.jobs {
		if job.Ended != 0 && (first == "" || job.Ended < p.jobs[first].Ended) {
			first = name
		}
	}
	return first
}

func (p *positions) canAddJob() bool { return len(p.jobs) < maxJobs || p.firstEnded() != "" }

func (p *positions) addJob(name string) *layout.JobState {
	if len(p.jobs) >= maxJobs {
		p.remove(p.firstEnded())
	}
	p.jobs[name], p.changed[name] = new(layout.JobState), true
	return p.jobs[name]
}

// remove removes the record of a job or a task, if it exists.
func (p *positions) remove(name string) {
	if task := p.tasks[name]; task != nil {
		p.bytes -= task.bytes
	} else if p.jobs[name] == nil {
		return
	}
	delete(p.tasks, name)
	delete(p.jobs, name)
	p.changed[name] = true
}

// removeAll removes the records whose names have a prefix.
func (p *positions) removeAll(prefix string) {
	for _, name := range p.names() {
		if strings.HasPrefix(name, prefix) {
			p.remove(name)
		}
	}
}

func (p *positions) names() []string {
	return append(slices.Sorted(maps.Keys(p.jobs)), slices.Sorted(maps.Keys(p.tasks))...)
}

// write adds the present state of a record to b.
func (p *positions) write(b *engine.Batch, ks layout.Keyspace, group uint64, name string) {
	switch key := layout.PositionKey(ks, group, name); {
	case p.jobs[name] != nil:
		b.Put(key, p.jobs[name].Append(nil))
	case p.tasks[name] != nil:
		b.Put(key, p.tasks[name].Append(nil))
	default:
		b.Delete(key)
	}
}

// flush adds the changes of the entry at hand to b.
func (p *positions) flush(b *engine.Batch, ks layout.Keyspace, group uint64) {
	if len(p.changed) == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(p.changed)) {
		p.write(b, ks, group, name)
	}
	clear(p.changed)
}

// copyTo gives a child all positions, because they do not say which keys the writes had.
func (p *positions) copyTo(b *engine.Batch, ks layout.Keyspace, child uint64) {
	for _, name := range p.names() {
		p.write(b, ks, child, name)
	}
}

func loadPositions(view *engine.View, ks layout.Keyspace, group uint64) (positions, error) {
	p := positions{jobs: map[string]*layout.JobState{}, tasks: map[string]*taskPosition{}, changed: map[string]bool{}}
	prefix := layout.GroupPrefix(ks, layout.Positions, group)
	it := view.Iterate(prefix, layout.PrefixEnd(prefix), false)
	defer it.Close()
	for it.Next() {
		value, err := it.Value()
		if err == nil {
			err = p.load(string(it.Key()[len(prefix):]), bytes.Clone(value))
		}
		if err != nil {
			return p, err
		}
	}
	return p, it.Err()
}

func (p *positions) load(name string, record []byte) (err error) {
	if layout.IsJobName(name) {
		p.jobs[name], err = layout.DecodeJobState(record)
		return err
	}
	stored, err := layout.DecodeTaskPosition(record)
	if err != nil {
		return err
	}
	p.tasks[name] = &taskPosition{TaskPosition: *stored, bytes: decidedBytes(stored.Decided...)}
	p.bytes += p.tasks[name].bytes
	return nil
}
