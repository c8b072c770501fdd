package roundtabletest

import (
	"context"
	"time"

	"github.com/roundtabledb/roundtable/cmd/internal/faults"
)

// Fault asks for requests to go wrong as they may on DynamoDB. The manual page docs/start/faults.md describes the kinds.
type Fault struct {
	// Kind is one of "short-page", "empty-page", "unprocessed", "reorder", "stale-read", "throttle", "conflict",
	// "delay", "error-after-write" and "late-expiry".
	Kind string
	// Operation, such as "PutItem", and Table restrict the fault to some requests, unless they are empty.
	Operation, Table string
	// Count is how many requests get it. 0 means one. Each retry of an SDK is a request.
	Count int
	// Delay is the duration of a "delay", at most 15 seconds.
	Delay time.Duration
}

// InjectFault gives a fault to the next requests that can have it, in any region.
func (d *Deployment) InjectFault(f Fault) {
	d.t.Helper()
	rule := faults.Rule{Kind: faults.Kind(f.Kind), Operation: f.Operation, Table: f.Table, Count: f.Count, Delay: f.Delay}
	d.check("InjectFault", d.kit.InjectFault(context.Background(), rule))
}

// ClearFaults removes the faults that InjectFault has requested and that are still pending. Reset does that too.
func (d *Deployment) ClearFaults() { d.kit.ClearFaults("") }
