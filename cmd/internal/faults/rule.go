package faults

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/region/protocol/validate"
)

// Kind names a fault, in rules and in the log.
type Kind string

// The kinds of fault. docs/start/faults.md describes them.
const (
	ShortPage       Kind = "short-page"
	EmptyPage       Kind = "empty-page"
	Unprocessed     Kind = "unprocessed"
	Reorder         Kind = "reorder"
	StaleRead       Kind = "stale-read"
	Throttle        Kind = "throttle"
	Conflict        Kind = "conflict"
	Delay           Kind = "delay"
	ErrorAfterWrite Kind = "error-after-write"
	LateExpiry      Kind = "late-expiry"
)

var kinds = []Kind{ShortPage, EmptyPage, Unprocessed, Reorder, StaleRead, Throttle, Conflict, Delay, ErrorAfterWrite, LateExpiry}

// Check returns an error for an unknown kind.
func (k Kind) Check() error {
	if !slices.Contains(kinds, k) {
		return fmt.Errorf("unknown kind of fault %.80q: use one of %s", k, list(kinds))
	}
	return nil
}

// kindsOf lists the faults that each operation can have.
var kindsOf = map[string][]Kind{
	"GetItem":               {Throttle, Delay, StaleRead},
	"Query":                 {Throttle, Delay, StaleRead, ShortPage, EmptyPage},
	"Scan":                  {Throttle, Delay, StaleRead, ShortPage, EmptyPage},
	"BatchGetItem":          {Throttle, Delay, StaleRead, Unprocessed, Reorder},
	"TransactGetItems":      {Throttle, Delay, Conflict},
	"PutItem":               {Throttle, Delay, Conflict, ErrorAfterWrite},
	"UpdateItem":            {Throttle, Delay, Conflict, ErrorAfterWrite},
	"DeleteItem":            {Throttle, Delay, Conflict, ErrorAfterWrite},
	"BatchWriteItem":        {Throttle, Delay, Unprocessed, ErrorAfterWrite},
	"TransactWriteItems":    {Throttle, Delay, Conflict, ErrorAfterWrite},
	"ExecuteStatement":      {Throttle, Delay, StaleRead, ShortPage, EmptyPage, Conflict, ErrorAfterWrite},
	"BatchExecuteStatement": {Delay, StaleRead, ErrorAfterWrite},
	"ExecuteTransaction":    {Throttle, Delay, Conflict, ErrorAfterWrite},
}

const (
	maxCount = 1_000_000
	// maxDelay leaves a request the time to finish within the server's own timeout.
	maxDelay = 15 * time.Second
)

// Rule requests one kind of fault.
type Rule struct {
	Kind Kind
	// Operation and Table restrict it to some requests, unless they are empty.
	Operation, Table string
	// Count is how many requests get the fault. 0 means one. LateExpiry has no count.
	Count int
	// Delay is the duration of a Delay.
	Delay time.Duration
	// AccessKey, unless it is empty, identifies the rule's author. Only the requests that are signed with it get the
	// fault, unless AnyAccessKey is set.
	AccessKey    string
	AnyAccessKey bool
}

// Check returns an error if no request could get the fault, or if a field would be ignored.
func (r *Rule) Check() error {
	if err := r.Kind.Check(); err != nil {
		return err
	}
	possible, known := kindsOf[r.Operation]
	switch {
	case r.Table != "" && (!validate.IsName(r.Table) || len(r.Table) < validate.MinName || len(r.Table) > validate.MaxName):
		return fmt.Errorf("%.80q is not the name of a table", r.Table)
	case r.Kind == LateExpiry && (r.Operation != "" || r.Count != 0):
		return errors.New("late-expiry takes no operation and no count: it lasts until the faults are cleared")
	case r.Operation != "" && !known:
		return fmt.Errorf("operation %.80q has no faults: use one of %s", r.Operation, list(slices.Sorted(maps.Keys(kindsOf))))
	case known && !slices.Contains(possible, r.Kind):
		return fmt.Errorf("%s cannot have the fault %s: it can have %s", r.Operation, r.Kind, list(possible))
	case r.Count < 0 || r.Count > maxCount:
		return fmt.Errorf("the count must be from 1 to %d, not %d", maxCount, r.Count)
	case r.Kind == Delay && (r.Delay <= 0 || r.Delay > maxDelay):
		return fmt.Errorf("the fault delay needs a positive delay of at most %v, not %v", maxDelay, r.Delay)
	case r.Kind != Delay && r.Delay != 0:
		return fmt.Errorf("the fault %s takes no delay", r.Kind)
	}
	return nil
}

func (r *Rule) coversTable(name string) bool { return r.Table == "" || r.Table == name }

// coversCall reports whether a request may get the fault, if it uses the right table.
func (r *Rule) coversCall(c *call) bool {
	return (r.Operation == "" || r.Operation == c.operation) && slices.Contains(kindsOf[c.operation], r.Kind) &&
		(r.AccessKey == "" || r.AnyAccessKey || r.AccessKey == c.accessKey)
}

func list[T ~string](names []T) string {
	texts := make([]string, len(names))
	for i, name := range names {
		texts[i] = string(name)
	}
	return strings.Join(texts, ", ")
}
