package lab

import (
	"context"
	"fmt"
	"slices"

	"gopkg.in/yaml.v3"

	"github.com/roundtabledb/roundtable/cmd/internal/faults"
)

// labFaults are the faults whose effect the report of one request shows.
var labFaults = []faults.Kind{faults.ErrorAfterWrite, faults.Throttle, faults.Conflict, faults.StaleRead}

// fault asks for one fault.
type fault struct{ kind, operation, table string }

func (p *stepReader) readFault(n *yaml.Node) (action, error) {
	f := new(fault)
	if err := (readers{"kind": into(&f.kind), "operation": into(&f.operation), "table": into(&f.table)}).read(n); err != nil {
		return nil, err
	}
	rule := faults.Rule{Kind: faults.Kind(f.kind), Operation: f.operation}
	switch {
	case !slices.Contains(labFaults, rule.Kind):
		return nil, errorAt(n, "the kind of a fault is one of %v", labFaults)
	case f.operation != "ExecuteStatement" && !slices.Contains(operations, f.operation):
		// Any other would hit the lab's own scans.
		return nil, errorAt(n, "the operation of a fault is ExecuteStatement or one of %v", operations)
	case f.table != "" && p.table(f.table) == nil:
		return nil, errorAt(n, "there is no table %q", f.table)
	}
	if err := rule.Check(); err != nil {
		return nil, errorAt(n, "%w", err)
	}
	return f, nil
}

func (f *fault) needsControl() {}

func (f *fault) describe() []string {
	request := f.operation
	if f.table != "" {
		request += " on " + f.table
	}
	return []string{fmt.Sprintf("the next %s gets the fault %s", request, f.kind)}
}

func (f *fault) do(_ context.Context, r *replay, _ *Report) error {
	return r.options.Control.InjectFault(f.kind, f.operation, f.table)
}
