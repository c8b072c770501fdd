package job

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/storage"
)

// Spaces of the system table.
const (
	jobSpace    = "jobs"        // job ID: jobRecord
	activeSpace = "jobs/active" // ID of an unfinished job: its kind, and for a member account a space and its ID
	taskSpace   = "jobs/tasks"  // taskKey: taskRecord
	// Every submission rewrites one record here, which makes the limits exact.
	admissionSpace, admissionKey = "jobs/admission", "last"
)

type jobRecord struct {
	Job
	// Plan identifies the committed set of tasks among those of interrupted attempts.
	Plan     string `json:"plan,omitempty"`
	revision systable.Revision
}

type taskRecord struct {
	Task
	Done     bool `json:"done,omitempty"`
	revision systable.Revision
}

// taskPrefix hashes the ID, so that no job's prefix contains another's.
func taskPrefix(id string) string { return fmt.Sprintf("%.16x/", sha256.Sum256([]byte(id))) }

func (j *jobRecord) taskKey(index int) string {
	return fmt.Sprintf("%s%s/%06d", taskPrefix(j.ID), j.Plan, index)
}

// pack encodes a record as three length-prefixed fields: a JSON header and two opaque values.
func pack(header any, spec, state []byte) (value []byte, _ error) {
	if size := max(len(spec), len(state)); size > MaxDataBytes {
		return nil, Permanent(storage.Validationf("job data has %d bytes, and the limit is %d", size, MaxDataBytes))
	}
	text, err := json.Marshal(header)
	for _, field := range [][]byte{text, spec, state} {
		value = append(binary.AppendUvarint(value, uint64(len(field))), field...)
	}
	return value, Permanent(err)
}

func unpack(value []byte, header any, spec, state *[]byte) error {
	var text []byte
	for _, field := range []*[]byte{&text, spec, state} {
		size, n := binary.Uvarint(value)
		if n <= 0 || size > uint64(len(value)-n) {
			return Permanent(storage.Errorf(storage.Corrupt, "truncated job record"))
		}
		if value = value[n:]; size > 0 {
			*field, value = value[:size:size], value[size:]
		}
	}
	return Permanent(json.Unmarshal(text, header))
}

func decodeJob(r systable.Record) (*jobRecord, error) {
	j := &jobRecord{revision: r.Revision}
	err := unpack(r.Value, j, &j.Spec, &j.Result)
	if j.State != Running {
		j.Rate = Rate{}
	}
	return j, err
}

func (j *jobRecord) encode() (systable.Record, error) {
	value, err := pack(j, j.Spec, j.Result)
	return systable.Record{Key: j.ID, Value: value, Revision: j.revision}, err
}

func decodeTask(r systable.Record) (*taskRecord, error) {
	t := &taskRecord{revision: r.Revision}
	return t, unpack(r.Value, t, &t.Spec, &t.Checkpoint)
}

func (t *taskRecord) encode(j *jobRecord) (systable.Record, error) {
	value, err := pack(t, t.Spec, t.Checkpoint)
	return systable.Record{Key: j.taskKey(t.Index), Value: value, Revision: t.revision}, err
}

// store reads and writes job and task records.
type store struct{ *systable.Table }

func (s store) job(ctx context.Context, id string) (*jobRecord, error) {
	r, err := s.Get(ctx, jobSpace, id)
	if errors.Is(err, systable.ErrNotFound) {
		return nil, ErrNotFound
	} else if err != nil {
		return nil, err
	}
	return decodeJob(r)
}

// updateJob applies change by compare-and-set, and returns the result. Ended jobs are immutable.
func (s store) updateJob(ctx context.Context, id string, change func(*jobRecord)) (*jobRecord, error) {
	for {
		j, err := s.job(ctx, id)
		if err != nil || !j.Active() {
			return j, err
		}
		before, _ := j.encode() // it was just decoded
		change(j)
		after, err := j.encode()
		if err != nil || bytes.Equal(before.Value, after.Value) {
			return j, err
		}
		if j.revision, err = s.CompareAndPut(ctx, jobSpace, after); !errors.Is(err, systable.ErrConflict) {
			return j, err
		}
	}
}

var errTasksLost = Permanent(errors.New("the job's task records are missing"))

func (s store) task(ctx context.Context, j *jobRecord, index int) (*taskRecord, error) {
	r, err := s.Get(ctx, taskSpace, j.taskKey(index))
	if errors.Is(err, systable.ErrNotFound) {
		return nil, errTasksLost
	} else if err != nil {
		return nil, err
	}
	return decodeTask(r)
}

// saveTask fails if the task was reassigned since it was read.
func (s store) saveTask(ctx context.Context, j *jobRecord, t *taskRecord) error {
	r, err := t.encode(j)
	if err == nil {
		t.revision, err = s.CompareAndPut(ctx, taskSpace, r)
	}
	return err
}

func (s store) eachTask(ctx context.Context, j *jobRecord, visit func(*taskRecord)) error {
	count := 0
	for r, err := range s.All(ctx, taskSpace, systable.Range{Prefix: taskPrefix(j.ID) + j.Plan + "/"}) {
		if err != nil {
			return err
		}
		t, err := decodeTask(r)
		if err != nil {
			return err
		}
		visit(t)
		count++
	}
	if count != j.Tasks {
		return errTasksLost
	}
	return nil
}

// deleteTasks removes the tasks of all plans of a job.
func (s store) deleteTasks(ctx context.Context, id string) error {
	var keys []string
	for r, err := range s.All(ctx, taskSpace, systable.Range{Prefix: taskPrefix(id)}) {
		if err != nil {
			return err
		}
		keys = append(keys, r.Key)
	}
	return s.Delete(ctx, taskSpace, keys...)
}
