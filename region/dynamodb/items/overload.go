package items

import (
	"errors"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport/trace"
	"github.com/roundtabledb/roundtable/region/dynamodb/admission"
	"github.com/roundtabledb/roundtable/region/protocol/awsjson"
	"github.com/roundtabledb/roundtable/region/service/usage"
	"github.com/roundtabledb/roundtable/storage/command"
)

// A request passes the node's admission controller once and as a whole: after it is authorized, and
// before it consumes capacity or reaches the store.

// All SDKs retry a ThrottlingException with backoff.
var (
	errNoCPU     = awsjson.NewException("ThrottlingException", "The server is overloaded (CPU). The request was not executed. Try again.")
	errNoStorage = awsjson.NewException("ThrottlingException", "The server is overloaded (storage). The request was not executed. Try again.")
)

// The reasons for which a request is not admitted, as its trace shows them.
const (
	cpuOverloaded     trace.Failure = "cpu_overloaded"
	storageOverloaded trace.Failure = "storage_overloaded"
	capacityExceeded  trace.Failure = "capacity_exceeded"
)

// searchReads is how many reads a vector search counts as.
const searchReads = 32

// demand is a request's state in admission control.
type demand struct {
	work admission.Work
	// table pays for the whole request. It is the busiest of those that the request names.
	table   *catalog.Table
	entered bool
	ticket  admission.Ticket
	// scan is the slot of a long read. scanRequested is set even if the request got none.
	scan          *admission.Scan
	scanRequested bool
}

// plan adds one item to the request's cost. cmd is nil for a read.
func (a *apiCall) plan(t *catalog.Table, cmd *command.Command) {
	d := &a.demand
	if a.Admission == nil || d.entered {
		return
	}
	if d.table == nil || d.table != t && a.Admission.Busier(t.ID, d.table.ID) {
		d.table = t
	}
	if cmd == nil {
		d.work.Reads++
		return
	}
	d.work.Writes++
	d.work.Grows = d.work.Grows || cmd.Kind != command.Delete && cmd.Kind != command.Check
}

// enter waits until the planned work may start.
func (a *apiCall) enter() (err error) {
	d := &a.demand
	if d.table == nil || d.entered {
		return nil
	}
	d.entered, d.work.Table, d.work.Bytes = true, d.table.ID, len(a.request.Body)
	d.work.Account = d.table.Member()
	wait := trace.BeginWait(a.ctx, trace.Admission)
	if d.ticket, err = a.Admission.Admit(a.ctx, d.work); err == nil {
		wait.End(nil)
		return nil
	}
	a.add(usage.Access{Table: d.table, Write: d.work.Writes > 0, Rejected: true})
	if errors.Is(err, admission.Rejection(admission.Storage)) {
		wait.End(storageOverloaded)
		return errNoStorage
	}
	wait.End(cpuOverloaded)
	return errNoCPU
}

// leave frees the request's slots. That of a long read also covers compressing the response.
func (a *apiCall) leave() {
	d := &a.demand
	if d.entered {
		a.Admission.Release(&d.ticket)
	}
	if d.scan != nil {
		if !d.work.Scan {
			d.scan.Bytes = max(0, d.scan.Bytes-interactiveBytes)
		}
		a.request.AfterEncoding(d.scan.End)
	}
	*d = demand{}
}
