package ingest

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/roundtabledb/roundtable/cluster/job"
)

// Unread counts the objects that could not be read to their end. It is stored as JSON.
type Unread struct {
	Objects int `json:"objects,omitempty"`
	// First names one of them, with the position and the cause.
	First string `json:"first,omitempty"`
}

// Note counts an Unreadable record. The cause must not quote the object, because jobs show it to operators.
func (u *Unread) Note(r *Record, cause string) {
	// A job keeps 1,024 bytes of its error, and a key can be as long.
	key := r.Key
	if long := []rune(key); len(long) > 120 {
		key = "..." + string(long[len(long)-120:])
	}
	u.Add(Unread{1, fmt.Sprintf("Reading of %s stopped after %d records: %s", key, r.Index, cause)})
}

// Add counts the objects of another task.
func (u *Unread) Add(more Unread) {
	u.Objects, u.First = u.Objects+more.Objects, cmp.Or(u.First, more.First)
}

// Err returns the error that fails a job, or nil if all objects were read.
func (u *Unread) Err() error {
	if u.Objects == 0 {
		return nil
	}
	summary := "An object could not be read to its end."
	if u.Objects > 1 {
		summary = fmt.Sprintf("%d objects could not be read to their end.", u.Objects)
	}
	return job.Fail(CodeInvalidItems, errors.New(summary+" "+cmp.Or(u.First, "The manifest lists the input that was processed.")))
}
