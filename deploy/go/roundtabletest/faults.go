package roundtabletest

import "time"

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
	// The application under test may have credentials of its own.
	body := object{"kind": f.Kind, "operation": f.Operation, "table": f.Table, "delay": f.Delay.String(), "anyAccessKey": true}
	if f.Count != 0 {
		body["count"] = f.Count
	}
	d.check("InjectFault", d.post("inject-fault", body, 0))
}

// ClearFaults removes the faults that InjectFault has asked for and that are left. Reset does that too.
func (d *Deployment) ClearFaults() {
	d.t.Helper()
	d.check("ClearFaults", d.post("clear-faults", object{}, 0))
}
