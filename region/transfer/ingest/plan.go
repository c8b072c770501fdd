// Package ingest reads the objects of a bucket for imports and bulk puts. It divides them among the tasks of a
// job, reads their records from a stored position, and keeps the jobs' client tokens and history. It does not
// know where the items go.
package ingest

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/roundtabledb/roundtable/cluster/job"
	"github.com/roundtabledb/roundtable/region/service/objstore"
)

// MaxObjects is DynamoDB's limit on the objects of a source.
const MaxObjects = 50_000

// The codes with which imports and bulk puts fail.
const (
	CodeTooMany       = "LimitExceeded"
	CodeObjectChanged = "S3ObjectChanged"
	CodeInvalidItems  = "ItemValidationError"
)

// A task takes consecutive objects up to these limits. Each task has a fixed cost, so small
// objects share one; an object is never divided, since a reader cannot start in the middle.
const (
	taskBytes      = 4 << 20
	minTaskObjects = 32
	maxTaskObjects = 1000
	// taskKeyBytes keeps the Spec within job.MaxDataBytes, even if JSON escapes every byte.
	taskKeyBytes = 20 << 10
)

// object is an object as the plan found it. Name is its key without the source's prefix.
type object struct {
	Name     string `json:"n"`
	Size     int64  `json:"s"`
	Modified int64  `json:"m"`
}

func objectOf(o objstore.Object, prefix string) object {
	return object{Name: strings.TrimPrefix(o.Key, prefix), Size: o.Size, Modified: o.Modified.UnixNano()}
}

// batch is a task's Spec.
type batch struct {
	// After is the key that precedes Objects in the listing.
	After   string   `json:"after,omitempty"`
	Objects []object `json:"objects"`

	bytes    int64
	keyBytes int
}

// Divide lists the objects under a prefix, and returns their tasks and their size. maxObjectBytes
// is a limit if it is positive.
func Divide(ctx context.Context, bucket objstore.Store, prefix string, maxObjectBytes int64) (tasks []job.Task, bytes int64, _ error) {
	var b batch
	closeBatch := func() {
		data, _ := json.Marshal(b) // cannot fail
		tasks = append(tasks, job.Task{Spec: data, Progress: job.Progress{Total: b.bytes}})
		b = batch{After: prefix + b.Objects[len(b.Objects)-1].Name}
	}
	count := 0
	for listed, err := range objstore.All(ctx, bucket, prefix) {
		if err != nil {
			return nil, 0, err
		}
		// Reading would fail only after the earlier objects, and JSON would alter a key that is not UTF-8.
		if err := objstore.CheckKey(listed.Key); err != nil {
			return nil, 0, err
		}
		if count++; count > MaxObjects {
			return nil, 0, job.Fail(CodeTooMany, fmt.Errorf("the source has more than %d objects: combine them into larger ones", MaxObjects))
		}
		if maxObjectBytes > 0 && listed.Size > maxObjectBytes {
			return nil, 0, job.Fail(CodeTooMany, fmt.Errorf("the object %s has %d bytes, and the limit is %d: split it", listed.Key, listed.Size, maxObjectBytes))
		}
		// Tasks grow with the source, so that a small one is still parallel.
		full := len(b.Objects) >= min(max(count/3, minTaskObjects), maxTaskObjects) || b.keyBytes >= taskKeyBytes
		if full || b.bytes > 0 && b.bytes+listed.Size > taskBytes {
			closeBatch()
		}
		o := objectOf(listed, prefix)
		b.Objects = append(b.Objects, o)
		b.bytes, b.keyBytes, bytes = b.bytes+o.Size, b.keyBytes+len(o.Name), bytes+o.Size
	}
	if len(b.Objects) > 0 {
		closeBatch()
	}
	return tasks, bytes, nil
}

// Decode reads a job's stored data. Empty data gives the zero value.
func Decode[T any](data []byte) (*T, error) {
	v := new(T)
	if len(data) == 0 {
		return v, nil
	}
	if err := json.Unmarshal(data, v); err != nil {
		return nil, job.Permanent(fmt.Errorf("decode %T: %w", *v, err))
	}
	return v, nil
}
